"""The import paths of earlier releases, and where each leads today. ``_import_hook.py`` serves them.

``"old.module": "new.module"``
    The module has moved. Both paths give the same object.
``"module:name": "new.module"``, or ``"new.module:new_name"``
    One name has left a module. If that module has moved too, use its present path. If it is gone, these rows are all of it.
"""

MOVED = {
    "handlers.administrators": "handlers.rights.staff",
    "handlers.history.originals": "handlers.dispensing.originals",
    "handlers.lists.people:conduct_cases": "handlers.lists.help_desk",
    "handlers.lists.people:delegates": "handlers.lists.delegates",
    "handlers.lists.people:open_tickets": "handlers.lists.help_desk",
    "handlers.lists.people:registration": "handlers.lists.registrations",
    "handlers.lists.people:registrations": "handlers.lists.registrations",
    "handlers.lists.people:tickets": "handlers.lists.help_desk",
    "handlers.reviews.projection:identity_in": "handlers.patients.written_forms",
    "handlers.reviews.projection:identity_of": "handlers.patients.written_forms",
    "handlers.reviews.treatments:K": "handlers.dates",
    "handlers.reviews.treatments:earliest_days": "handlers.dates",
    "workers.setting_descriptions": "workers.settings.descriptions",
    "workers.setting_sources": "workers.settings.sources",
    "workers.setting_warnings": "workers.settings.warnings",
    "workers.verified_tls": "workers.settings.verified_tls",
    "workers.web.console.programme:actions_page": "workers.web.console.actions",
    "workers.web.console.programme:broker_page": "workers.web.console.broker",
    "workers.web.console.programme:examine": "workers.web.console.broker",
    "workers.web.console.programme:pause": "workers.web.console.pauses",
    "workers.web.console.programme:reporting_page": "workers.web.console.reporting",
    "workers.web.guide.problems": "messages.problems",
    "workers.web.guide.refusals": "messages.problems",
    "workers.web_settings": "workers.settings.web",
}

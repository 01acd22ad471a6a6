"""Apply the program's business rules. Each feature has its own folder, whose ``__init__.py`` introduces it.

A *handler* is a function with ``@handles`` that applies one ``kind`` (type) of message inside a transaction. For example,
``open_ticket`` in ``help_desk/tickets.py`` stores a ticket, requests an email with ``context.notify``, and returns ``Done``. The
email is sent only after the commit. A handler can instead raise ``Refuse`` to reject the message, or ``Defer`` to let it wait
until another message ``brings`` the record that it needs.

The four main message families and the two reminders are in these folders:

* ``registration/`` has registrations and their approvals.
* ``dispensing/`` has the records that pharmacies submit, and ``help_desk/`` has tickets.
* ``accounts/`` has sign-ins, suspensions and the password reminder, and ``reviews/`` has the reminder of due reviews.

The other folders build on those, or serve them:

* ``history/`` builds patient reports, for which ``patients/`` finds the patient and ``drugs/`` computes the doses.
* ``lists/`` has what portals read page by page, and ``measures/`` has the quarterly statistics.
* ``operations/`` has operator alerts, bounces and the administrators' daily email, and ``switching/`` has imports.
* ``rights/`` checks permissions, ``replays/`` orders late messages, ``secrets/`` decrypts, and ``program/`` has a state's rules.

All features use these words:

* A citation such as "rule 82" refers to the numbered business rules in docs/rules.md.
* ``seq`` is a message's number in the inbox, and ``tx`` is the database transaction.
* A ``notice`` is a type of email, ``facts`` are its template variables, and an ``occasion`` is its deduplication key.
* A *sweep* is a scheduled job, and the *digest* is the administrators' daily email.
* ``programme`` has the site's settings for the rules, and its ``policy`` has the deadlines and thresholds.

Read ``outcomes.py``, ``context.py`` and ``registry.py`` first. Then ``sweeps.py``, ``reminders.py`` and ``digest.py`` explain the
modules of the same names in the features' folders.
"""

from messages import _import_hook  # noqa: F401 - serves the import paths of earlier releases

"""Read, check and describe the settings of a site.

For example, a site's pmp.toml names a mail server, and the variable PMP_SMTP_HOST names another. ``load_settings`` takes the
variable's value, because variables override the file, which overrides the defaults. `pmp settings` shows that value with its
origin. If any settings are invalid, the process does not start. The error names all of them, but none of their values.

Words with a special meaning:

* A setting's ``Origin`` says whether its value comes from the environment, the file or the default.
* The setting ``programme`` is a table with the program's deadlines and thresholds, which ``handlers.program.policy`` defines.
* The ``store`` is the database, and *entrance*, as in ``entrance_listen``, is the HTTP API.
* ``publishers`` says which RabbitMQ user may send which message types, and ``speaks_for`` says on whose behalf.
* A *warning* is about a setting that is allowed, but is probably wrong or has no effect.

Read the main modules in this order:

1. ``model.py`` has the fields, and ``web.py`` and ``ehrs.py`` have those of the optional servers.
2. ``sources.py`` reads the environment and the file, and ``image.py`` adds the container image's defaults.
3. ``names.py`` explains a wrong name, ``verified_tls.py`` rejects unverified connections, ``required.py`` says what a
   process needs to start, and ``warnings.py`` and ``overrides.py`` have the warnings.
4. ``descriptions.py`` formats the settings for `pmp settings` and the manual, without secrets.
"""

from workers.settings.model import Settings, load_settings

__all__ = ["Settings", "load_settings"]

"""Handle messages, and run the scheduled functions of the rules. Each feature has its own folder."""

from messages import _import_hook  # noqa: F401 - serves the import paths of earlier releases

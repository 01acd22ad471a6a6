"""The running processes, and the only place where parts are put together."""

from messages import _import_hook  # noqa: F401 - serves the import paths of earlier releases

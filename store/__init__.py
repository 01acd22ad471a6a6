"""The database. SQLite and PostgreSQL share one interface and the SQL files. Each feature has a folder of functions."""

from messages import _import_hook  # noqa: F401 - serves the import paths of earlier releases

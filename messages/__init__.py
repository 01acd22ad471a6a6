"""Define the messages that senders publish, their envelope, and the formats of their files and values."""

from messages import _import_hook  # noqa: F401 - serves the import paths of earlier releases

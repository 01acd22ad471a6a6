"""Define the messages that senders publish, their envelope and their formats. This package reads and writes nothing."""

from messages import _import_hook  # noqa: F401 - serves the import paths of earlier releases

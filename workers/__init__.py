"""The running processes. This is the only package that wires the components together."""

from messages import _import_hook  # noqa: F401 - serves the import paths of earlier releases

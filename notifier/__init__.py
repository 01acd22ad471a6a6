"""Render notifications as emails, and send them."""

from messages import _import_hook  # noqa: F401 - serves the import paths of earlier releases

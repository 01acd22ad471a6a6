"""Render notifications as emails, and send them.

A *notice* is a type of email, and its *facts* are its template variables.
"""

from messages import _import_hook  # noqa: F401 - serves the import paths of earlier releases

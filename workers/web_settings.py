"""The import path that ``workers.settings.web`` had in release 0.1.0."""

from workers.settings.web import *  # noqa: F403

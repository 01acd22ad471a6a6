"""The import path that ``workers.settings.warnings`` had in release 0.1.0."""

from workers.settings.warnings import *  # noqa: F403

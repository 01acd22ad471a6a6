"""The import path that ``workers.settings.sources`` had in release 0.1.0."""

from workers.settings.sources import *  # noqa: F403

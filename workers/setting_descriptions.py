"""The import path that ``workers.settings.descriptions`` had in release 0.1.0."""

from workers.settings.descriptions import *  # noqa: F403

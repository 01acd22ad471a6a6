"""The import path that ``workers.settings.verified_tls`` had in release 0.1.0."""

from workers.settings.verified_tls import *  # noqa: F403

"""The settings of a site: their fields, sources, checks and descriptions."""

from workers.settings.model import Settings, load_settings

__all__ = ["Settings", "load_settings"]

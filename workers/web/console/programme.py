"""The import path that these pages had in release 0.1.0."""

from workers.web.console.actions import actions_page
from workers.web.console.broker import broker_page, examine
from workers.web.console.pauses import pause
from workers.web.console.reporting import reporting_page

__all__ = ["actions_page", "broker_page", "examine", "pause", "reporting_page"]

"""The import path that some lists had in earlier releases."""

from handlers.lists.delegates import delegates
from handlers.lists.help_desk import conduct_cases, open_tickets, tickets
from handlers.lists.registrations import registration, registrations

__all__ = ["conduct_cases", "delegates", "open_tickets", "registration", "registrations", "tickets"]

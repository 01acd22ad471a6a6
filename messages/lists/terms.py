"""The rows of the list ``terms``."""

from messages.history_report import Shown
from messages.message import Day, Timestamp


class ListedTerms(Shown):
    """A version of the terms of use (rule 26). ``text`` is plain text. It is absent if the version was published without one."""

    version: str
    effective_on: Day
    published_at: Timestamp
    in_force: bool
    text: str | None = None
    canceled_at: Timestamp | None = None

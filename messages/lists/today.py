"""The rows of the list ``today``."""

from __future__ import annotations

from messages.history_report import Shown


class TodayRow(Shown):
    """One thing that waits. If its section has a page, ``reference`` is the id there, and ``name`` what people call it."""

    text: str
    reference: str | None = None
    name: str | None = None


class TodaySection(Shown):
    """A section of the administrators' daily e-mail, as it is now (rule 11). ``page`` is a name in ``PMP_PORTAL_PAGES``."""

    title: str
    to_do: str
    needs_you: bool
    number: int
    page: str | None = None
    rows: tuple[TodayRow, ...]
    left_out: int

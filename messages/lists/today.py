"""The rows of the list ``today``."""

from __future__ import annotations

from typing import Literal

from messages.history_report import Shown


class TodayRow(Shown):
    """One thing that waits. ``reference`` is its id on the section's page, and ``name`` what people call it.

    In a section without a page, ``about`` says what the id names: an ``account`` or an ``alert``.
    """

    text: str
    reference: str | None = None
    name: str | None = None
    about: Literal["account", "alert"] | None = None


class TodaySection(Shown):
    """A section of the administrators' daily e-mail, as it is now (rule 11). ``page`` is a name in ``PMP_PORTAL_PAGES``."""

    title: str
    to_do: str
    needs_you: bool
    number: int
    page: str | None = None
    rows: tuple[TodayRow, ...]
    left_out: int

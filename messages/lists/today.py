"""The rows of the list ``today``, which has the administrators' pending tasks.

Rule numbers refer to docs/rules.md.
"""

from __future__ import annotations

from typing import Literal

from messages.history_report import Shown


class TodayTask(Shown):
    """Identifies a task for ``approval.followed_up``. ``newest`` is the time or date of its latest event."""

    key: str
    newest: str


class TodayRow(Shown):
    """One pending item. ``reference`` is its ID on the section's page, and ``name`` is its display name.

    In a section without a page, ``about`` says what the ID refers to: an ``account`` or an ``alert``.
    """

    text: str
    reference: str | None = None
    name: str | None = None
    about: Literal["account", "alert"] | None = None
    task: TodayTask | None = None


class TodaySection(Shown):
    """The current content of a section of the administrators' daily email (rule 11).

    ``number`` counts its items, and ``left_out`` those that are not in ``rows``. ``page`` is a name in
    ``PMP_PORTAL_PAGES``. A section that requires action (``needs_you``) has either a ``page`` on which its rows are
    resolved, or a ``follow_up`` value for ``approval.followed_up``.
    """

    title: str
    to_do: str
    needs_you: bool
    number: int
    page: str | None = None
    rows: tuple[TodayRow, ...]
    left_out: int
    follow_up: str | None = None

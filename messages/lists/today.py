"""The rows of the list ``today``, which has the administrators' pending tasks."""

from typing import Final, Literal

from messages.history_report import Shown
from messages.message import Day

PAGE_ROWS: Final = 50
"""The number of rows on a page of a section's complete list."""
TOP_ROWS: Final = 5
"""The number of rows in a section of the Dashboard, and in a standing list of the daily email."""


class TodayTask(Shown):
    """Identifies a task for ``approval.followed_up``. ``newest`` is the time or date of its latest event."""

    key: str
    newest: str


class TodayRow(Shown):
    """One pending item. ``reference`` is its ID on the section's page, and ``name`` is its display name.

    In a section without a page, ``about`` says what the ID refers to: an ``account`` or an ``alert``.
    ``prescriber`` is the DEA number or NPI whose activity report shows the prescriptions that the row is about.
    """

    text: str
    reference: str | None = None
    name: str | None = None
    about: Literal["account", "alert"] | None = None
    task: TodayTask | None = None
    prescriber: str | None = None
    rank: str | None = None
    """Only a task has one: ``urgent``, ``newly late``, ``new``, ``late`` or ``open``."""
    age_days: int | None = None
    """How long a task has waited, or else for how long it has been listed."""


class TodayCounts(Shown):
    """How many of a section's tasks have each rank. ``late`` counts those that were late before the last business day."""

    urgent: int = 0
    newly_late: int = 0
    new: int = 0
    late: int = 0


class TodaySection(Shown):
    """The current content of a section of the administrators' daily email (rule 11).

    ``number`` counts its items, and ``left_out`` the rows that follow ``rows``. To page through all rows, request the
    list with the section's ``key`` in ``only``. ``page`` is a name in ``PMP_PORTAL_PAGES``.

    A section of tasks (``needs_you``) has either a ``page`` on which its rows are resolved, or a ``follow_up`` value for
    ``approval.followed_up``. A standing list (``is_standing``) is not expected to become empty, and has no tasks.
    """

    title: str
    to_do: str
    needs_you: bool
    number: int
    page: str | None = None
    rows: tuple[TodayRow, ...]
    left_out: int
    follow_up: str | None = None
    key: str | None = None
    is_standing: bool = False
    brief: str | None = None
    """The beginning of ``to_do``, in at most two sentences, for a page that shows many sections."""
    counts: TodayCounts | None = None
    """Only a section of tasks has them."""
    checked_on: Day | None = None
    """The date of the check whose rows these are, if they are not current."""
    is_incomplete: bool | None = None
    """True if new bans are still being checked. A request with ``only`` has all rows."""
    is_unavailable: bool | None = None
    """True if the section could not be loaded. It then has one urgent row that says so, and no ``page`` or ``follow_up``."""

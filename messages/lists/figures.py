"""The row of the list ``figures``, which has the program's quarterly statistics."""

from messages.history_report import Shown
from messages.message import Timestamp


class ListedMeasure(Shown):
    """The definition of a statistic. ``reviews_share`` is ``reviews_made`` as a percentage of ``reviews_needed``."""

    name: str
    title: str
    unit: str


class ListedQuarter(Shown):
    """The statistics of a quarter, such as ``2026-Q3``. ``computed_at`` is absent until the scheduled job has run.

    ``all`` and ``medicaid`` map each measure's name to a decimal number, ``hidden`` or ``unknown``. A measure that does
    not apply is absent. ``notes`` explain what the statistics omit, or why there are none. ``csv`` is the output of ``pmp
    measures``.
    """

    quarter: str
    computed_at: Timestamp | None = None
    all: dict[str, str] | None = None
    medicaid: dict[str, str] | None = None
    notes: tuple[str, ...] = ()
    csv: str | None = None


class ListedFigures(Shown):
    """The last eight completed quarters, oldest first (rule 128). The list is empty unless ``is_on`` is true."""

    is_on: bool
    measures: tuple[ListedMeasure, ...]
    quarters: tuple[ListedQuarter, ...]

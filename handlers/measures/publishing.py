"""Turn a quarter's exact statistics into those that the portal publishes. No hidden value gets past here (rule 128)."""

from collections.abc import Mapping
from datetime import date, datetime
from fractions import Fraction
from typing import Final

from handlers.measures.quarters import Quarter
from handlers.measures.results import MEASURES, Column, Figures
from handlers.measures.tables import HIDDEN, UNKNOWN, cell_text, measures_csv
from messages.lists.figures import ListedMeasure, ListedQuarter

_QUARTERS_SHOWN: Final = 8  # so each quarter can be compared with the same one a year before
_REVIEW_SHARE: Final = ListedMeasure(
    name="reviews_share", title="Percentage of reviews completed on time", unit="percent"
)
LISTED_MEASURES: Final = (
    _REVIEW_SHARE,
    *(ListedMeasure(name=measure.name, title=measure.title, unit=measure.unit) for measure in MEASURES),
)


def shown_quarters(today: date) -> list[Quarter]:
    """Return the last quarters that have ended, the newest first."""
    quarters = [Quarter.of(today).previous]
    while len(quarters) < _QUARTERS_SHOWN:
        quarters.append(quarters[-1].previous)
    return quarters


def publish(figures: Figures, now: datetime) -> ListedQuarter:
    """Return the statistics as text, with small cells hidden."""
    all_patients = _format_column(figures, "all")
    return ListedQuarter(
        quarter=str(figures.quarter),
        computed_at=now,
        all=all_patients | _compute_review_share(all_patients),
        medicaid=_format_column(figures, "medicaid"),
        # The notes and hints are sentences about missing data. The hints are meant for the operator.
        notes=(*figures.notes, *figures.hints),
        csv=measures_csv(figures),
    )


def percent(share: Fraction) -> str:
    """Return a share in percent, with at most one decimal. It is 0 only for none, and 100 only for all."""
    tenths_of_percent = round(share * 1000)
    if share not in (0, 1):
        tenths_of_percent = min(max(tenths_of_percent, 1), 999)
    return f"{tenths_of_percent / 10:g}"


def _format_column(figures: Figures, column: Column) -> dict[str, str]:
    """Return the published text of each measure in one column, by the measure's name."""
    return {name: cell_text(cell) for (name, cell_column), cell in figures.cells.items() if cell_column == column}


def _compute_review_share(published: Mapping[str, str]) -> dict[str, str]:
    """Divide the published texts, not the exact values: a share and one count would give the other count away."""
    reviews_made = published["reviews_made"]
    reviews_needed = published["reviews_needed"]
    for placeholder in (UNKNOWN, HIDDEN):
        if placeholder in (reviews_made, reviews_needed):
            return {_REVIEW_SHARE.name: placeholder}
    if int(reviews_needed) == 0:
        return {}
    share = Fraction(int(reviews_made), int(reviews_needed))
    return {_REVIEW_SHARE.name: percent(share)}

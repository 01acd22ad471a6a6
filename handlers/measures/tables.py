"""Write a quarter's statistics as CSV. Text is escaped so that a spreadsheet does not take it for a formula."""

import csv
import io
from collections.abc import Iterable, Sequence
from decimal import Decimal
from typing import Final, get_args

from handlers.measures.results import MEASURES, Cell, Column, Figures, Number
from messages.files.formulas import escape_formula

HIDDEN: Final = "hidden"
UNKNOWN: Final = "unknown"
_PRESCRIBER_COLUMNS: Final = (
    "reviews_needed",
    "reviews_made",
    "opioid_patients",
    "opioid_fills",
    "opioid_days",
    "mme",
    "not_assessed_fills",
)


def cell_text(cell: Cell | None, *, is_exact: bool = False) -> str:
    """Return a number, ``HIDDEN`` or ``UNKNOWN``; or an empty string if the measure has no such column."""
    if cell is None:
        return ""
    return HIDDEN if cell.is_small and not is_exact else _format_number(cell.value)


def measures_csv(figures: Figures, *, is_exact: bool = False) -> str:
    """Return one row for each measure. Unless ``is_exact``, small cells are hidden."""
    columns = get_args(Column)
    rows = []
    for measure in MEASURES:
        # Some measures have no ``medicaid`` column, so a cell may be missing.
        cells = [figures.cells.get((measure.name, column)) for column in columns]
        texts = [cell_text(cell, is_exact=is_exact) for cell in cells]
        rows.append([measure.name, *texts])
    return _write_csv(["measure", *columns], rows, figures.notes)


def prescribers_csv(figures: Figures) -> str:
    """Return one row for each prescriber. It hides nothing, so it is for the program's staff only."""
    rows = []
    for prescriber in figures.prescribers:
        identifiers = " ".join(prescriber.numbers)  # those under which the prescriber's fills were reported
        labels = [escape_formula(text) for text in (identifiers, prescriber.name, prescriber.account_id)]
        values = [_format_number(getattr(prescriber, column)) for column in _PRESCRIBER_COLUMNS]
        rows.append([*labels, *values])
    return _write_csv(["prescriber", "name", "account_id", *_PRESCRIBER_COLUMNS], rows, figures.notes)


def _format_number(value: Number | None) -> str:
    return UNKNOWN if value is None else f"{Decimal(value):.1f}".removesuffix(".0")


def _write_csv(header: Sequence[str], rows: Iterable[Sequence[str]], notes: Iterable[str]) -> str:
    """Return the CSV text. It ends with the notes, because the file is passed on without the command's other output."""
    text = io.StringIO()
    writer = csv.writer(text)
    writer.writerow(header)
    writer.writerows(rows)
    padding = [""] * (len(header) - 1)
    writer.writerows([f"Note: {note}", *padding] for note in notes)
    return text.getvalue()

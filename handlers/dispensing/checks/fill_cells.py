"""Export a stored fill as a row of ``messages.fill_columns``, so that importing the row gives the same history."""

import json
from typing import Final

from handlers.dispensing.checks.register_checks import EXEMPT
from handlers.patients.originals import read_ingredients, read_whole_original
from messages.asap.values import iso_date
from messages.fill_columns import AS_IS, COLUMNS, DATES, EXEMPTION, FIELDS, INGREDIENT_FIELDS, INGREDIENTS, FillRows
from messages.values.identifiers import NPI_LENGTH, is_digits
from store.contract import Row
from store.dispensing.registrants import Registrant

_KEY_COLUMNS: Final = ("prescription_number", "filled_on", "fill_number", "quantity", "partial_fill")
_DISPENSER_COLUMNS: Final = tuple(column for column in COLUMNS if column.startswith("dispenser."))
_READER: Final = FillRows()


def build_cells(row: Row, registrant: Registrant | None) -> list[str]:
    """Return the cells of a fill in the order of ``COLUMNS``.

    The row has the six columns that identify a record, and ``state``, ``marks`` and ``original``.
    """
    cells = _read_submitted_cells(row["original"])
    cells |= {column: str(row[column]) for column in _KEY_COLUMNS}
    cells |= _build_dispenser_cells(row["dispenser"], registrant)
    cells["status"] = "new" if row["state"] == "active" else "void"
    cells[EXEMPTION] = _read_exemption_reason(row["marks"])
    cells[INGREDIENTS] = _build_ingredients_cell(row["original"])
    # An import rejects numbers that look as if a spreadsheet had damaged them, unless this column says that they are correct.
    if _READER.needs_as_is(list(cells.values())):
        cells[AS_IS] = "true"
    return list(cells.values())


def _read_submitted_cells(original: str) -> dict[str, str]:
    """Return every column, with the submitted value of its ASAP field if it has one."""
    read_field = read_whole_original(original)
    cells = dict.fromkeys(COLUMNS, "") | {column: read_field(field) for column, field in FIELDS.items()}
    return cells | {column: iso_date(cells[column]) or cells[column] for column in DATES}


def _read_exemption_reason(marks: str) -> str:
    """Return the reason that follows the prefix ``EXEMPT`` in a record's flags, or an empty string."""
    return next((mark.removeprefix(EXEMPT) for mark in marks.split() if mark.startswith(EXEMPT)), "")


def _build_ingredients_cell(original: str) -> str:
    """Return a compound's ingredients as JSON, or an empty string for any other fill."""
    ingredients = []
    for read_field in read_ingredients(original):
        values = {name: read_field(field) for name, field in INGREDIENT_FIELDS.items()}
        ingredients.append({name: value for name, value in values.items() if value})
    return json.dumps(ingredients) if ingredients else ""


def _build_dispenser_cells(number: str, registrant: Registrant | None) -> dict[str, str]:
    """Return the pharmacy's cells from its current details. Those that were sent with the record may be out of date."""
    cells = dict.fromkeys(_DISPENSER_COLUMNS, "")
    if registrant is not None:
        cells |= {
            "dispenser.dea": registrant.dea,
            "dispenser.npi": registrant.npi,
            "dispenser.name": registrant.name,
            "dispenser.details.phone": registrant.phone,
            "dispenser.details.address": registrant.address,
        }
    if number not in (cells["dispenser.dea"], cells["dispenser.npi"]):
        cells[f"dispenser.{_classify_number(number)}"] = number
    return cells


def _classify_number(number: str) -> str:
    if not is_digits(number):
        return "dea"
    return "npi" if len(number) == NPI_LENGTH else "ncpdp"

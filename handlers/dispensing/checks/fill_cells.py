"""Export a stored fill as a row of ``messages.fill_columns``, so that importing the row gives the same history."""

from __future__ import annotations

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
_READER: Final = FillRows()


def build_cells(row: Row, registrant: Registrant | None) -> list[str]:
    """Return the cells of a fill in the order of ``COLUMNS``.

    The row has the six columns that identify a record, and ``state``, ``marks`` and ``original``.
    """
    # ``read_field`` returns the value of an ASAP field, such as PAT07, in the original. ``FIELDS`` maps columns to those
    # fields.
    read_field = read_whole_original(row["original"])
    cells = dict.fromkeys(COLUMNS, "") | {column: read_field(field) for column, field in FIELDS.items()}
    cells |= {column: iso_date(cells[column]) or cells[column] for column in DATES}
    cells |= {column: str(row[column]) for column in _KEY_COLUMNS}
    cells |= _build_dispenser_cells(row["dispenser"], registrant, cells)
    cells["status"] = "new" if row["state"] == "active" else "void"
    # The flag of an exempt record is the prefix ``EXEMPT`` followed by the reason.
    exemptions = [mark.removeprefix(EXEMPT) for mark in row["marks"].split() if mark.startswith(EXEMPT)]
    cells[EXEMPTION] = exemptions[0] if exemptions else ""
    # Only a compound has ingredients. They share one cell, as JSON.
    ingredients = []
    for read_ingredient_field in read_ingredients(row["original"]):
        values = {name: read_ingredient_field(field) for name, field in INGREDIENT_FIELDS.items()}
        ingredients.append({name: value for name, value in values.items() if value})
    cells[INGREDIENTS] = json.dumps(ingredients) if ingredients else ""
    # An import rejects numbers that look as if a spreadsheet had damaged them, unless this column says that they are correct.
    if _READER.needs_as_is(list(cells.values())):
        cells[AS_IS] = "true"
    return list(cells.values())


def _build_dispenser_cells(number: str, registrant: Registrant | None, sent: dict[str, str]) -> dict[str, str]:
    """Return the pharmacy's cells from its current details. Those that were ``sent`` with the record may be out of date."""
    cells = {column: "" for column in sent if column.startswith("dispenser.")}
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

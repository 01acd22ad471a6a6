"""Recognize numbers that a spreadsheet has damaged.

Formatting can be undone: ``1234567.0`` is 1234567. Rounding (``1.23457E+11``) and lost leading zeros (the ZIP code
``6103``) cannot, so they reject the row.
"""

import re
from collections.abc import Sequence
from operator import itemgetter
from typing import Final

from messages.asap.dispensing import NDC
from messages.fill_columns._columns import (
    AMOUNTS,
    AS_IS,
    COLUMNS,
    FIELDS,
    INDEX,
    get_asap_type,
)
from messages.values.identifiers import NCPDP_LENGTH, is_digits, is_rounded

_LONG_NUMBERS: Final = ("prescription_number", "product_id", "dispenser.npi", "prescriber.npi")
_LONG_NUMBER_INDEXES: Final = tuple(INDEX[column] for column in _LONG_NUMBERS)
_FORMATTED_NUMBER: Final = re.compile(r"[0-9]+\.0|[1-9][0-9]{0,2}(,[0-9]{3})+")
"""How pandas writes a column of whole numbers that has an empty cell, and how a spreadsheet groups thousands."""
_IDENTIFIER_ENDINGS: Final = ("npi", "ncpdp", "dea_suffix", "zip", ".id", "_id", "_number", "rxnorm.code", "qualifier")
_DIGIT_COLUMN_INDEXES: Final = tuple(
    INDEX[column]
    for column in FIELDS
    if column not in AMOUNTS and (get_asap_type(column) in ("N", "DT", "TM") or column.endswith(_IDENTIFIER_ENDINGS))
)
"""The codes, dates and identifiers. A diagnosis is not among them, because 304.0 is an ICD-9 code."""
_pick_digit_cells: Final = itemgetter(*_DIGIT_COLUMN_INDEXES)
_SHORT_ZIP_DIGITS: Final = (3, 4, 7, 8)
"""A ZIP code has five or nine digits, and begins with at most two zeros."""
_REMEDY: Final = f"Export the column as text. If the value is correct, enter true in the {AS_IS} column"


class WrongCell(ValueError):
    """A cell causes its row to be rejected. The message names the column and the cause, but not the value."""

    def __init__(self, column: str, cause: str) -> None:
        super().__init__(f"{column}: {cause}.")
        self.column, self.cause = column, cause


def find_formatted_numbers(cells: Sequence[str]) -> list[int]:
    """Return the positions of the codes and identifiers that are written like ``123.0`` or ``1,234``."""
    text = "".join(_pick_digit_cells(cells))
    if ".0" not in text and "," not in text:  # Nearly every row ends here.
        return []
    return [index for index in _DIGIT_COLUMN_INDEXES if cells[index] and _FORMATTED_NUMBER.fullmatch(cells[index])]


def remove_formatting(number: str) -> str:
    """Return the digits of a number that ``find_formatted_numbers`` has found."""
    return number.removesuffix(".0").replace(",", "")


def check_numbers(cells: Sequence[str], ndc_digits: int) -> None:
    """Raise ``WrongCell`` for a number that a spreadsheet has rounded or stripped of its leading zeros."""
    for index in _LONG_NUMBER_INDEXES:
        if "+" in cells[index] and is_rounded(cells[index]):
            raise WrongCell(COLUMNS[index], f"a spreadsheet has rounded this number. {_REMEDY}")

    product_id = cells[INDEX["product_id"]]
    is_short_product_id = len(product_id) < ndc_digits and is_digits(product_id)
    if is_short_product_id and cells[INDEX["product_qualifier"]].zfill(2) == NDC:
        raise _build_lost_zeros_error("product_id")

    zip_code = cells[INDEX["patient.zip"]]
    is_short_zip = len(zip_code) in _SHORT_ZIP_DIGITS and is_digits(zip_code)
    if is_short_zip and _is_domestic(cells[INDEX["patient.country"]]):
        raise _build_lost_zeros_error("patient.zip")

    ncpdp = cells[INDEX["dispenser.ncpdp"]]
    if len(ncpdp) < NCPDP_LENGTH and is_digits(ncpdp):
        raise _build_lost_zeros_error("dispenser.ncpdp")


def _is_domestic(country: str) -> bool:
    return country.upper() in ("", "US", "USA")


def _build_lost_zeros_error(column: str) -> WrongCell:
    return WrongCell(column, f"has too few digits, so its leading zeros may have been dropped. {_REMEDY}")

"""Convert a row of a table of fills to ASAP segments."""

import json
from collections.abc import Callable, Iterator, Sequence
from datetime import date
from functools import partial
from operator import itemgetter
from typing import Final

from messages.asap.dispensing import COMPOUND, NDC
from messages.asap.escapes import ESCAPE
from messages.asap.table import get_segment_fields
from messages.asap.values import Memo
from messages.fill_columns._columns import (
    AMOUNTS,
    AS_IS,
    COLUMNS,
    DATES,
    INDEX,
    INGREDIENT_FIELDS,
    INGREDIENTS,
    SEPARATOR,
    STATUSES,
    TERMINATOR,
)
from messages.fill_columns._damage import WrongCell, check_numbers, find_formatted_numbers, remove_formatting
from messages.record_layout import JSON_NAMES, VERSION
from messages.values.amounts import normalize_amount
from messages.values.identifiers import NDC_DIGITS
from messages.values.patient_codes import UNKNOWN_SPECIES, sex_code, species_code
from messages.values.typed import AmbiguousDate, read_date

_CONTROLS_TO_SPACES: Final = dict.fromkeys((*range(32), 127), " ")
_EMPTY_CELL_INDEX: Final = len(COLUMNS)
"""A row gets an empty cell after its last column, as the value of every ASAP field that has no column."""
_INGREDIENTS_ADVICE: Final = 'must be a JSON list like [{"product_id": "00406055262", "quantity": "2.5"}]'


class FillRows:
    """Convert the rows of one table to ASAP segments.

    ``read_day`` parses dates, ``read_birth_day`` dates of birth if they differ, and ``read_amount`` amounts. Each raises
    ``ValueError`` for an unreadable text. Their results are cached in ``Memo`` dictionaries.
    """

    def __init__(
        self,
        read_day: Callable[[str], date] = read_date,
        ndc_digits: int = NDC_DIGITS,
        *,
        read_birth_day: Callable[[str], date] | None = None,
        read_amount: Callable[[str], str] = normalize_amount,
    ) -> None:
        self._ndc_digits = ndc_digits
        dates, birth_dates = (Memo(partial(_format_asap_date, read)) for read in (read_day, read_birth_day or read_day))
        amounts = Memo(read_amount)
        self._converters = [(INDEX[name], birth_dates if name.endswith("date_of_birth") else dates) for name in DATES]
        self._converters += [(INDEX[name], amounts) for name in AMOUNTS]
        self._cell_pickers = {name: _build_cell_picker(name) for name in ("PHA", "PAT", "DSP", "PRE", "AIR")}

    def text_of(self, row: Sequence[str]) -> str:
        """Return PHA, PAT, DSP, PRE, CDI and AIR of a row whose cells are in the order of ``COLUMNS``.

        Raises:
            WrongCell: a number is damaged or has two meanings, or the species or the ingredients cannot be read.
        """
        cells = _copy_printable_cells(row)
        is_as_is = cells[INDEX[AS_IS]].lower() == "true"
        if not is_as_is:
            for index in find_formatted_numbers(cells):
                cells[index] = remove_formatting(cells[index])
        _encode_status_and_product_type(cells)
        self._convert_dates_and_amounts(cells)
        if not is_as_is:
            check_numbers(cells, self._ndc_digits)
        _encode_sex_and_species(cells, is_as_is=is_as_is)
        return self._join_segments(cells, is_as_is=is_as_is)

    def needs_as_is(self, row: Sequence[str]) -> bool:
        """Return whether a row would be rejected or have its numbers reformatted, unless it is marked to be read as is.

        The mark excuses damaged numbers and an unknown species. A row with another error is rejected in spite of it.
        """
        try:
            self.text_of(row)
        except WrongCell:
            return True
        return bool(find_formatted_numbers(row))

    def _convert_dates_and_amounts(self, cells: list[str]) -> None:
        for index, converter in self._converters:
            if cells[index]:
                try:
                    cells[index] = converter[cells[index]]
                except ValueError as error:
                    raise WrongCell(COLUMNS[index], str(error)) from None

    def _join_segments(self, cells: Sequence[str], *, is_as_is: bool) -> str:
        texts = [
            f"{name}{SEPARATOR}{SEPARATOR.join(pick(cells)).rstrip(SEPARATOR)}"
            for name, pick in self._cell_pickers.items()
        ]
        air = texts.pop()
        if ingredients := cells[INDEX[INGREDIENTS]]:
            texts += _build_ingredient_segments(ingredients, is_as_is=is_as_is)
        if air != f"AIR{SEPARATOR}":  # An empty AIR segment is omitted.
            texts.append(air)
        # A cell may end with ASAP's escape character. The added space keeps it from escaping the separator.
        return TERMINATOR.join(texts).replace(ESCAPE + SEPARATOR, f"{ESCAPE} {SEPARATOR}")


def _copy_printable_cells(row: Sequence[str]) -> list[str]:
    """Return the cells with spaces in place of control characters, and with the cell at ``_EMPTY_CELL_INDEX``."""
    cells = [*row, ""]
    return cells if "".join(row).isprintable() else [cell.translate(_CONTROLS_TO_SPACES) for cell in cells]


def _encode_status_and_product_type(cells: list[str]) -> None:
    """Write both as ASAP codes. By default a record is new, and its product is a compound if it has ingredients."""
    status_index, type_index = INDEX["status"], INDEX["product_qualifier"]
    status = cells[status_index] or "new"
    cells[status_index] = STATUSES.get(status.lower()) or status.zfill(2)
    if not cells[type_index]:
        cells[type_index] = COMPOUND if cells[INDEX[INGREDIENTS]] else NDC


def _encode_sex_and_species(cells: list[str], *, is_as_is: bool) -> None:
    sex_index, species_index = INDEX["patient.gender"], INDEX["patient.species"]
    cells[sex_index] = sex_code(cells[sex_index])
    if (code := species_code(cells[species_index])) is not None:
        cells[species_index] = code
    elif not is_as_is:
        raise WrongCell("patient.species", f"{UNKNOWN_SPECIES}. Map other words under [values] in --columns")


def _format_asap_date(read_day: Callable[[str], date], text: str) -> str:
    """Return a date as CCYYMMDD. Any other text is returned unchanged, for the record's validation to reject."""
    try:
        return read_day(text).isoformat().replace("-", "")
    except AmbiguousDate:  # The validation could not name this cause, and would only drop an optional date.
        raise
    except ValueError:
        return text


def _build_cell_picker(segment: str) -> Callable[[Sequence[str]], Sequence[str]]:
    """Return a function that picks a segment's values from a row, in the order of the segment's fields."""
    columns = (JSON_NAMES.get(field.name, "") for field in get_segment_fields(VERSION)[segment])
    return itemgetter(*(INDEX.get(column, _EMPTY_CELL_INDEX) for column in columns))


def _build_ingredient_segments(cell: str, *, is_as_is: bool) -> Iterator[str]:
    for number, ingredient in enumerate(_parse_ingredients(cell), start=1):
        values = {name: (ingredient.get(name) or "").translate(_CONTROLS_TO_SPACES) for name in INGREDIENT_FIELDS}
        if not is_as_is:
            values = {name: text if name == "quantity" else text.removesuffix(".0") for name, text in values.items()}
        values["number"] = values["number"] or str(number)
        values["product_qualifier"] = values["product_qualifier"] or NDC
        yield SEPARATOR.join(("CDI", *values.values())).rstrip(SEPARATOR)


def _parse_ingredients(cell: str) -> list[dict[str, str | None]]:
    """Parse the JSON list. Numbers stay texts, so that no digit is lost."""
    try:
        ingredients = json.loads(cell, parse_int=str, parse_float=str)
    except ValueError, RecursionError:
        raise WrongCell(INGREDIENTS, _INGREDIENTS_ADVICE) from None
    if not isinstance(ingredients, list) or not all(map(_is_ingredient, ingredients)):
        raise WrongCell(INGREDIENTS, _INGREDIENTS_ADVICE)
    return ingredients


def _is_ingredient(item: object) -> bool:
    return (
        isinstance(item, dict)
        and item.keys() <= INGREDIENT_FIELDS.keys()
        and all(isinstance(value, str | None) for value in item.values())
    )

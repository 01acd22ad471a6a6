"""Define the columns of a table of fills (dispensation records), which ``pmp import`` reads and ``pmp export`` writes.

A column is named after its JSON field, such as ``patient.last_name``. Each row is converted to ASAP 5.0, the
pharmacies' file format, so that the same code validates tables and files.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import date, datetime
from functools import partial
from operator import itemgetter
from types import MappingProxyType
from typing import Final

from messages.asap.dispensing import COMPOUND, NDC
from messages.asap.escapes import ESCAPE, Escapes
from messages.asap.stream import OLD_VERSION, RawRecord
from messages.asap.table import get_segment_fields
from messages.asap.values import Memo, iso_date
from messages.files.text import UTF_8
from messages.record_layout import JSON_NAMES, VERSION
from messages.values.amounts import normalize_amount
from messages.values.identifiers import NCPDP_LENGTH, NDC_DIGITS, is_digits
from messages.values.patient_codes import UNKNOWN_SPECIES, sex_code, species_code
from messages.values.typed import read_date

INGREDIENTS: Final = "ingredients"
"""The ingredients of a compound, as the JSON list that a record has."""
EXEMPTION: Final = "exemption"
"""Why the fill was exempt from reporting (rule 43), if the list of dispensers does not show it."""
EXTRACTED_AT: Final = "extracted_at"
"""When the previous system exported the row. Rejected records of ASAP files carry it, to keep their order."""
AS_IS: Final = "as_is"
"""If ``true``, short numbers are what the pharmacy reported, and were not damaged by a spreadsheet."""

FIELDS: Mapping[str, str] = MappingProxyType(
    {column: field for field, column in JSON_NAMES.items() if not field.startswith("CDI")}
)
"""The ASAP field of each column that has one."""
INGREDIENT_FIELDS: Mapping[str, str] = MappingProxyType(
    {name.rpartition(".")[2]: field for field, name in JSON_NAMES.items() if field.startswith("CDI0")}
)
REQUIRED: Final = (
    "prescription_number",
    "filled_on",
    "fill_number",
    "quantity",
    "days_supply",
    "product_id",
    "patient.last_name",
    "patient.first_name",
    "patient.date_of_birth",
)
OPTIONAL: Final = (
    *(column for column in FIELDS if column not in REQUIRED),
    INGREDIENTS,
    EXEMPTION,
    EXTRACTED_AT,
    AS_IS,
)
COLUMNS: Final = (*REQUIRED, *OPTIONAL)
STATUSES: Mapping[str, str] = MappingProxyType({"new": "00", "revise": "01", "void": "02"})

SEPARATOR: Final = "\t"
TERMINATOR: Final = "\n"

_FIELD_DEFINITIONS: Final = {field.name: field for fields in get_segment_fields(VERSION).values() for field in fields}
DATES: Final = tuple(column for column, field in FIELDS.items() if _FIELD_DEFINITIONS[field].type == "DT")
_INDEX: Final = {column: index for index, column in enumerate(COLUMNS)}
_CONTROLS_TO_SPACES: Final = dict.fromkeys((*range(32), 127), " ")
_ROUNDED: Final = re.compile(r"[0-9][.,][0-9]+E\+[0-9]{2}")
_LONG_NUMBERS: Final = ("prescription_number", "product_id", "dispenser.npi", "prescriber.npi")
_FORMATTED_NUMBER: Final = re.compile(r"[0-9]+\.0|[1-9][0-9]{0,2}(,[0-9]{3})+")
"""How pandas writes a column of whole numbers that has an empty cell, and how a spreadsheet groups thousands."""
_AMOUNTS: Final = ("quantity", "days_supply", "fill_number", "refills_authorized", "partial_fill")
_IDENTIFIER_ENDINGS: Final = ("npi", "ncpdp", "dea_suffix", "zip", ".id", "_id", "_number", "rxnorm.code", "qualifier")
_DIGIT_COLUMN_INDEXES: Final = tuple(
    _INDEX[column]
    for column, field in FIELDS.items()
    if column not in _AMOUNTS
    and (_FIELD_DEFINITIONS[field].type in ("N", "DT", "TM") or column.endswith(_IDENTIFIER_ENDINGS))
)
"""The codes, dates and identifiers. A diagnosis is not among them, because 304.0 is an ICD-9 code."""
_pick_digit_cells: Final = itemgetter(*_DIGIT_COLUMN_INDEXES)
_SHORT_ZIP_DIGITS: Final = (3, 4, 7, 8)
_REMEDY: Final = f"Export the column as text. If the value is correct, enter true in the {AS_IS} column"


class WrongCell(ValueError):
    """A cell causes its row to be rejected. The message names the column and the cause, but not the value."""

    def __init__(self, column: str, cause: str) -> None:
        super().__init__(f"{column}: {cause}.")
        self.column, self.cause = column, cause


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
        self._converters = [(_INDEX[name], birth_dates if name.endswith("date_of_birth") else dates) for name in DATES]
        self._converters += [(_INDEX[name], amounts) for name in _AMOUNTS]
        self._cell_pickers = {name: _build_cell_picker(name) for name in ("PHA", "PAT", "DSP", "PRE", "AIR")}

    def text_of(self, row: Sequence[str]) -> str:
        """Return PHA, PAT, DSP, PRE, CDI and AIR of a row whose cells are in the order of ``COLUMNS``.

        Raises:
            WrongCell: a number is damaged or has two meanings, or the species or the ingredients cannot be read.
        """
        cells = [*row, ""]  # The extra cell is the value of every ASAP field that has no column.
        if not "".join(cells).isprintable():
            cells = [cell.translate(_CONTROLS_TO_SPACES) for cell in cells]
        is_as_is = cells[_INDEX[AS_IS]].lower() == "true"
        if not is_as_is:
            for index in _find_formatted_numbers(cells):
                cells[index] = cells[index].removesuffix(".0").replace(",", "")
        status, ingredients = cells[_INDEX["status"]], cells[_INDEX[INGREDIENTS]]
        cells[_INDEX["status"]] = STATUSES.get(status.lower() or "new") or status.zfill(2)
        # The qualifier is the type of the product ID. COMPOUND and NDC are its ASAP codes.
        cells[_INDEX["product_qualifier"]] = cells[_INDEX["product_qualifier"]] or (COMPOUND if ingredients else NDC)
        for index, converter in self._converters:
            if cells[index]:
                try:
                    cells[index] = converter[cells[index]]  # A ``Memo`` calls its parser for a text that is not cached.
                except ValueError as error:
                    raise WrongCell(COLUMNS[index], str(error)) from None
        if not is_as_is:
            self._check_numbers(cells)
        _encode_sex_and_species(cells, is_as_is=is_as_is)
        return self._join_segments(cells, ingredients, is_as_is=is_as_is)

    def _join_segments(self, cells: Sequence[str], ingredients: str, *, is_as_is: bool) -> str:
        *texts, air = (
            f"{name}{SEPARATOR}{SEPARATOR.join(pick(cells)).rstrip(SEPARATOR)}"
            for name, pick in self._cell_pickers.items()
        )
        if ingredients:
            texts += _build_ingredient_segments(ingredients, is_as_is=is_as_is)
        if air != f"AIR{SEPARATOR}":  # An empty AIR segment is omitted.
            texts.append(air)
        # A cell may end with ASAP's escape character. The added space keeps it from escaping the separator.
        return TERMINATOR.join(texts).replace(ESCAPE + SEPARATOR, f"{ESCAPE} {SEPARATOR}")

    def needs_as_is(self, row: Sequence[str]) -> bool:
        """Return whether a row has a number that looks as if a spreadsheet had damaged it."""
        try:
            self.text_of(row)
        except WrongCell:
            return True
        return bool(_find_formatted_numbers(row))

    def _check_numbers(self, cells: Sequence[str]) -> None:
        """Reject a number that a spreadsheet has rounded or stripped of its leading zeros."""
        for column in _LONG_NUMBERS:
            if "E+" in cells[_INDEX[column]] and _ROUNDED.fullmatch(cells[_INDEX[column]]):
                raise WrongCell(column, f"a spreadsheet has rounded this number. {_REMEDY}")
        product, zip_code, ncpdp = (cells[_INDEX[name]] for name in ("product_id", "patient.zip", "dispenser.ncpdp"))
        if (
            len(product) < self._ndc_digits
            and is_digits(product)
            and cells[_INDEX["product_qualifier"]].zfill(2) == NDC
        ):
            raise _build_lost_zeros_error("product_id")
        if (
            len(zip_code) in _SHORT_ZIP_DIGITS
            and is_digits(zip_code)
            and _is_domestic(cells[_INDEX["patient.country"]])
        ):
            raise _build_lost_zeros_error("patient.zip")
        if len(ncpdp) < NCPDP_LENGTH and is_digits(ncpdp):
            raise _build_lost_zeros_error("dispenser.ncpdp")


def convert_record_to_row(record: RawRecord, extracted_at: datetime) -> list[str]:
    """Return a record of an ASAP file as a row, in the order of ``COLUMNS``."""
    header, separator, terminator = record.transaction
    values: dict[str, str] = {}
    ingredients = []
    escapes = Escapes(separator, terminator)
    # ``hide`` replaces escaped delimiters with placeholders, so that they survive the splits. ``unescape`` restores them.
    for segment in escapes.hide(record.text.encode(), UTF_8).decode().split(terminator):
        name, *texts = segment.split(separator)
        segment_values = {
            f"{name}{position:02}": escapes.unescape(text).strip() for position, text in enumerate(texts, start=1)
        }
        values = segment_values | values  # If a segment repeats, the first one wins.
        if name == "CDI":
            ingredients.append(
                {key: segment_values[field] for key, field in INGREDIENT_FIELDS.items() if segment_values.get(field)}
            )
    cells = {column: values.get(FIELDS.get(column, ""), "") for column in COLUMNS}
    # ``iso_date`` converts CCYYMMDD, and returns an empty string for an invalid date, which is then kept as it is.
    cells |= {column: iso_date(cells[column]) or cells[column] for column in DATES}
    cells["status"] = next((word for word, code in STATUSES.items() if code == cells["status"]), cells["status"])
    if header.version == OLD_VERSION and cells["partial_fill"].zfill(2) == "02":  # In ASAP 4.1, 02 means "not partial".
        cells["partial_fill"] = "0"
    cells[INGREDIENTS] = json.dumps(ingredients) if ingredients else ""
    cells[EXTRACTED_AT] = extracted_at.isoformat()
    if FillRows().needs_as_is(list(cells.values())):
        cells[AS_IS] = "true"
    return list(cells.values())


def _format_asap_date(read_day: Callable[[str], date], text: str) -> str:
    """Return a date as CCYYMMDD. Any other text is returned unchanged, for the record's validation to reject."""
    try:
        return read_day(text).isoformat().replace("-", "")
    except ValueError:
        return text


def _build_cell_picker(segment: str) -> Callable[[Sequence[str]], Sequence[str]]:
    """Return a function that picks a segment's values from a row, in the order of the segment's fields."""
    return itemgetter(
        *(_INDEX.get(JSON_NAMES.get(field.name, ""), len(COLUMNS)) for field in get_segment_fields(VERSION)[segment])
    )


def _find_formatted_numbers(cells: Sequence[str]) -> list[int]:
    text = "".join(_pick_digit_cells(cells))
    if ".0" not in text and "," not in text:  # Nearly every row ends here.
        return []
    return [index for index in _DIGIT_COLUMN_INDEXES if cells[index] and _FORMATTED_NUMBER.fullmatch(cells[index])]


def _encode_sex_and_species(cells: list[str], *, is_as_is: bool) -> None:
    sex_index, species_index = _INDEX["patient.gender"], _INDEX["patient.species"]
    cells[sex_index] = sex_code(cells[sex_index])
    if (code := species_code(cells[species_index])) is not None:
        cells[species_index] = code
    elif not is_as_is:
        raise WrongCell("patient.species", f"{UNKNOWN_SPECIES}. Map other words under [values] in --columns")


def _is_domestic(country: str) -> bool:
    return country.upper() in ("", "US", "USA")


def _build_lost_zeros_error(column: str) -> WrongCell:
    return WrongCell(column, f"has too few digits, so its leading zeros may have been dropped. {_REMEDY}")


def _build_ingredient_segments(cell: str, *, is_as_is: bool) -> Iterator[str]:
    error = WrongCell(INGREDIENTS, 'must be a JSON list like [{"product_id": "00406055262", "quantity": "2.5"}]')
    try:
        ingredients = json.loads(cell, parse_int=str, parse_float=str)
    except (ValueError, RecursionError):
        raise error from None
    if not isinstance(ingredients, list):
        raise error
    for number, ingredient in enumerate(ingredients, start=1):
        if not isinstance(ingredient, dict) or ingredient.keys() - INGREDIENT_FIELDS.keys():
            raise error
        if not all(isinstance(value, str | None) for value in ingredient.values()):
            raise error
        values = {name: (ingredient.get(name) or "").translate(_CONTROLS_TO_SPACES) for name in INGREDIENT_FIELDS}
        if not is_as_is:
            values = {name: text if name == "quantity" else text.removesuffix(".0") for name, text in values.items()}
        values["number"] = values["number"] or str(number)
        values["product_qualifier"] = values["product_qualifier"] or NDC
        yield SEPARATOR.join(("CDI", *values.values())).rstrip(SEPARATOR)

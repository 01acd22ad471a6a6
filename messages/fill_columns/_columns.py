"""Name the columns of a table of fills, and relate them to the fields of ASAP."""

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

from messages.asap.table import get_segment_fields
from messages.record_layout import JSON_NAMES, VERSION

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
INDEX: Final = {column: index for index, column in enumerate(COLUMNS)}
"""The position of each column in a row."""
STATUSES: Mapping[str, str] = MappingProxyType({"new": "00", "revise": "01", "void": "02"})
"""The ASAP code of each word in the status column."""

SEPARATOR: Final = "\t"
TERMINATOR: Final = "\n"
"""The delimiters of the ASAP text that rows are converted to."""


_ASAP_TYPES: Final = {field.name: field.type for fields in get_segment_fields(VERSION).values() for field in fields}


def get_asap_type(column: str) -> str:
    """Return the type of a column's ASAP field, such as N for a number, DT for a date or TM for a time."""
    return _ASAP_TYPES[FIELDS[column]]


DATES: Final = tuple(column for column in FIELDS if get_asap_type(column) == "DT")
AMOUNTS: Final = ("quantity", "days_supply", "fill_number", "refills_authorized", "partial_fill")

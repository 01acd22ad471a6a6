"""Define the columns of a table of fills (dispensation records), which ``pmp import`` reads and ``pmp export`` writes.

A column is named after its JSON field, such as ``patient.last_name``. Each row is converted to ASAP 5.0, the
pharmacies' file format, so that the same code validates tables and files.
"""

from messages.fill_columns._columns import (
    AS_IS,
    COLUMNS,
    DATES,
    EXEMPTION,
    EXTRACTED_AT,
    FIELDS,
    INGREDIENT_FIELDS,
    INGREDIENTS,
    OPTIONAL,
    REQUIRED,
    SEPARATOR,
    STATUSES,
    TERMINATOR,
)
from messages.fill_columns._damage import WrongCell
from messages.fill_columns._from_asap import convert_record_to_row
from messages.fill_columns._to_asap import FillRows

__all__ = [
    "AS_IS",
    "COLUMNS",
    "DATES",
    "EXEMPTION",
    "EXTRACTED_AT",
    "FIELDS",
    "INGREDIENTS",
    "INGREDIENT_FIELDS",
    "OPTIONAL",
    "REQUIRED",
    "SEPARATOR",
    "STATUSES",
    "TERMINATOR",
    "FillRows",
    "WrongCell",
    "convert_record_to_row",
]

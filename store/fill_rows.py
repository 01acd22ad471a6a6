"""Define the columns of a stored fill once, for the SQL statements and for the Python code that reads their rows.

A query that returns whole fills begins with ``FILL_COLUMN_NAMES``: the six columns of the key, the six that describe
the patient, and then the prescription. All dates are text in the form YYYY-MM-DD.

Business rules read a fill by name, never by position:

* ``row["days_supply"]`` reads one column of a row.
* ``read_fill_key`` and ``read_fill_patient`` turn a group of columns into a named tuple.
* Code that runs for every record cannot afford that extra object. It takes a group of columns with one of the named slices
  below, and unpacks it into named variables.

The named tuples compare and hash like plain tuples with the same values, so both can be used in one dictionary.
"""

from typing import Any, Final, NamedTuple

from store.contract import Row


class FillKey(NamedTuple):
    """The values that identify a fill. Records with the same key are versions of the same record (rule 48)."""

    dispenser: str
    """The pharmacy's DEA number, or else its NPI or NCPDP number."""
    prescription_number: str
    filled_on: str
    fill_number: int
    """0 for the original fill, 1 for the first refill, and so on."""
    quantity: str
    """A decimal number as text."""
    partial_fill: int
    """0 for a complete fill, and otherwise the number of the partial fill."""


RecordKey = tuple[str, str, str, int, str, int]
"""A ``FillKey``, or a plain tuple with the same values. Functions that take a key accept both."""


class FillPatient(NamedTuple):
    """The patient of a fill, as the pharmacy reported them. For an animal, the name and birth date are the owner's."""

    last_name: str
    first_name: str
    born_on: str
    gender: str
    zip: str
    species: str


PATIENT_COLUMN_NAMES: Final = (
    "patient_last_name",
    "patient_first_name",
    "patient_born_on",
    "patient_gender",
    "patient_zip",
    "species",
)
"""The columns that hold the fields of ``FillPatient``. The columns of ``FillKey`` are named like its fields."""
FILL_COLUMN_NAMES: Final = (
    *FillKey._fields,
    *PATIENT_COLUMN_NAMES,
    "prescriber_dea",
    "prescriber_npi",
    "written_on",
    "days_supply",
    "product_id",  # The drug's number, usually its NDC.
    "ingredients",  # The NDCs of a compound's ingredients, separated by spaces.
    "marks",  # The flags that the program has set on the record, such as "late" or "imported".
)

KEY_COLUMNS: Final = slice(len(FillKey._fields))
PATIENT_COLUMNS: Final = slice(len(FillKey._fields), len(FillKey._fields) + len(PATIENT_COLUMN_NAMES))
FILL_COLUMNS: Final = slice(len(FILL_COLUMN_NAMES))


def read_fill_key(row: Row | tuple[Any, ...]) -> FillKey:
    """Return the key of a row that begins with a fill's key columns, or give names to the values of a plain key."""
    return FillKey._make(row[KEY_COLUMNS])


def read_fill_patient(row: Row) -> FillPatient:
    """Return the patient of a row that begins with a fill's key and patient columns."""
    return FillPatient._make(row[PATIENT_COLUMNS])


def normalize_prescription_number(number: str) -> str:
    """Return a prescription number for comparison, without leading zeros or a spreadsheet's commas. Stored keys keep both."""
    return number.replace(",", "").lstrip("0")

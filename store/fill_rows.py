"""Give names to the columns of a stored fill, so that business rules never read a row by position.

A fill is one dispensation of a prescription. Every query that returns fills begins with the same columns, in the order of
``StoredFill``: first the six that identify the fill, and then the six that describe the patient. The types here are named
tuples, so they compare equal to plain tuples with the same values. All dates are text in the form YYYY-MM-DD.
"""

from __future__ import annotations

from typing import Any, NamedTuple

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


class FillPatient(NamedTuple):
    """The patient of a fill, as the pharmacy reported them. For an animal, the name and birth date are the owner's."""

    last_name: str
    first_name: str
    born_on: str
    gender: str
    zip: str
    species: str


class StoredFill(NamedTuple):
    """The columns of a fill that the business rules need. ``FillKey`` and ``FillPatient`` describe the first twelve."""

    dispenser: str
    prescription_number: str
    filled_on: str
    fill_number: int
    quantity: str
    partial_fill: int
    patient_last_name: str
    patient_first_name: str
    patient_born_on: str
    patient_gender: str
    patient_zip: str
    species: str
    prescriber_dea: str
    prescriber_npi: str
    written_on: str
    days_supply: int
    product_id: str
    """The drug's number, usually its NDC."""
    ingredients: str
    """The NDCs of a compound's ingredients, separated by spaces."""
    marks: str
    """The flags that the program has set on the record, such as ``late`` or ``imported``."""


_KEY_COLUMNS = slice(len(FillKey._fields))
_PATIENT_COLUMNS = slice(len(FillKey._fields), len(FillKey._fields) + len(FillPatient._fields))
_FILL_COLUMNS = slice(len(StoredFill._fields))


def read_fill_key(row: Row | tuple[Any, ...]) -> FillKey:
    """Return the key of a row or tuple that begins with a fill's key columns."""
    return FillKey._make(row[_KEY_COLUMNS])


def read_fill_patient(row: Row) -> FillPatient:
    """Return the patient of a row that begins with a fill's key and patient columns."""
    return FillPatient._make(row[_PATIENT_COLUMNS])


def read_stored_fill(row: Row) -> StoredFill:
    """Return the fill of a row that begins with all the columns of ``StoredFill``."""
    return StoredFill._make(row[_FILL_COLUMNS])

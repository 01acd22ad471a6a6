"""Select the fills for a report on a prescriber whom an administrator or investigator has named (rules 97, 100).

Rule 21 assigns each fill to at most one open account, so that one person gets the reminders. A report is evidence instead, so
the state of the account does not matter. It has:

1. Every fill with the number that was entered, or with the prescriber's NPI, whatever name the pharmacy reported.
2. The fills under the other numbers of the prescriber's account, except those that are evidently a colleague's.
3. The fills that have the prescriber's name but no usable NPI, under a hospital's number that other fills link to the NPI.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from functools import lru_cache, partial
from typing import Final

from handlers.patients.matching import is_same_full_name
from handlers.patients.originals import Original, read_original
from handlers.reviews.attribution import read_number_pair
from messages.history import Period
from messages.values.identifiers import npi_is_valid
from store.accounts import prescriber_numbers
from store.contract import Row, Transaction
from store.history import fills, fills_by_prescriber

type FullName = tuple[str, str]
"""A last name and a first name."""

_LAST_NAME: Final = "PRE05"
_FIRST_NAME: Final = "PRE06"


@dataclass(frozen=True, slots=True)
class NamedPrescriber:
    """The prescriber whom a request is about."""

    entered: str
    """The DEA number or NPI in the request."""
    numbers: Collection[str]
    """That number, and the others of the account that has it."""
    names: tuple[FullName, ...]
    """The names of that account. There are none without an account."""


def read_prescriber_name(original: Original) -> FullName:
    """Return the name that the pharmacy reported for the prescriber."""
    return original(_LAST_NAME), original(_FIRST_NAME)


@lru_cache(maxsize=4096)  # Comparing names is slow, and the fills of a report repeat them.
def is_among_names(name: FullName, names: tuple[FullName, ...]) -> bool:
    """Return whether a name is one of these, apart from a typing error, a nickname or an initial."""
    return any(is_same_full_name(name, other) for other in names)


async def read_fills(
    tx: Transaction, prescriber: NamedPrescriber, period: Period, limit: int
) -> fills.FillSearchResult:
    """Return the prescriber's newest fills, including hidden ones."""
    # The projection may index a record between these two reads. It stores the record's pair of DEA number and NPI before it
    # advances, so in this order, at least one of the reads finds the pair.
    unprojected = await fills.load_unread_fills(tx, from_on=period.from_on, to_on=period.to_on)
    linked_numbers = await _find_linked_numbers(tx, prescriber, unprojected.rows)
    # A number that is nobody's own is taken for a hospital's. Under a colleague's, only fills with the prescriber's NPI count.
    registered = await prescriber_numbers.find_dea_holders(tx, linked_numbers)
    select_rows = partial(_select_rows, tx, prescriber, hospital_numbers=linked_numbers - registered.keys())
    searched_numbers = {*prescriber.numbers, *linked_numbers}
    return await fills_by_prescriber.load_selected(
        tx, searched_numbers, unprojected, select_rows, from_on=period.from_on, to_on=period.to_on, limit=limit
    )


async def _find_linked_numbers(
    tx: Transaction, prescriber: NamedPrescriber, unprojected_rows: Sequence[Row]
) -> set[str]:
    """Return the other DEA numbers that pharmacies have reported together with the prescriber's NPI."""
    stored = await prescriber_numbers.find_dea_numbers(tx, prescriber.numbers)
    newest = {dea for dea, npi in map(read_number_pair, unprojected_rows) if dea and npi in prescriber.numbers}
    return (stored | newest) - set(prescriber.numbers)


async def _select_rows(
    tx: Transaction, prescriber: NamedPrescriber, rows: Sequence[Row], *, hospital_numbers: Collection[str]
) -> list[Row]:
    selected = []
    for row in rows:
        dea, npi = read_number_pair(row)
        if dea == prescriber.entered or npi in prescriber.numbers:
            is_selected = True
        elif dea in prescriber.numbers:
            is_selected = _has_name(row, prescriber) or not await _is_of_colleague(tx, dea, npi)
        else:
            is_selected = dea in hospital_numbers and not npi_is_valid(npi) and _has_name(row, prescriber)
        if is_selected:
            selected.append(row)
    return selected


def _has_name(row: Row, prescriber: NamedPrescriber) -> bool:
    return is_among_names(read_prescriber_name(read_original(row["original"])), prescriber.names)


async def _is_of_colleague(tx: Transaction, dea: str, npi: str) -> bool:
    """Judge a fill with another name under a number of the account. That name alone may be the pharmacy's mistake."""
    return npi_is_valid(npi) or await prescriber_numbers.is_institution_number(tx, dea)


def is_selected_by_name(row: Row, numbers: Collection[str]) -> bool:
    """Return whether one of a prescriber's fills has none of the prescriber's numbers, as in case 3."""
    dea, npi = read_number_pair(row)
    return dea not in numbers and npi not in numbers

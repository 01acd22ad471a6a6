"""The tables of a switch, in the order in which they are imported."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any, Final

from pydantic import TypeAdapter

from messages.errors import FieldFault
from messages.import_ import ImportAccounts, ImportDelegates, ImportDispensers, ImportLicenses, ImportReviews
from messages.message import Email, PrescriberDea
from messages.sheets.cells import LOST_ZEROS, identifier, plain
from messages.sheets.sheet import Sheet
from messages.values.identifiers import NCPDP_LENGTH, is_digits
from messages.values.patient_codes import UNKNOWN_SPECIES, sex_code, species_code
from messages.values.typed import plain_number

_EMAIL: Final[TypeAdapter[str]] = TypeAdapter(Email)
_DEA: Final[TypeAdapter[str]] = TypeAdapter(PrescriberDea)
_BETWEEN_ADDRESSES: Final = re.compile(r"[;,/|<>\s]+")
_BETWEEN_DEA_NUMBERS: Final = re.compile(
    r"[;,/|]|\s(?=[A-Z][A-Z9][ -]?[0-9]{6}|[A-Z][0-8][ -]?[0-9]{7})", re.IGNORECASE
)
"""A space may also stand inside a number or before its suffix, so it separates only where another number begins."""


def ncpdp(text: str) -> str:
    """Return an NCPDP provider id. Connecticut's begin with 07."""
    if is_digits(plain(text)) and len(text) < NCPDP_LENGTH:
        raise ValueError(LOST_ZEROS)
    return text


def zip_code(text: str) -> str:
    """Return a ZIP code. Those of New England begin with 0."""
    if re.fullmatch(r"[0-9]{3,4}(-[0-9]{4})?|[0-9]{7,8}", plain(text)):
        raise ValueError(LOST_ZEROS)
    return text


def gender(text: str) -> str:
    """Return the code of a sex, also for its word."""
    return sex_code(text).upper()


def species(text: str) -> str:
    """Return the code of a species, also for its word. Without a species, the patient is a person."""
    if (code := species_code(text)) is None:
        raise ValueError(UNKNOWN_SPECIES)
    return code or "01"


def _license_status(text: str) -> str:
    """Return a status. A registration in renewal is valid until its date, as any other (rule 21)."""
    return "active" if plain_number(text) in ("ACTIVEINRENEWAL", "INRENEWAL") else text.casefold()


def _valid_among(texts: Iterable[str], kind: TypeAdapter[str]) -> Iterator[str]:
    for text in texts:
        with suppress(ValueError):
            yield kind.validate_python(text)


def _first_address(cells: dict[str, Any]) -> Iterator[FieldFault]:
    cell = cells.get("contact_email", "")
    # A single address is never cut, because the rest of "main street@example.org" is somebody else's.
    texts = _BETWEEN_ADDRESSES.split(cell) if cell.count("@") > 1 else re.split("[;,<>]", cell)
    if (address := next(_valid_among(texts, _EMAIL), cell)) != cell:
        cells["contact_email"] = address
        yield FieldFault("contact_email", "understood", "has more than an address. Only the first address was taken")


def _dea_numbers(cells: dict[str, Any]) -> Iterator[FieldFault]:
    texts = [text for text in _BETWEEN_DEA_NUMBERS.split(cells.get("dea_number", "")) if text.strip()]
    if len(texts) > 1 and (numbers := list(_valid_among(texts, _DEA))):
        cells["dea_number"], *further = dict.fromkeys([*numbers, *cells.get("further_dea_numbers", ())])
        cells["further_dea_numbers"] = further
        if len(numbers) < len(texts):
            yield FieldFault("dea_number", "understood", "has more than valid DEA numbers. Only these were taken")


DISPENSERS: Final = Sheet("dispensers", ImportDispensers, {"ncpdp": ncpdp, "npi": identifier}, split=_first_address)
LICENSES: Final = Sheet(
    "licenses",
    ImportLicenses,
    # Not even an NPI that a spreadsheet has rounded may refuse a revocation.
    {"csp_number": identifier, "status": _license_status, "npi": str},
    expected=("name",),
)
ACCOUNTS: Final = Sheet(
    "accounts",
    ImportAccounts,
    {"ncpdp": ncpdp} | dict.fromkeys(("csp_number", "license_number", "npi"), identifier),
    first=("account_id", "email", "role", "state", "approved_on"),
    split=_dea_numbers,
)
DELEGATES: Final = Sheet("delegates", ImportDelegates)
REVIEWS: Final = Sheet(
    "reviews", ImportReviews, {"patient.zip": zip_code, "patient.gender": gender, "patient.species": species}
)

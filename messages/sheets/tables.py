"""Define the tables that are imported from the previous system at cutover, in the order of their import.

Each ``Sheet`` names the message that carries its rows, and the parsers of the columns that need special handling.
"""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any, Final

from pydantic import TypeAdapter

from messages.credential import IN_RENEWAL
from messages.errors import FieldFault
from messages.import_ import ImportAccounts, ImportDelegates, ImportDispensers, ImportLicenses, ImportReviews
from messages.message import Email, PrescriberDea
from messages.sheets._weekdays import parse_weekdays
from messages.sheets.cells import LOST_ZEROS, parse_identifier
from messages.sheets.sheet import Sheet
from messages.values.identifiers import NCPDP_LENGTH, is_digits
from messages.values.patient_codes import UNKNOWN_SPECIES, sex_code, species_code
from messages.values.typed import normalize_identifier

_EMAIL: Final[TypeAdapter[str]] = TypeAdapter(Email)
_DEA: Final[TypeAdapter[str]] = TypeAdapter(PrescriberDea)
_ACCOUNT_NUMBERS: Final = ("csp_number", "license_number", "npi", "badge_number", "institution_dea_suffix", "phone")
_SHORT_ZIP: Final = re.compile(r"[0-9]{3,4}(-[0-9]{4})?|[0-9]{7,8}")
_BETWEEN_ADDRESSES: Final = re.compile(r"[;,/|<>\s]+")
_BETWEEN_DEA_NUMBERS: Final = re.compile(
    r"[;,/|]|\s(?=[A-Z][A-Z9][ -]?[0-9]{6}|[A-Z][0-8][ -]?[0-9]{7})", re.IGNORECASE
)
"""A space may also stand inside a number or before its suffix, so it separates only where another number begins."""


def parse_ncpdp(text: str) -> str:
    """Return a pharmacy's NCPDP number, unless it may have lost its leading zeros. Connecticut's begin with 07.

    A final ``.0`` proves that the column was numeric, so 712340.0 is 0712340. The row's model verifies the check digit.
    """
    if is_digits(text) and len(text) < NCPDP_LENGTH:
        raise ValueError(LOST_ZEROS)
    number = parse_identifier(text)
    return f"0{number}" if is_digits(number) and len(number) == NCPDP_LENGTH - 1 else number


def parse_zip_code(text: str) -> str:
    """Return a ZIP code, unless it may have lost its leading zeros. New England's begin with 0.

    A final ``.0`` proves that the column was numeric, so 6103.0 is 06103.
    """
    if _SHORT_ZIP.fullmatch(text):
        raise ValueError(LOST_ZEROS)
    zip_code = parse_identifier(text)
    if _SHORT_ZIP.fullmatch(zip_code):
        return zip_code.zfill(5 if len(zip_code) < 5 else 9)
    return zip_code


def parse_gender(text: str) -> str:
    """Return the ASAP code for a sex that is given as a code or a word. A review knows only F, M and U."""
    code = sex_code(text).upper()
    return "U" if code in ("N", "X") else code


def parse_species(text: str) -> str:
    """Return the ASAP code for a species that is given as a code or a word. The default is 01 (human)."""
    if (code := species_code(text)) is None:
        raise ValueError(UNKNOWN_SPECIES)
    return code or "01"


def _parse_license_status(text: str) -> str:
    """Return a status in our spelling."""
    return IN_RENEWAL if normalize_identifier(text) in ("ACTIVEINRENEWAL", "INRENEWAL") else text.casefold()


def _parse_license_npi(text: str) -> str:
    """Return an NPI without rejecting its row. Not even one that a spreadsheet has rounded may block a revocation."""
    try:
        return parse_identifier(text)
    except ValueError:
        return text


def _filter_valid(texts: Iterable[str], adapter: TypeAdapter[str]) -> Iterator[str]:
    for text in texts:
        with suppress(ValueError):
            yield adapter.validate_python(text)


def _keep_first_email(cells: dict[str, Any]) -> list[FieldFault]:
    """Reduce the contact's email cell to its first valid address. Return a warning if that changes it."""
    cell = cells.get("contact_email", "")
    # A single address is never cut, because the rest of "main street@example.org" is somebody else's.
    texts = _BETWEEN_ADDRESSES.split(cell) if cell.count("@") > 1 else re.split("[;,<>]", cell)
    address = next(_filter_valid(texts, _EMAIL), cell)
    if address == cell:
        return []
    cells["contact_email"] = address
    warning = "contains more than a single email address. Only the first address was imported"
    return [FieldFault(field="contact_email", code="understood", text=warning)]


def _split_dea_numbers(cells: dict[str, Any]) -> list[FieldFault]:
    """Move all but the first DEA number of a cell to the additional numbers. Return a warning if any is invalid."""
    texts = [text for text in _BETWEEN_DEA_NUMBERS.split(cells.get("dea_number", "")) if text.strip()]
    numbers = list(_filter_valid(texts, _DEA)) if len(texts) > 1 else []
    if not numbers:
        return []
    cells["dea_number"], *further = dict.fromkeys([*numbers, *cells.get("further_dea_numbers", ())])
    cells["further_dea_numbers"] = further
    if len(numbers) == len(texts):
        return []
    warning = "contains text other than valid DEA numbers. Only the valid numbers were imported"
    return [FieldFault(field="dea_number", code="understood", text=warning)]


DISPENSERS: Final = Sheet(
    name="dispensers",
    batch=ImportDispensers,
    readers={
        "ncpdp": parse_ncpdp,
        "npi": parse_identifier,
        "contact_phone": parse_identifier,
        "closed_weekdays": parse_weekdays,
    },
    split=_keep_first_email,
)
LICENSES: Final = Sheet(
    name="licenses",
    batch=ImportLicenses,
    readers={"csp_number": parse_identifier, "status": _parse_license_status, "npi": _parse_license_npi},
    expected=("name",),
)
ACCOUNTS: Final = Sheet(
    name="accounts",
    batch=ImportAccounts,
    readers={"ncpdp": parse_ncpdp} | dict.fromkeys(_ACCOUNT_NUMBERS, parse_identifier),
    first=("account_id", "email", "role", "state", "approved_on"),
    split=_split_dea_numbers,
)
DELEGATES: Final = Sheet(name="delegates", batch=ImportDelegates)
REVIEWS: Final = Sheet(
    name="reviews",
    batch=ImportReviews,
    readers={"patient.zip": parse_zip_code, "patient.gender": parse_gender, "patient.species": parse_species},
)

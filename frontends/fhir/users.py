"""Choose the identifiers of a practitioner that can identify an account (rule 94).

These are the account's own ID, a National Provider Identifier (NPI), a DEA registration number, and a state license number. FHIR
says which of these an identifier is through its ``system`` URI, or through a type code.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import date
from typing import Final

from frontends.fhir.elements import Identifier, Period
from messages.values.identifier_systems import ACCOUNT, DEA, LICENSE, NPI
from messages.values.identifiers import DEA_LENGTH
from messages.values.typed import normalize_identifier

_SYSTEMS: Final = {
    ACCOUNT: ACCOUNT,
    NPI: NPI,
    DEA: DEA,
    "urn:oid:2.16.840.1.113883.4.6": NPI,
    "urn:oid:2.16.840.1.113883.4.814": DEA,
}
_TYPES: Final = {"NPI": NPI, "DEA": DEA} | dict.fromkeys(
    ("SL", "LN", "MD", "DO", "DDS", "DPM", "OD", "NP", "APRN", "PA", "RN", "RPH"), LICENSE
)
"""The codes of HL7's table 0203 for these numbers."""
_STRONGEST_FIRST: Final = (ACCOUNT, NPI, DEA, LICENSE)
_VALUE_PATTERNS: Final = {
    ACCOUNT: re.compile(r"[A-Za-z0-9][A-Za-z0-9._:-]{0,63}"),
    NPI: re.compile(r"[0-9][0-9.-]{0,55}"),
    DEA: re.compile(r"[A-Za-z][A-Za-z0-9][.-]?[0-9][A-Za-z0-9._-]{0,50}"),
    LICENSE: re.compile(r"[A-Za-z0-9][A-Za-z0-9._:-]{0,55}"),
}
"""The valid format for each system. Together with its label, a value must fit into a requester ID."""


@dataclass(frozen=True, slots=True)
class User:
    """A practitioner as the request describes them. The strongest identifier comes first."""

    identifiers: tuple[Identifier, ...]
    last_names: tuple[str, ...] = ()


def select_identifiers(identifiers: Iterable[Identifier], *, has_name: bool) -> tuple[Identifier, ...]:
    """Return the identifiers that can identify an account, normalized, and the strongest first.

    A license number counts only together with a last name (``has_name``).
    """
    normalized = []
    for identifier in identifiers:
        system = _find_system(identifier)
        if system is None or (system == LICENSE and not has_name):
            continue
        value = identifier.value.strip() if system == ACCOUNT else re.sub(r"[\s/#]+", "", identifier.value)
        if _VALUE_PATTERNS[system].fullmatch(value):
            normalized.append(Identifier(system=system, value=value))
    distinct = dict.fromkeys(normalized)
    return tuple(sorted(distinct, key=lambda identifier: _STRONGEST_FIRST.index(identifier.system)))


def drop_former_suffixes(identifiers: Iterable[Identifier], today: date, *, within: Period) -> list[Identifier]:
    """Leave out a hospital's DEA number with a suffix that has ended, because the hospital may have given it to somebody else.

    ``within`` is the period of the qualification that lists the identifiers. Other numbers stay with their holder, and an EHR
    may have missed their renewal.
    """
    kept = []
    for identifier in identifiers:
        has_suffix = _find_system(identifier) == DEA and len(normalize_identifier(identifier.value)) > DEA_LENGTH
        is_current = identifier.use != "old" and identifier.period.has(today) and within.has(today)
        if is_current or not has_suffix:
            kept.append(identifier)
    return kept


def _find_system(identifier: Identifier) -> str | None:
    """Return our URI for an identifier's system, or None if neither its system nor its type code is known."""
    if identifier.system in _SYSTEMS:
        return _SYSTEMS[identifier.system]
    return next((_TYPES[coding.code] for coding in identifier.type.coding if coding.code in _TYPES), None)

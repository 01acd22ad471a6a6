"""Find the account of a practitioner by all the identifiers that a health record system has for that person (rule 94)."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from handlers.patients.names import name_words, surname
from store.accounts import numbers
from store.accounts.numbers import Holder
from store.contract import Transaction
from workers.web.fhir.elements import ACCOUNT, DEA, NPI, Identifier

LICENSE: Final = "license"
"""Stands for the systems of all licensing boards. They have no common one."""
_SYSTEMS: Final = {
    ACCOUNT: ACCOUNT, NPI: NPI, DEA: DEA, "urn:oid:2.16.840.1.113883.4.6": NPI, "urn:oid:2.16.840.1.113883.4.814": DEA,
}  # fmt: skip
_TYPES: Final = {"NPI": NPI, "DEA": DEA} | dict.fromkeys(
    ("SL", "LN", "MD", "DO", "DDS", "DPM", "OD", "NP", "APRN", "PA", "RN", "RPH"), LICENSE
)
"""The codes of HL7's table 0203 for these numbers."""
_ORDER: Final = (ACCOUNT, NPI, DEA, LICENSE)
_LABELS: Final = {NPI: "NPI:", DEA: "DEA:", LICENSE: "license:", ACCOUNT: "account:"}
"""With a label, an identifier is not the id of any account, so the workers refuse it."""
_VALUES: Final = {
    ACCOUNT: re.compile(r"[A-Za-z0-9][A-Za-z0-9._:-]{0,63}"),
    NPI: re.compile(r"[0-9][0-9.-]{0,55}"),
    DEA: re.compile(r"[A-Za-z][A-Za-z0-9][.-]?[0-9][A-Za-z0-9._-]{0,50}"),
    LICENSE: re.compile(r"[A-Za-z0-9][A-Za-z0-9._:-]{0,55}"),
}
"""What each kind can look like. With its label, a value must fit into the id of a requester."""
_SHARED_NUMBER: Final = (
    "Two accounts have this NPI, DEA number or license, so it does not say who asks. "
    "Call the program office, or send the account's id."
)
_DIFFERENT_PERSONS: Final = (
    "The identifiers of one practitioner belong to different persons. Correct them in the health record system."
)


@dataclass(frozen=True, slots=True)
class User:
    """A practitioner as the question describes them. The strongest identifier is the first."""

    identifiers: tuple[Identifier, ...]
    last_names: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Found:
    """The id with which to ask. Without an account it is the user's number, so that the workers record whom they refuse."""

    account_id: str
    doubt: str = ""
    """Why the identifiers do not name one person."""


def usable(identifiers: Iterable[Identifier], *, has_name: bool) -> tuple[Identifier, ...]:
    """Return the identifiers that may name an account, each under our own system."""
    found = []
    for one in identifiers:
        system = _SYSTEMS.get(one.system) or next((_TYPES[c.code] for c in one.type.coding if c.code in _TYPES), None)
        value = one.value.strip() if system == ACCOUNT else re.sub(r"[\s/#]+", "", one.value)
        if system and _VALUES[system].fullmatch(value):
            found.append(Identifier(system=system, value=value))
    kept = (one for one in dict.fromkeys(found) if has_name or one.system != LICENSE)
    return tuple(sorted(kept, key=lambda one: _ORDER.index(one.system)))


async def account_of(tx: Transaction, user: User) -> Found:
    """Return the one account that the identifiers name. An identifier that no account has is ignored."""
    first = user.identifiers[0]
    unknown = f"{_LABELS[first.system]}{first.value[:56]}"
    has_id = first.system == ACCOUNT
    named = [{one.value} for one in user.identifiers if one.system == ACCOUNT]
    in_use: dict[str, Holder] = {}
    closed: list[Holder] = []
    for one in user.identifiers[len(named) :]:
        if not has_id and one.system != LICENSE and await numbers.rivals(tx, one.value):
            return Found(unknown, _SHARED_NUMBER)
        holders = await _holders(tx, one, user.last_names)
        if found := {holder.registration_id: holder for holder in holders if holder.is_open}:
            named.append(set(found))
            in_use |= found
        elif one.system != LICENSE:
            closed += [holder for holder in holders if holder.is_closed][-1:]
    if not named:
        return Found(unknown)
    fitting = set.intersection(*named)
    if len(fitting) != 1:
        return Found(unknown, _SHARED_NUMBER if fitting else _DIFFERENT_PERSONS)
    (account_id,) = fitting
    if account_id in in_use and not all(in_use[account_id].identity.is_same(one.identity) for one in closed):
        return Found(unknown, _DIFFERENT_PERSONS)
    return Found(account_id)


async def _holders(tx: Transaction, identifier: Identifier, last_names: Sequence[str]) -> list[Holder]:
    """Return who has an identifier. Boards and states repeat each other's numbers, so a license needs the last name too."""
    if identifier.system != LICENSE:
        return [one for one in await numbers.holders(tx, identifier.value) if not one.is_replaced]
    wanted = set(map(_compared, last_names))
    return [one for one in await numbers.licensed(tx, identifier.value) if wanted & set(map(_compared, one.last_names))]


def _compared(last_name: str) -> str:
    return "".join(name_words(surname(last_name)))

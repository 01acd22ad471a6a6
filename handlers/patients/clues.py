"""Find records of one person that have other names, and records of two persons that have one name (rules 82, 85, 117).

A clue is a keyed hash of the birth date and an identity number or a phone number. The search for duplicates stores who had it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Set
from dataclasses import dataclass
from typing import Final

from handlers.patients.keys import KEY_DIGITS, keyed_hash
from handlers.patients.namesakes import Entry, Traits, differing_in
from handlers.patients.persons import known_under
from store.contract import Transaction
from store.patients import clues
from store.patients.clues import Clue
from store.reviews.spans import Span

_PHONE_DIGITS: Final = 10
_HOLDERS_MAX: Final = 5
"""A number that more persons with one birth date have is a filler."""

Form = tuple[str, str]
"""A patient key and a ZIP code. Together they name one person."""


@dataclass(frozen=True, slots=True)
class Noticed:
    """What some records showed: new clues, pairs with one identity number, and the evidence of ids that hide namesakes."""

    clues: Set[Clue] = frozenset()
    pairs: Set[tuple[Form, Form]] = frozenset()
    namesakes: Iterable[tuple[str, Set[str]]] = ()


def clues_of(one: Entry, born_on: str = "") -> set[str]:
    """Return the clues of a record, or those that it would have with another birth date."""
    phone = phone_of(one)
    return number_clues(one, born_on) | ({_clue(one, born_on, "phone", phone)} if phone else set())


def phone_of(one: Entry) -> str:
    """Return the digits of the phone number in a record; none for a filler."""
    phone = "".join(filter(str.isdigit, one.original("PAT17")))[-_PHONE_DIGITS:]
    return phone if len(phone) == _PHONE_DIGITS and len(set(phone[3:])) > 1 else ""


def number_clues(one: Entry, born_on: str = "") -> set[str]:
    """Return a clue for each identity number. Many records lack the issuer, so only a pharmacy counts as one."""
    return {
        _clue(one, born_on, number.kind, number.issuer if number.issuer == one.row["dispenser"] else "", number.text)
        for number in one.traits.numbers
    }


def _clue(one: Entry, born_on: str, *facts: str) -> str:
    return keyed_hash(born_on or one.row["patient_born_on"], *facts)[:KEY_DIGITS]


async def notice_in(tx: Transaction, span: Span) -> Noticed:
    """Compare the records of a span with all earlier ones. Only a clue that is new for its holder causes work."""
    rows = await clues.records_in(tx, span)
    entries = [one for one in differing_in(rows) if one.traits.animal is None]
    found = {Clue(clue, one.key, one.zip) for one in entries for clue in clues_of(one)}
    # The key itself is a clue, too. Its holders are the different traits under it.
    found |= {Clue(one.key, one.traits.id_under(one.key), "") for one in entries if one.traits != Traits()}
    stored = set(await clues.holders(tx, {one.clue for one in found})) if found else set()
    new, holders = found - stored, _by_clue(found | stored)
    numbers = {clue for one in entries for clue in number_clues(one)}
    pairs = {
        (one[1:], other[1:])
        for one in new
        if one.clue in numbers and len({other.holder for other in holders[one.clue]}) <= _HOLDERS_MAX
        for other in holders[one.clue]
        if other.holder != one.holder
    }
    keys = {one.clue for one in new if one.holder.startswith(one.clue) and len(holders[one.clue]) > 1}
    return Noticed(new, pairs, [(one.decided_id, one.evidence) for one in await known_under(tx, keys) if one.evidence])


def _by_clue(found: Iterable[Clue]) -> Mapping[str, list[Clue]]:
    holders = defaultdict(list)
    for one in found:
        holders[one.clue].append(one)
    return holders

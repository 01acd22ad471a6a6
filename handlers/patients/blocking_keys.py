"""Find records of one person that have other names, and records of two persons that have one name (rules 82, 85, 117).

A clue is a keyed hash of the birth date and an identity number or a phone number. The search for duplicates stores who had it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Set
from dataclasses import dataclass, field
from typing import Final

from handlers.patients.keys import KEY_DIGITS, keyed_hash
from handlers.patients.name_variants import phone_in
from handlers.patients.namesakes import Entry, Traits, differing_in
from handlers.patients.persons import known_under
from handlers.patients.value_frequencies import uncounted_in
from store.contract import Transaction
from store.patients import blocking_keys as clues
from store.patients.blocking_keys import Clue
from store.patients.value_counts import Uncounted
from store.reviews.spans import Span

_HOLDERS_MAX: Final = 5
"""A number that more persons with one birth date have is a filler."""

Form = tuple[str, str]
"""A patient key and a ZIP code. Together they name one person."""


@dataclass(frozen=True, slots=True)
class Noticed:
    """What some records showed: new clues, pairs with one clue, the evidence of ids that hide namesakes, and values to count.

    ``earlier_pairs`` had their clue in common before these records came.
    """

    clues: Set[Clue] = frozenset()
    pairs: Set[tuple[Form, Form]] = frozenset()
    namesakes: Iterable[tuple[str, Set[str]]] = ()
    earlier_pairs: Set[tuple[Form, Form]] = frozenset()
    uncounted: Uncounted = field(default_factory=dict)


def clues_of(one: Entry, born_on: str = "") -> set[str]:
    """Return the clues of a record, or those that it would have with another birth date."""
    phone = phone_of(one)
    return number_clues(one, born_on) | ({_clue(one, born_on, "phone", phone)} if phone else set())


def phone_of(one: Entry) -> str:
    """Return the digits of the phone number in a record; none for a filler."""
    return phone_in(one.original("PAT17"))


def number_clues(one: Entry, born_on: str = "") -> set[str]:
    """Return a clue for each identity number. Many records lack the issuer, so only a pharmacy counts as one."""
    return {
        _clue(one, born_on, number.kind, number.issuer if number.issuer == one.row["dispenser"] else "", number.text)
        for number in one.traits.numbers
    }


def _clue(one: Entry, born_on: str, *facts: str) -> str:
    return keyed_hash(born_on or one.row["patient_born_on"], *facts)[:KEY_DIGITS]


async def notice_in(tx: Transaction, span: Span) -> Noticed:
    """Compare the records of a span with all earlier ones."""
    rows = await clues.records_in(tx, span)
    entries = [one for one in differing_in(rows) if one.traits.animal is None]
    found = {Clue(clue, one.key, one.zip) for one in entries for clue in clues_of(one)}
    # The key itself is a clue, too. Its holders are the different traits under it.
    found |= {Clue(one.key, one.traits.id_under(one.key), "") for one in entries if one.traits != Traits()}
    stored = set(await clues.holders(tx, {one.clue for one in found})) if found else set()
    new, holders = found - stored, _by_clue(found | stored)
    pairs: dict[bool, set[tuple[Form, Form]]] = {True: set(), False: set()}
    for one in found:
        sharing = holders[one.clue]
        if not one.holder.startswith(one.clue) and 1 < len({other.holder for other in sharing}) <= _HOLDERS_MAX:
            pairs[one in new] |= {(one[1:], other[1:]) for other in sharing if other.holder != one.holder}
    keys = {one.clue for one in new if one.holder.startswith(one.clue) and len(holders[one.clue]) > 1}
    namesakes = [(one.decided_id, one.evidence) for one in await known_under(tx, keys) if one.evidence]
    return Noticed(new, pairs[True], namesakes, pairs[False], await uncounted_in(tx, (one.form for one in entries)))


def _by_clue(found: Iterable[Clue]) -> Mapping[str, list[Clue]]:
    holders = defaultdict(list)
    for one in found:
        holders[one.clue].append(one)
    return holders

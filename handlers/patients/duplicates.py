"""Find persons who may be one, from what is new: written forms, and prescriptions under two persons (rules 117, 118).

Each new written form is compared with the few that an index finds, never with all. Only the projection calls this, when it has no
other work. It first reads, and writes the result afterwards, so that nobody waits.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field
from datetime import date, datetime
from functools import partial
from typing import Final

from handlers.patients.clues import Form, Noticed, notice_in
from handlers.patients.keys import Person, patient_key
from handlers.patients.matching import evidence, street_of
from handlers.patients.names import sound_of, sounds_of
from handlers.patients.originals import read_original
from handlers.patients.search import persons_of
from handlers.patients.written_forms import identity_in
from store.contract import Transaction
from store.history import fills
from store.patients import clues, identities, proposals
from store.patients.identities import Identity
from store.reviews import projection_progress, spans
from store.reviews.spans import Position, Span

_FORMS_MAX: Final = 20
"""So many new written forms are compared at once. With 20 million persons, each has about 700 candidates of 10 microseconds."""
_PAIRS_MAX: Final = 50
"""After so many similar pairs, the other written forms wait."""
_PROPOSALS_MAX: Final = 25
"""So many are written in one transaction. Each takes up to 2 ms, and others wait meanwhile."""
_RECORDS_MAX: Final = 1000
_FILLS_MAX: Final = 5000
_UNKNOWN_SOUND: Final = "-"

Pair = tuple[Form, Form]


@dataclass(frozen=True, slots=True)
class Comparison:
    """The result of a search: the compared written forms with the sound of the last name, and the evidence for each pair."""

    sounds: Mapping[Identity, str]
    upto: int
    found: Mapping[tuple[str, str], Set[str]]
    is_any_new: bool
    noticed: Noticed = field(default_factory=Noticed)
    end: Position | None = None
    """Where the search goes on. Without it, that is the message after ``upto``."""


async def compare_new(tx: Transaction) -> Comparison:
    """Compare some new written forms with similar ones, and look for prescriptions under two persons."""
    new = await identities.not_compared(tx, most=_FORMS_MAX)
    sounds = {one: sound_of(one.last_name) or _UNKNOWN_SOUND for one in new}
    found: dict[Pair, set[str]] = defaultdict(set)
    compared: dict[Identity, str] = {}
    for one in new:
        if len(found) >= _PAIRS_MAX:
            break
        for other, facts in (await _similar(tx, one, sounds)).items():
            found[_form(one), _form(other)] |= facts
        compared[one] = sounds[one]
    start, read = await spans.position(tx, "proposals"), (await projection_progress.progress(tx)).passed_seq
    span = await spans.next_span(tx, start, upto=read, limit=_RECORDS_MAX)
    has_records = span.end != start
    for pair, facts in (await _prescriptions(tx, span)).items() if has_records else ():
        found[pair] |= facts
    noticed = await notice_in(tx, span) if has_records else Noticed()
    for pair in noticed.pairs:
        found[pair] |= {"same birth date", "same identity number"}
    person_of = await persons_of(tx, {form for pair in found for form in pair})
    by_person: dict[tuple[str, str], set[str]] = defaultdict(set)
    for (one_form, other_form), facts in found.items():
        by_person[person_of[one_form], person_of[other_form]] |= facts
    return Comparison(compared, span.upto, by_person, bool(new) or has_records, noticed, span.end)


def writes_of(result: Comparison, *, now: datetime) -> Iterator[Callable[[Transaction], Awaitable[None]]]:
    """Yield the transactions that store a result. Only the last moves the search on; repeating the others changes nothing."""
    found = [*sorted(result.found.items()), *(((key, ""), facts) for key, facts in result.noticed.namesakes)]
    for start in range(0, len(found), _PROPOSALS_MAX):
        yield partial(_propose, found=found[start : start + _PROPOSALS_MAX], now=now)
    yield partial(_note_compared, result=result)


async def _propose(tx: Transaction, found: Iterable[tuple[tuple[str, str], Set[str]]], now: datetime) -> None:
    for (patient_id, other_id), facts in found:
        await proposals.propose(tx, patient_id, other_id, facts, now=now)


async def _note_compared(tx: Transaction, result: Comparison) -> None:
    await clues.add(tx, result.noticed.clues)
    await identities.note_compared(tx, result.sounds)
    await spans.move_to(tx, "proposals", result.end or Position(result.upto + 1))


async def _similar(tx: Transaction, one: Identity, sounds: Mapping[Identity, str]) -> Mapping[Identity, Set[str]]:
    """Return the written forms that are probably the same person, with the evidence.

    ``sounds`` has the forms that are compared now. The index of last names does not have them yet.
    """
    heard = sounds_of(one.last_name, one.first_name)
    near = {
        *await identities.candidates(tx, born_on=one.born_on, sounds=heard, zip_code=one.zip, is_animal=False),
        *await identities.same_home(tx, last_sound=sounds[one], zip_code=one.zip),
        *(other for other, sound in sounds.items() if (sound, other.zip) == (sounds[one], one.zip)),
    }
    likely = [
        other for other in near if other.patient_key != one.patient_key and evidence(one, other, is_same_street=True)
    ]
    if not likely:
        return {}
    streets = await _streets(tx, {one.patient_key, *(other.patient_key for other in likely)})
    found = {
        other: evidence(
            one, other, is_same_street=is_same_street(one, other, streets[_form(one)], streets[_form(other)])
        )
        for other in likely
    }
    return {other: facts for other, facts in found.items() if facts}


def is_same_street(one: Identity, other: Identity, streets: Set[str], others: Set[str]) -> bool:
    """Return whether two persons have lived in one street. Another town may have a street of this name."""
    return one.zip[:3] == other.zip[:3] and not streets.isdisjoint(others)


def _form(one: Identity) -> Form:
    return one.patient_key, one.zip


async def _streets(tx: Transaction, keys: Iterable[str]) -> Mapping[Form, set[str]]:
    """Return the streets of each person in all fills."""
    rows = await fills.of_keys(tx, sorted(keys), from_on=date.min, to_on=date.max, most=_FILLS_MAX)
    streets: dict[Form, set[str]] = defaultdict(set)
    for row in rows:
        if street := street_of(read_original(row["original"])("PAT12")):
            streets[_form(identity_in(row))].add(street)
    return streets


async def _prescriptions(tx: Transaction, span: Span) -> Mapping[Pair, set[str]]:
    """Return the persons under whom one prescription stands: same pharmacy, prescription number and date written."""
    found: dict[Pair, set[str]] = defaultdict(set)
    for row in await proposals.shared_prescriptions_in(tx, span):
        dispenser, number, *facts = row
        one, other = _form_of(facts[:5]), _form_of(facts[5:])
        if one[0] != other[0]:
            found[one, other].add(f"one prescription: {number} of pharmacy {dispenser}")
    return found


def _form_of(facts: Sequence[str]) -> Form:
    person = Person(*facts)
    return patient_key(person), "".join(person.zip.split()).upper()[:5]

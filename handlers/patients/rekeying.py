"""Give the records of earlier releases their present patient keys. The projection does this once, before all other work.

Few records change. Release 0.1.0 made other keys of a garbled name, or of one with a blank for an apostrophe. That key is merged
with the new one, so its reviews, alerts, merges and releases stay valid. Releases up to 0.4.0 took some persons for animals, and
some animals for their owners. Such a record moves alone, because the others under its key may be right.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from handlers.patients.keys import Person, former_key, is_animal, part_of, patient_key
from handlers.patients.names import repaired, sounds_of, surname
from handlers.patients.namesakes import animal_in
from handlers.patients.normalization import identity_of
from handlers.patients.originals import read_original
from messages.asap.fields import ANIMAL
from store.contract import Row, Transaction
from store.patients import identities, patients, proposals, rekeying
from store.patients.patients import Decision
from store.reviews import spans, treatments
from store.reviews.spans import Position, Span
from store.reviews.treatments import RETURNED

_PAGE_RECORDS: Final = 2000
_HUMAN: Final = "01"
_BY, _REASON = "upgrade", "Both spellings are one name since release 0.2.0."


@dataclass(frozen=True, slots=True)
class Moves:
    """The records of the messages up to ``upto`` whose patient may have another key now."""

    upto: int
    records: Sequence[tuple[Row, Person]]
    end: Position | None = None
    """Where the search goes on. Without it, that is the message after ``upto``."""


async def next_moves(tx: Transaction, *, upto: int) -> Moves:
    """Return the records to move in the next span."""
    start = await spans.position(tx, "patient_keys")
    return await _moves_in(tx, await spans.next_span(tx, start, upto=upto, limit=_PAGE_RECORDS))


async def _moves_in(tx: Transaction, span: Span) -> Moves:
    found = []
    has_former_names = await rekeying.has_former_names(tx)
    for row in await rekeying.records_in(tx, span):
        stored = Person(*row[6:12])
        if row["is_present"] and stored.species != _HUMAN and _is_for_animal(row) != is_animal(stored.species):
            found.append((row, stored._replace(species=_HUMAN if is_animal(stored.species) else ANIMAL)))
        elif has_former_names and (surname(stored.last_name), repaired(stored.first_name)) != stored[:2]:
            found.append((row, stored))
    return Moves(span.upto, found, span.end)


def _is_for_animal(row: Row) -> bool:
    original = read_original(row["original"])
    return animal_in(original("PAT20"), original) is not None


async def write_moves(tx: Transaction, moves: Moves, *, is_last: bool, now: datetime) -> None:
    """Move the records, and mark their patients to be counted again."""
    for row, person in moves.records:
        stored = Person(*row[6:12])
        was, becomes = former_key(stored), patient_key(person)
        if person != stored:
            await _change_species(tx, row, person)
        elif was != becomes:
            await rekeying.move(tx, row, was=was, becomes=becomes, is_animal=is_animal(person.species))
            await treatments.mark(tx, {was, becomes})
            await _join(tx, was, becomes, person, Decision(by=_BY, reason=_REASON, now=now, seq=row["seq"]))
        written = identity_of(person, becomes)
        await identities.add(tx, [(*written, sounds_of(written.last_name, written.first_name))])
    await spans.move_to(tx, "patient_keys", moves.end or Position(moves.upto + 1))
    if is_last:
        await rekeying.pass_to(tx, moves.upto, is_last=True)


async def _change_species(tx: Transaction, row: Row, person: Person) -> None:
    """Store the species of a record, and move it to its patient. Earlier versions stay as they were (rule 60)."""
    marks = row["marks"]
    if not is_animal(person.species):  # Some drugs need not be reported, but only for an animal.
        marks = " ".join((*(mark for mark in marks.split() if mark != "not_reportable"), RETURNED))
    if not await rekeying.note_species(tx, row, species=person.species, marks=marks):
        return  # it was revised meanwhile, and comes again with that message
    stored, becomes = Person(*row[6:12]), patient_key(person)
    has_duty = treatments.duty_of(marks, is_animal=is_animal(person.species))
    for was in sorted({former_key(stored), patient_key(stored)}):
        await rekeying.move_with_duty(tx, row, was=was, becomes=becomes, has_duty=has_duty)
        await treatments.mark(tx, {was, becomes})


async def _join(tx: Transaction, was: str, becomes: str, person: Person, decision: Decision) -> None:
    """Let both keys stand for one patient. If the persons of one were told apart, so are those of the other."""
    await patients.lock_decisions(tx)
    if any((await patients.told_apart(tx, [was, becomes])).values()):
        for key in (was, becomes):
            if not await patients.merged_keys(tx, key):
                await patients.tell_apart(tx, key, decision)
    _, old = await patients.resolve(tx, was, part_of(was, person.zip))
    _, new = await patients.resolve(tx, becomes, part_of(becomes, person.zip))
    if old == new:
        return
    # Users may have noted an id, so one that was in use stays.
    into, merging = (new, old) if await identities.is_known(tx, becomes, born_on=person.born_on) else (old, new)
    keys = (await patients.keys_of(tx, [merging]))[merging]
    for key in keys:
        await patients.merge(tx, key, was=merging, becomes=into, decision=decision)
    await proposals.note_merge(tx, [merging], into, keys, decision)
    await treatments.mark(tx, {into, *keys})

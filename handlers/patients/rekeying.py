"""Give the records of release 0.1.0 their present patient keys. The projection does this once, before all other work.

Few records change: those with a garbled name or a blank for an apostrophe, and animals whose species was missing. The former key
of a name is merged with the new one, so its reviews, alerts, merges and releases stay valid. An animal leaves its owner's key.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from handlers.patients.keys import Person, former_key, is_animal, part_of, patient_key
from handlers.patients.names import repaired, sounds_of, surname
from handlers.patients.namesakes import animal_in
from handlers.patients.originals import read_original
from handlers.patients.written_forms import identity_of
from messages.asap.fields import ANIMAL
from store.contract import Row, Transaction
from store.patients import identities, patients, proposals, rekeying
from store.patients.patients import Decision
from store.reviews import spans, treatments
from store.reviews.spans import Position, Span

_PAGE_RECORDS: Final = 2000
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
    for row in await rekeying.records_in(tx, span):
        one = Person(*row[6:12])
        if row["is_present"] and not is_animal(one.species) and _is_for_animal(row):
            found.append((row, one._replace(species=ANIMAL)))
        elif (surname(one.last_name), repaired(one.first_name)) != one[:2]:
            found.append((row, one))
    return Moves(span.upto, found, span.end)


def _is_for_animal(row: Row) -> bool:
    return row["species"] != "01" and animal_in(row["species"], read_original(row["original"])) is not None


async def write_moves(tx: Transaction, moves: Moves, *, is_last: bool, now: datetime) -> None:
    """Move the records, and mark their patients to be counted again."""
    for row, one in moves.records:
        stored = Person(*row[6:12])
        if one != stored and not await rekeying.note_animal(tx, row):
            continue  # it was revised meanwhile, and comes again with that message
        was, becomes = former_key(stored), patient_key(one)
        if was != becomes:
            await rekeying.move(tx, row, was=was, becomes=becomes, is_animal=is_animal(one.species))
            await treatments.mark(tx, {was, becomes})
        if was != becomes and one == stored:
            await _join(tx, was, becomes, one, Decision(by=_BY, reason=_REASON, now=now, seq=row["seq"]))
        written = identity_of(one, becomes)
        await identities.add(tx, [(*written, sounds_of(written.last_name, written.first_name))])
    await spans.move_to(tx, "patient_keys", moves.end or Position(moves.upto + 1))
    if is_last:
        await rekeying.pass_to(tx, moves.upto, is_last=True)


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

"""Give the records of earlier releases their current patient keys. The projection does this once, before all other work.

Few records change. Release 0.1.0 made a different key for a garbled name, or for one with a space in place of an apostrophe. That
key is merged with the new one, so its reviews, alerts, merges and released reports stay valid. Releases up to 0.4.0 mistook some
people for animals, and some animals for their owners. Such a record moves alone, because the others under its key may be right.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from handlers.patients.keys import Person, former_key, hash_id_suffix, is_animal, patient_key
from handlers.patients.names import encode_name_sounds, repair_encoding, surname
from handlers.patients.namesakes import read_animal_name
from handlers.patients.normalization import build_identity
from handlers.patients.originals import read_original
from messages.asap.fields import ANIMAL
from store.contract import Row, Transaction
from store.fill_rows import PATIENT_COLUMNS, read_fill_patient
from store.patients import identities, patients, proposals, rekeying
from store.patients.patients import Decision
from store.reviews import spans, treatments
from store.reviews.spans import Position, Span
from store.reviews.treatments import RETURNED

_PAGE_RECORDS: Final = 2000
_HUMAN: Final = "01"
_SPECIES_FIELD: Final = "PAT20"
_DECIDED_BY: Final = "upgrade"
_REASON: Final = "Both spellings are one name since release 0.2.0."


@dataclass(frozen=True, slots=True)
class Moves:
    """A batch of records whose patient key may have changed."""

    upto: int
    """The sequence number of the last message that the batch covers."""
    records: Sequence[tuple[Row, Person]]
    """Each record, with its patient as they should be stored."""
    end: Position | None = None
    """Where the next batch starts. If this is None, it starts at the message after ``upto``."""


async def next_moves(tx: Transaction, *, upto: int) -> Moves:
    """Return the next batch of records to move, up to the message with the sequence number ``upto``."""
    start = await spans.position(tx, "patient_keys")
    span = await spans.next_span(tx, start, upto=upto, limit=_PAGE_RECORDS)
    return await _moves_in(tx, span)


async def _moves_in(tx: Transaction, span: Span) -> Moves:
    records = []
    has_former_names = await rekeying.has_former_names(tx)  # These are names that release 0.1.0 stored.
    for row in await rekeying.load_rekeying_records(tx, span):
        stored = Person(*row[PATIENT_COLUMNS])
        is_current_version = row["is_present"]  # This is false for a voided record or an earlier version.
        if is_current_version and stored.species != _HUMAN and _is_for_animal(row) != is_animal(stored.species):
            species = _HUMAN if is_animal(stored.species) else ANIMAL
            records.append((row, stored._replace(species=species)))
        elif has_former_names:
            repaired_names = (surname(stored.last_name), repair_encoding(stored.first_name))
            if repaired_names != (stored.last_name, stored.first_name):
                records.append((row, stored))
    return Moves(span.upto, records, span.end)


def _is_for_animal(row: Row) -> bool:
    """Return whether the record as it was submitted describes an animal."""
    original = read_original(row["original"])
    return read_animal_name(original(_SPECIES_FIELD), original) is not None


async def write_moves(tx: Transaction, moves: Moves, *, is_last: bool, now: datetime) -> None:
    """Move the records, and flag their patients for a recount."""
    for row, person in moves.records:
        stored = Person._make(read_fill_patient(row))
        # This is the key that release 0.1.0 made.
        old_key = former_key(stored)
        new_key = patient_key(person)
        # ``_moves_in`` changes only the species. If the person is unchanged, the record was selected for its name.
        if person != stored:
            await _change_species(tx, row, person)
        elif old_key != new_key:
            await rekeying.move(tx, row, was=old_key, becomes=new_key, is_animal=is_animal(person.species))
            await treatments.mark_for_recount(tx, {old_key, new_key})
            decision = Decision(by=_DECIDED_BY, reason=_REASON, now=now, seq=row["seq"])
            await _merge_keys(tx, old_key, new_key, person, decision)
        identity = build_identity(person, new_key)  # This is the patient's entry in the search index.
        await identities.add_identities(tx, [(*identity, encode_name_sounds(identity.last_name, identity.first_name))])
    await spans.save_position(tx, "patient_keys", moves.end or Position(moves.upto + 1))
    if is_last:
        await rekeying.save_progress(tx, moves.upto, is_last=True)


async def _change_species(tx: Transaction, row: Row, person: Person) -> None:
    """Store the species of a record, and move it to its patient. Earlier versions stay as they were (rule 60)."""
    flags = row["marks"]
    if not is_animal(person.species):  # Some drugs are exempt from reporting, but only for an animal.
        # ``RETURNED`` flags a person's record that was stored as an animal's.
        kept_flags = [flag for flag in flags.split() if flag != "not_reportable"]
        flags = " ".join((*kept_flags, RETURNED))
    if not await rekeying.update_species(tx, row, species=person.species, marks=flags):
        return  # The record was revised meanwhile, and will be processed again with that message.
    stored = Person._make(read_fill_patient(row))
    new_key = patient_key(person)
    requires_review = treatments.compute_duty(flags, is_animal=is_animal(person.species))
    for old_key in sorted({former_key(stored), patient_key(stored)}):
        await rekeying.move_with_duty(tx, row, was=old_key, becomes=new_key, has_duty=requires_review)
        await treatments.mark_for_recount(tx, {old_key, new_key})


async def _merge_keys(tx: Transaction, old_key: str, new_key: str, person: Person, decision: Decision) -> None:
    """Make both keys refer to one patient. If the people under one key were separated, so are those under the other."""
    await patients.lock_decisions(tx)
    # This has each key that was ever separated, with whether it still is.
    is_separated = await patients.load_split_keys(tx, [old_key, new_key])
    if any(is_separated.values()):
        for key in (old_key, new_key):
            if not await patients.merged_keys(tx, key):
                await patients.split_key(tx, key, decision)
    _, old_id = await patients.resolve(tx, old_key, hash_id_suffix(old_key, person.zip))
    _, new_id = await patients.resolve(tx, new_key, hash_id_suffix(new_key, person.zip))
    if old_id == new_id:
        return
    # Users may have written down an ID, so keep the one that was in use. ``identities`` is the patient search index.
    is_new_key_in_use = await identities.is_indexed(tx, new_key, born_on=person.born_on)
    target_id = new_id if is_new_key_in_use else old_id
    source_id = old_id if is_new_key_in_use else new_id
    keys_by_patient = await patients.load_keys(tx, [source_id])
    keys = keys_by_patient[source_id]
    for key in keys:
        await patients.merge(tx, key, was=source_id, becomes=target_id, decision=decision)
    # A merge is recorded as a proposal, so that an administrator can undo it.
    await proposals.record_merge(tx, [source_id], target_id, keys, decision)
    await treatments.mark_for_recount(tx, {target_id, *keys})

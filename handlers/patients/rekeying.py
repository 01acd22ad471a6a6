"""Give the records of earlier releases their current patient keys. The projection does this once, before all other work.

Few records change. Release 0.1.0 made a different key for a garbled name, or for one with a space in place of an apostrophe. That
key is merged with the new one, so its reviews, alerts, merges and released reports stay valid. Releases up to 0.4.0 mistook some
people for animals, and some animals for their owners. Such a record moves alone, because the others under its key may be right.
"""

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
    """Each record, with its patient as they should be stored. Only the species can differ from the record's."""
    end: Position | None = None
    """Where the next batch starts. If this is None, it starts at the message after ``upto``."""


async def next_moves(tx: Transaction, *, upto: int) -> Moves:
    """Return the next batch of records to move, up to the message with the sequence number ``upto``."""
    start = await spans.position(tx, "patient_keys")
    span = await spans.next_span(tx, start, upto=upto, limit=_PAGE_RECORDS)
    return await _moves_in(tx, span)


async def _moves_in(tx: Transaction, span: Span) -> Moves:
    has_former_names = await rekeying.has_former_names(tx)  # These are names that release 0.1.0 stored.
    records = []
    for row in await rekeying.load_rekeying_records(tx, span):
        stored = Person(*row[PATIENT_COLUMNS])
        if _has_wrong_species(row, stored):
            records.append((row, stored._replace(species=_HUMAN if is_animal(stored.species) else ANIMAL)))
        elif has_former_names and _has_garbled_name(stored):
            records.append((row, stored))
    return Moves(span.upto, records, span.end)


def _has_wrong_species(row: Row, stored: Person) -> bool:
    """Return whether an active record was stored with the wrong species. Voided and earlier versions stay as they are."""
    is_active = bool(row["is_present"])
    return is_active and stored.species != _HUMAN and _is_for_animal(row) != is_animal(stored.species)


def _has_garbled_name(person: Person) -> bool:
    return surname(person.last_name) != person.last_name or repair_encoding(person.first_name) != person.first_name


def _is_for_animal(row: Row) -> bool:
    """Return whether the record as it was submitted describes an animal."""
    original = read_original(row["original"])
    return read_animal_name(original(_SPECIES_FIELD), original) is not None


async def write_moves(tx: Transaction, moves: Moves, *, is_last: bool, now: datetime) -> None:
    """Move the records, and flag their patients for a recount."""
    for row, person in moves.records:
        stored = Person._make(read_fill_patient(row))
        if person != stored:
            await _change_species(tx, row, stored, person)
        elif former_key(person) != patient_key(person):
            await _replace_former_key(tx, row, person, now)
        identity = build_identity(person, patient_key(person))
        await identities.add_identities(tx, [(*identity, encode_name_sounds(identity.last_name, identity.first_name))])
    await spans.save_position(tx, "patient_keys", moves.end or Position(moves.upto + 1))
    if is_last:
        await rekeying.save_progress(tx, moves.upto, is_last=True)


async def _change_species(tx: Transaction, row: Row, stored: Person, person: Person) -> None:
    """Store the species of a record, and move it to its patient. Earlier versions stay as they were (rule 60)."""
    flags = row["marks"] if is_animal(person.species) else _convert_flags_to_human(row["marks"])
    if not await rekeying.update_species(tx, row, species=person.species, marks=flags):
        return  # The record was revised meanwhile, and will be processed again with that message.
    new_key = patient_key(person)
    requires_review = treatments.compute_duty(flags, is_animal=is_animal(person.species))
    for old_key in sorted({former_key(stored), patient_key(stored)}):
        await rekeying.move_with_duty(tx, row, was=old_key, becomes=new_key, has_duty=requires_review)
        await treatments.mark_for_recount(tx, {old_key, new_key})


def _convert_flags_to_human(flags: str) -> str:
    """Flag a record as one that was taken for an animal's, and drop the exemption that some drugs have only for animals."""
    kept_flags = [flag for flag in flags.split() if flag != "not_reportable"]
    return " ".join((*kept_flags, RETURNED))


async def _replace_former_key(tx: Transaction, row: Row, person: Person, now: datetime) -> None:
    """Move a record from the key that release 0.1.0 made to the current one, and make both keys refer to one patient."""
    old_key, new_key = former_key(person), patient_key(person)
    await rekeying.move(tx, row, was=old_key, becomes=new_key, is_animal=is_animal(person.species))
    await treatments.mark_for_recount(tx, {old_key, new_key})

    decision = Decision(by=_DECIDED_BY, reason=_REASON, now=now, seq=row["seq"])
    await patients.lock_decisions(tx)
    await _share_separation(tx, [old_key, new_key], decision)
    _, old_id = await patients.resolve(tx, old_key, hash_id_suffix(old_key, person.zip))
    _, new_id = await patients.resolve(tx, new_key, hash_id_suffix(new_key, person.zip))
    if old_id == new_id:
        return
    # Users may have written down an ID, so the one that searches already find survives.
    if await identities.is_indexed(tx, new_key, born_on=person.born_on):
        await _merge(tx, decision, source_id=old_id, target_id=new_id)
    else:
        await _merge(tx, decision, source_id=new_id, target_id=old_id)


async def _share_separation(tx: Transaction, keys: Sequence[str], decision: Decision) -> None:
    """Separate the people under all these keys, if those under one are separated. A key that is part of a merge is left alone."""
    is_separated_by_key = await patients.load_split_keys(tx, keys)
    if not any(is_separated_by_key.values()):
        return
    for key in keys:
        if not await patients.merged_keys(tx, key):
            await patients.split_key(tx, key, decision)


async def _merge(tx: Transaction, decision: Decision, *, source_id: str, target_id: str) -> None:
    keys_by_patient = await patients.load_keys(tx, [source_id])
    keys = keys_by_patient[source_id]
    for key in keys:
        await patients.merge(tx, key, was=source_id, becomes=target_id, decision=decision)
    # A merge is recorded as a proposal, so that an administrator can undo it.
    await proposals.record_merge(tx, [source_id], target_id, keys, decision)
    await treatments.mark_for_recount(tx, {target_id, *keys})

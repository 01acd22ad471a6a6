"""Say which patients the records under some keys belong to now (rule 82).

Administrators decide first: they merge keys and tell persons apart. Until they do, records that the model does not take for one
person are kept apart here. So is each animal.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence, Set
from dataclasses import dataclass
from typing import Final, NamedTuple

from handlers.patients.keys import KEY_DIGITS
from handlers.patients.lookup import PatientLookup, concerned_by
from handlers.patients.model import Counts, Form
from handlers.patients.name_variants import street_in
from handlers.patients.namesakes import (
    Entry,
    Group,
    Traits,
    by_animal,
    differing,
    entries_in,
    evidence_of_namesakes,
    forms_in,
    persons_in,
)
from handlers.patients.unprojected_records import Unread
from handlers.patients.value_frequencies import read_counts
from store.contract import Row, Transaction
from store.history import fills
from store.patients import patients, proposals
from store.reviews.treatments import PatientRecord, RecordKey

_OTHER_HOMES: Final = "different addresses"


@dataclass(frozen=True, slots=True)
class Known:
    """A patient with all records, oldest first.

    ``decided_id`` is the id by the administrators' decisions alone. Namesakes share it, and ``evidence`` says why they are
    several. If ``is_unclear``, the records fit more than one of them.
    """

    patient_id: str
    decided_id: str
    entries: Sequence[Entry]
    is_unclear: bool = False
    evidence: Set[str] = frozenset()

    @property
    def is_animal(self) -> bool:
        """Return whether the patient is an animal."""
        return self.entries[0].traits.animal is not None

    @property
    def forms(self) -> set[Form]:
        """Return the forms in which the patient was written."""
        return forms_in(self.entries)


async def known_under(tx: Transaction, keys: Collection[str], unread: Sequence[Row] = ()) -> list[Known]:
    """Return the patients who have records under these keys. ``unread`` has records that the projection has not read yet."""
    return (await _read(tx, keys, unread)).known


async def known_with(unread: Unread, keys: Collection[str]) -> list[Known]:
    """Return the patients under these keys, with the unread records of all keys that were merged with them."""
    await unread.read_noted(keys)
    while True:
        found = await _read(unread.tx, keys, unread.rows)
        unread.note(found.born_on)
        if not await unread.read_keys(found.keys):
            return found.known


class _Read(NamedTuple):
    """Some patients, all their keys, and the birth date of each key that has records."""

    known: list[Known]
    keys: Set[str]
    born_on: Mapping[str, str]


async def _read(tx: Transaction, keys: Collection[str], unread: Sequence[Row]) -> _Read:
    shared = await patients.merged_or_told_apart(tx, keys) if keys else set()
    whose = await concerned_by(tx, shared, unread) if shared else PatientLookup.each_alone(())
    decided = whose.keys
    wanted = {*keys, *decided}
    by_patient: dict[str, list[Entry]] = defaultdict(list)
    entries = entries_in((*await fills.all_of_keys(tx, wanted), *unread)) if wanted else ()
    for one in entries:
        if one.key in wanted and (owner := whose.owner_of_entry(one) if one.key in decided else one.key):
            by_patient[owner].append(one)
    counts = Counts()
    known = [one for owner, some in by_patient.items() for one in await _separated(tx, owner, some, whose, counts)]
    return _Read(known, wanted, {one.key: one.row["patient_born_on"] for one in entries})


async def _separated(
    tx: Transaction, decided_id: str, entries: Sequence[Entry], whose: PatientLookup, counts: Counts
) -> list[Known]:
    """Return the patients who stand under one id."""
    whole = Known(decided_id, decided_id, entries, decided_id in whose.unclear)
    written = {(one.traits, one.zip, street_in(one.original("PAT12"))) for one in differing(entries)}
    if len(written) == 1 and not entries[0].traits.animal:
        return [whole]
    key, kinds = decided_id[:KEY_DIGITS], by_animal(entries)
    if [*kinds] == [""]:
        return [whole]
    found = [Known(some[0].traits.id_under(key), decided_id, some) for name, some in kinds.items() if name is not None]
    people = kinds.get(None, ())
    await read_counts(tx, forms_in(people), counts)
    by_home = decided_id not in whose.patients  # no administrator has decided on it
    merged: dict[str, list[Entry]] = defaultdict(list)
    for one in people:  # an administrator who merges two ids has seen how they differ
        merged[whose.id_of_entry(one)].append(one)
    evidence: set[str] = set()
    for some in merged.values():
        if (number := len(persons_in(some, counts, by_home=by_home))) > 1:
            evidence |= evidence_of_namesakes(some) or {f"{_OTHER_HOMES}: {number} persons"}
    if evidence and not await _is_declared_one(tx, decided_id, evidence):
        groups = persons_in(people, counts, by_home=by_home)
        for group, patient_id in zip(groups, _ids_of(groups, key), strict=True):
            found.append(Known(patient_id, decided_id, group.entries, group.is_unclear, evidence))
    elif people:  # animals stand under a person's key only until an upgraded store has moved them
        found.append(Known(Traits().id_under(key), decided_id, people) if found else whole)
    return found


def _ids_of(groups: Sequence[Group], key: str) -> list[str]:
    """Return the id of each namesake: by the traits of the first record, or by its home if another has the same."""
    firsts = [group.entries[0] for group in groups]
    ids = [
        first.traits.id_under(key, first.zip if group.is_unclear else "")
        for first, group in zip(firsts, groups, strict=True)
    ]
    uses = Counter(ids)
    return [
        patient_id if uses[patient_id] == 1 else first.id_by_home for patient_id, first in zip(ids, firsts, strict=True)
    ]


async def _is_declared_one(tx: Transaction, patient_id: str, evidence: Set[str]) -> bool:
    """Tell whether an administrator saw this evidence, and declined to tell the persons apart or joined them again.

    Any such decision showed the addresses, also if they were not its evidence.
    """
    is_about_homes = all(fact.startswith(_OTHER_HOMES) for fact in evidence)
    return any(
        evidence <= set(one.evidence)
        or (is_about_homes and not any(fact.startswith(_OTHER_HOMES) for fact in one.evidence))
        for one in await proposals.between(tx, [patient_id], [""])
        if one.state in ("declined", "told_apart")
    )


@dataclass(frozen=True, slots=True)
class Owned:
    """The records of some patients: all under ``keys``, or those in ``records``. ``ids`` are all that may have named them."""

    keys: Set[str]
    ids: Set[str]
    records: Set[RecordKey] | None = None

    def has(self, record: PatientRecord) -> bool:
        """Return whether a record is one of theirs."""
        return record.patient_key in self.keys if self.records is None else record.key in self.records


async def owned_by(
    tx: Transaction, people: Collection[str], born_on: Collection[str] = (), *, unread: Unread | None = None
) -> Owned:
    """Return the records of these patient ids.

    Those that arrived a moment ago count if you pass one of their birth dates, or the request's ``unread`` records.
    """
    keys = {one[:KEY_DIGITS] for one in people}
    if keys.issuperset(people) and not await patients.merged_or_told_apart(tx, keys):  # as for most people
        return Owned(keys, keys)
    if born_on:
        unread = unread or Unread(tx)
        await unread.read(born_on)
    entries = entries_of(people, await (known_with(unread, keys) if unread else known_under(tx, keys)))
    ids = {*people, *(name for one in differing(entries) for name in one.ids)}
    return Owned({one.key for one in entries}, ids, {one.record for one in entries})


def entries_of(people: Iterable[str], known: Sequence[Known]) -> list[Entry]:
    """Return the records of these patient ids. An id from before a decision still names the records that it had."""
    found: list[Entry] = []
    for patient_id in people:
        now = [one for one in known if patient_id in (one.patient_id, one.decided_id)]
        found += [entry for one in now for entry in one.entries] or [
            entry for one in known for entry in one.entries if patient_id in (entry.key, *entry.ids)
        ]
    return found

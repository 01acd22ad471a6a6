"""Find the patient that a message names, and the patient of each record, according to administrators' decisions.

Administrators merge the patient keys of one person (``patient.merged``), and can undo that (``patient.split``). They
also separate people who share a key (``patient.told_apart``): by ZIP code, and within one ZIP code by middle name and
identity number. The ID of each is then the key followed by a suffix, which is called its part. Someone who has moved
then has two IDs, which an administrator should merge.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, field

from handlers.outcomes import Refuse
from handlers.patients.keys import KEY_DIGITS, Person, hash_id_suffix, patient_key, split_patient_id
from handlers.patients.namesakes import ParsedRecord, evidence_of_namesakes, group_by_traits, parse_records
from handlers.program.dates import earliest_days
from messages.patient import IdentifyingFacts, NamedPatient
from store.contract import Row, Transaction
from store.history import fills
from store.patients import patients
from store.reviews import treatments
from store.reviews.reviews import Review
from store.reviews.treatments import PatientRecord, RecordKey


@dataclass(frozen=True, slots=True)
class ResolvedPatient:
    """The patient that a message names: the key, the ID's suffix (which may be empty), and the current patient ID."""

    key: str
    part: str
    patient_id: str


async def resolve_patient(tx: Transaction, patient: NamedPatient) -> ResolvedPatient:
    """Return the patient that a message names. Refuse an ID that two people share."""
    key, suffix = _derive_key_and_suffix(patient)
    is_separated, patient_id = await patients.resolve(tx, key, suffix)
    if is_separated and not suffix:
        raise Refuse(
            "told_apart",
            "More than one patient shares this ID. Include the ZIP code, or use the ID of the specific patient.",
            field="patient",
        )
    return ResolvedPatient(key, suffix, patient_id)


def derive_patient_key(patient: NamedPatient) -> str:
    """Return the key of the patient that a message names. Other people may have the same key."""
    key, _suffix = _derive_key_and_suffix(patient)
    return key


def _derive_key_and_suffix(patient: NamedPatient) -> tuple[str, str]:
    details = patient.facts  # A message gives either the patient's details or an ID.
    if details is None:
        return split_patient_id(patient.patient_id or "")
    key = patient_key(build_person(details))
    return key, hash_id_suffix(key, details.zip)


def build_person(facts: IdentifyingFacts) -> Person:
    """Return the patient that the details in a message describe."""
    born_on = facts.date_of_birth.isoformat()
    return Person(facts.last_name, facts.first_name, born_on, facts.gender, facts.zip, facts.species)


@dataclass(frozen=True, slots=True)
class PatientLookup:
    """Finds the patient of each record and review, for one set of patients.

    Records keep their keys when patients are merged or separated, and a record's patient is looked up when it is needed. So the
    order of records and decisions does not matter, and every decision can be undone.
    """

    patients: Collection[str]
    """The current IDs of the patients that this lookup covers."""
    _by_id: Mapping[str, str]
    """The current patient ID for each ID from before any merge."""
    _sharers: Mapping[str, frozenset[str]]
    """The current patient IDs under each key whose people were separated."""
    _within_zip: Mapping[RecordKey, str] = field(default_factory=dict)
    """The patient ID of each record whose ZIP code has several of these people."""
    _stands_for: Mapping[str, Set[str]] = field(default_factory=dict)
    """For each ID that a separated person may have been given earlier, the IDs that replace it."""
    unclear: Set[str] = frozenset()
    """The patient IDs whose records fit several people in one ZIP code."""

    @property
    def keys(self) -> set[str]:
        """Return the keys of the patients."""
        return {unmerged_id[:KEY_DIGITS] for unmerged_id in self._by_id}

    @classmethod
    def for_undecided_keys(cls, keys: Collection[str]) -> PatientLookup:
        """Return the lookup for keys that were never merged or separated."""
        return cls(patients=keys, _by_id={key: key for key in keys}, _sharers={})

    def since(self, marked: Mapping[str, str]) -> Mapping[str, str]:
        """Return each patient's earliest date in ``marked``, which has dates by ID or key, or "" for a patient without one."""
        dates = (
            (patient_id, marked[id_or_key])
            for unmerged_id, patient_id in self._by_id.items()
            for id_or_key in (unmerged_id, unmerged_id[:KEY_DIGITS])
            if id_or_key in marked
        )
        earliest = earliest_days(dates)
        return {patient_id: earliest.get(patient_id, "") for patient_id in self.patients}

    def by_key(self, days: Mapping[str, str]) -> Mapping[str, str]:
        """Convert dates by patient ID to dates by key. If patients share a key, it gets the earliest of their dates."""
        return earliest_days(
            (unmerged_id[:KEY_DIGITS], days[patient_id])
            for unmerged_id, patient_id in self._by_id.items()
            if patient_id in days
        )

    def owner_of(self, record: PatientRecord) -> str | None:
        """Return the current patient ID of a record, or None if this lookup does not cover that patient."""
        key = record.patient_key
        unmerged_id = self._find_separated_id(key, record.zip, record.key) if key in self._sharers else key
        return self._by_id.get(unmerged_id)

    def owner_of_entry(self, one: ParsedRecord) -> str | None:
        """Return the current patient ID of a parsed record, or None if this lookup does not cover that patient."""
        return self._by_id.get(self.id_of_entry(one))

    def id_of_entry(self, one: ParsedRecord) -> str:
        """Return the ID that the patient of a parsed record had before any merge."""
        return self._find_separated_id(one.key, one.zip, one.record) if one.key in self._sharers else one.key

    def _find_separated_id(self, key: str, zip_code: str, fill_key: RecordKey) -> str:
        return self._within_zip.get(fill_key) or key + hash_id_suffix(key, zip_code)

    def reviewed_patients(self, review: Review) -> Iterable[str]:
        """Return the patients of a review. If it named only a shared key or ZIP code, these are all the people who share it."""
        reviewed_id = review.patient_key
        sharers = self._sharers.get(review.patient_key)
        if sharers is not None:
            if not review.part:
                return sharers
            reviewed_id += review.part
        possible_ids = (reviewed_id, *self._stands_for.get(reviewed_id, ()))
        return {self._by_id[unmerged_id] for unmerged_id in possible_ids if unmerged_id in self._by_id}


async def load_patient_lookup(tx: Transaction, changed: Iterable[str], unread: Sequence[Row] = ()) -> PatientLookup:
    """Return a lookup for the patients whom a change to these keys affects, including those without records.

    ``unread`` holds new records that are not indexed yet.
    """
    # Add the ID of each person under a changed key that was separated, now or in the past.
    affected_ids = set(changed)
    # This has each key that was ever separated, with whether it still is.
    separations = await patients.load_split_keys(tx, {patient_id[:KEY_DIGITS] for patient_id in affected_ids})
    for key in separations:
        affected_ids |= await patients.load_split_patient_ids(tx, key)
    changed_separated_keys = _list_separated_keys(separations)
    for key, zip_code in await treatments.load_zip_codes(tx, changed_separated_keys):
        affected_ids.add(key + hash_id_suffix(key, zip_code))
    people = _SeparatedPeople()
    affected_ids |= await people.load(tx, changed_separated_keys, unread)

    # Follow the merges to the current patients, and from them to all their IDs. The affected IDs stay in the list too.
    current_ids = sorted(await patients.with_current_patients(tx, affected_ids))
    # For each current patient, this has all IDs from before the merges.
    merged_ids = await patients.load_keys(tx, current_ids)
    current_by_id = {unmerged_id: patient_id for patient_id, ids in merged_ids.items() for unmerged_id in ids}

    # The merges may have led to additional keys that were separated.
    all_keys = {unmerged_id[:KEY_DIGITS] for unmerged_id in current_by_id}
    separated_keys = _list_separated_keys(await patients.load_split_keys(tx, all_keys))
    await people.load(tx, set(separated_keys) - separations.keys(), unread)
    return PatientLookup(
        patients=current_ids,
        _by_id=current_by_id,
        _sharers=_group_patients_by_key(separated_keys, current_by_id),
        _within_zip=people.within_zip,
        _stands_for=people.stands_for,
        unclear=people.unclear,
    )


def _group_patients_by_key(keys: Iterable[str], current_by_id: Mapping[str, str]) -> dict[str, frozenset[str]]:
    """Return the current patient IDs under each of these keys."""
    patients_by_key: dict[str, set[str]] = {key: set() for key in keys}
    for unmerged_id, patient_id in current_by_id.items():
        key = unmerged_id[:KEY_DIGITS]
        if key in patients_by_key:
            patients_by_key[key].add(patient_id)
    return {key: frozenset(patient_ids) for key, patient_ids in patients_by_key.items()}


@dataclass(slots=True)
class _SeparatedPeople:
    """The people under keys that an administrator separated. ``PatientLookup`` describes the fields."""

    within_zip: dict[RecordKey, str] = field(default_factory=dict)
    stands_for: dict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    unclear: set[str] = field(default_factory=set)

    async def load(self, tx: Transaction, keys: Collection[str], unprojected: Sequence[Row]) -> set[str]:
        """Load the records under these keys, and return the IDs of their people."""
        if not keys:
            return set()
        rows = (*await fills.load_all_by_patient_keys(tx, keys), *unprojected)
        entries_by_zip_id: dict[str, list[ParsedRecord]] = defaultdict(list)
        for entry in parse_records(rows):
            if entry.key in keys:
                entries_by_zip_id[entry.key + hash_id_suffix(entry.key, entry.zip)].append(entry)
        patient_ids = set()
        for zip_id, entries in entries_by_zip_id.items():
            if await _has_namesakes(tx, zip_id, entries):
                self._separate_namesakes(entries)
            for entry in entries:
                patient_id = self.within_zip.get(entry.record, zip_id)
                patient_ids.add(patient_id)
                # These are all IDs that the record's patient may have been given.
                for earlier_id in entry.ids:
                    self.stands_for[earlier_id].add(patient_id)
        return patient_ids

    def _separate_namesakes(self, entries: Sequence[ParsedRecord]) -> None:
        for group in group_by_traits(entries):
            oldest = group.entries[0]
            patient_id = oldest.traits.build_patient_id(oldest.key, oldest.zip)
            self.within_zip |= {entry.record: patient_id for entry in group.entries}
            if group.is_unclear:
                self.unclear.add(patient_id)


async def _has_namesakes(tx: Transaction, zip_id: str, entries: Sequence[ParsedRecord]) -> bool:
    """Return whether the people in one ZIP code get their own IDs. An ID that an administrator has merged is not split."""
    are_people = all(entry.traits.animal is None for entry in entries)
    if not are_people or not evidence_of_namesakes(entries):
        return False
    return not await patients.select_merged_or_split(tx, [zip_id])


def _list_separated_keys(separations: Mapping[str, bool]) -> list[str]:
    """Return the keys that are still separated. The others have been joined again."""
    return [key for key, is_separated in separations.items() if is_separated]

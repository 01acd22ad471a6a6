"""Find the patient that a message names, and the patient of each record, according to administrators' decisions.

Administrators merge the patient keys of one person (``patient.merged``), and can undo that (``patient.split``). They also
separate people who share a key (``patient.told_apart``): by ZIP code, and within one ZIP code by middle name and identity number.
If one of the resulting IDs still covers two people, they separate that ID, which divides it by street.

So a record leads to its patient in two steps. For example, two John Smiths with the key K were separated, and the second one
was then merged with Jon Smith, whose key is J::

    key    unmerged ID     current ID
    K      K + suffix 1    K + suffix 1
    K      K + suffix 2    J
    J      J               J
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, field
from itertools import chain
from typing import NamedTuple

from handlers.outcomes import Refuse
from handlers.patients.keys import Person, extract_keys, hash_id_suffix, patient_key, split_patient_id
from handlers.patients.namesake_groups import Group, evidence_of_namesakes, group_by_traits
from handlers.patients.namesakes import ParsedRecord, parse_records
from handlers.program.dates import earliest_days
from messages.patient import IdentifyingFacts, NamedPatient
from store.contract import Row, Transaction
from store.history import fills
from store.patients import patients
from store.patients.patients import KEY_DIGITS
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
    other_ids: list[str] = []
    # A ZIP code whose people differ only by their traits stands for all of them (see ``reviewed_patients``).
    if is_separated and any(person.divided_id for person in await load_separated_people(tx, [key])):
        patient_id, *other_ids = (await load_patient_lookup(tx, [key])).follow(key + suffix)
    if other_ids or (is_separated and not suffix):
        text = "More than one patient fits this ID or these details. Use the ID of the specific patient."
        raise Refuse("told_apart", text, field="patient")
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
    """The current patient ID for each unmerged ID."""
    _sharers: Mapping[str, frozenset[str]]
    """The current patient IDs under each key whose people were separated."""
    _namesake_id_by_fill: Mapping[RecordKey, str] = field(default_factory=dict)
    """The patient ID of each record whose ZIP code has several of these people."""
    _successors_by_earlier_id: Mapping[str, Set[str]] = field(default_factory=dict)
    """For each ID that a separated person may have been given earlier, the IDs that replace it."""
    unclear: Set[str] = frozenset()
    """The patient IDs whose records fit several people in one ZIP code."""

    @property
    def keys(self) -> set[str]:
        """Return the keys of the patients."""
        return extract_keys(self._by_id)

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
        is_separated = key in self._sharers
        unmerged_id = self._find_separated_id(key, record.zip, record.key) if is_separated else key
        return self._by_id.get(unmerged_id)

    def owner_of_entry(self, entry: ParsedRecord) -> str | None:
        """Return the current patient ID of a parsed record, or None if this lookup does not cover that patient."""
        return self._by_id.get(self.id_of_entry(entry))

    def id_of_entry(self, entry: ParsedRecord) -> str:
        """Return the ID that the patient of a parsed record had before any merge."""
        is_separated = entry.key in self._sharers
        return self._find_separated_id(entry.key, entry.zip, entry.record) if is_separated else entry.key

    def _find_separated_id(self, key: str, zip_code: str, fill_key: RecordKey) -> str:
        return self._namesake_id_by_fill.get(fill_key) or key + hash_id_suffix(key, zip_code)

    def covers_several(self, patient_id: str) -> bool:
        """Return whether an ID, such as that of a ZIP code, stands for several separated people instead of one."""
        successors = self._successors_by_earlier_id.get(patient_id, ())
        return len(successors) > 1 and patient_id not in successors

    def follow(self, patient_id: str) -> set[str]:
        """Return the current IDs of the patients who have the records of an ID."""
        successors = self._successors_by_earlier_id.get(patient_id, {patient_id})
        unmerged_ids = {patient_id} if patient_id in successors else successors
        return {self._by_id.get(unmerged_id, unmerged_id) for unmerged_id in unmerged_ids}

    def reviewed_patients(self, review: Review) -> Iterable[str]:
        """Return the patients of a review. If it named only a shared key or ZIP code, these are all the people who share it."""
        reviewed_id = review.patient_key
        sharers = self._sharers.get(review.patient_key)
        if sharers is not None:
            if not review.part:
                return sharers
            reviewed_id += review.part
        possible_ids = (reviewed_id, *self._successors_by_earlier_id.get(reviewed_id, ()))
        return {self._by_id[unmerged_id] for unmerged_id in possible_ids if unmerged_id in self._by_id}


async def load_patient_lookup(tx: Transaction, changed: Iterable[str], unread: Sequence[Row] = ()) -> PatientLookup:
    """Return a lookup for the patients whom a change to these keys affects, including those without records.

    ``unread`` holds new records that are not indexed yet.
    """
    changed_ids = set(changed)
    separations = await patients.load_split_keys(tx, extract_keys(changed_ids))
    separated_ids = await _load_separated_ids(tx, separations)
    people = _SeparatedPeople()
    people.add(await load_separated_people(tx, _list_separated_keys(separations), unread))

    patient_ids = sorted(await patients.with_current_patients(tx, changed_ids | separated_ids | people.ids))
    current_by_unmerged_id = await _follow_merges(tx, patient_ids)

    # The merges may have led to additional keys that were separated.
    separated_keys = _list_separated_keys(await patients.load_split_keys(tx, extract_keys(current_by_unmerged_id)))
    people.add(await load_separated_people(tx, set(separated_keys) - separations.keys(), unread))
    return PatientLookup(
        patients=patient_ids,
        _by_id=current_by_unmerged_id,
        _sharers=_group_patients_by_key(separated_keys, current_by_unmerged_id),
        _namesake_id_by_fill=people.namesake_id_by_fill,
        _successors_by_earlier_id=people.successors_by_earlier_id,
        unclear=people.unclear,
    )


async def _load_separated_ids(tx: Transaction, separations: Mapping[str, bool]) -> set[str]:
    """Return the stored IDs under keys that were ever separated, and an ID for each ZIP code under those that still are."""
    patient_ids: set[str] = set()
    for key in separations:
        patient_ids |= await patients.load_split_patient_ids(tx, key)
    for key, zip_code in await treatments.load_zip_codes(tx, _list_separated_keys(separations)):
        patient_ids.add(key + hash_id_suffix(key, zip_code))
    return patient_ids


async def _follow_merges(tx: Transaction, patient_ids: Iterable[str]) -> dict[str, str]:
    """Map each ID that these patients had before any merge to their current ID."""
    ids_by_patient = await patients.load_keys(tx, patient_ids)
    return {unmerged_id: patient_id for patient_id, ids in ids_by_patient.items() for unmerged_id in ids}


def _group_patients_by_key(keys: Iterable[str], current_by_id: Mapping[str, str]) -> dict[str, frozenset[str]]:
    """Return the current patient IDs under each of these keys."""
    patients_by_key: dict[str, set[str]] = {key: set() for key in keys}
    for unmerged_id, patient_id in current_by_id.items():
        key = unmerged_id[:KEY_DIGITS]
        if key in patients_by_key:
            patients_by_key[key].add(patient_id)
    return {key: frozenset(patient_ids) for key, patient_ids in patients_by_key.items()}


class SeparatedPerson(NamedTuple):
    """One of the people under a key that an administrator separated."""

    unmerged_id: str
    entries: Sequence[ParsedRecord]
    shares_zip_code: bool = False
    is_unclear: bool = False
    divided_id: str = ""
    """The ID that was divided by street to give this one, if any."""

    def divide_by_street(self) -> list[SeparatedPerson]:
        """Return a person for each street address. No division is finer, so none of them has unlinked homes."""
        entries_by_id = defaultdict(list)
        for entry in self.entries:
            entries_by_id[entry.build_street_id(self.unmerged_id)].append(entry)
        resident = self._replace(shares_zip_code=True, divided_id=self.unmerged_id)
        return [resident._replace(unmerged_id=own_id, entries=entries) for own_id, entries in entries_by_id.items()]


@dataclass(slots=True)
class _SeparatedPeople:
    """An index of separated people. ``PatientLookup`` describes the fields."""

    ids: set[str] = field(default_factory=set)
    namesake_id_by_fill: dict[RecordKey, str] = field(default_factory=dict)
    successors_by_earlier_id: dict[str, set[str]] = field(default_factory=dict)
    unclear: set[str] = field(default_factory=set)

    def add(self, people: Iterable[SeparatedPerson]) -> None:
        for person in people:
            self.ids.update(filter(None, (person.unmerged_id, person.divided_id)))
            if person.shares_zip_code:
                self.namesake_id_by_fill |= {entry.record: person.unmerged_id for entry in person.entries}
            if person.is_unclear:
                self.unclear.add(person.unmerged_id)
            for entry in person.entries:
                for earlier_id in (*entry.ids, person.divided_id):
                    self.successors_by_earlier_id.setdefault(earlier_id, set()).add(person.unmerged_id)


async def load_separated_people(
    tx: Transaction, keys: Collection[str], unread: Sequence[Row] = ()
) -> list[SeparatedPerson]:
    """Return the people under separated keys. ``unread`` holds new records that are not indexed yet."""
    if not keys:
        return []
    rows = (*await fills.load_all_by_patient_keys(tx, keys), *unread)
    return await divide_records(tx, [entry for entry in parse_records(rows) if entry.key in keys])


async def divide_records(tx: Transaction, records: Iterable[ParsedRecord]) -> list[SeparatedPerson]:
    """Return a person for each key and ZIP code, or several if their traits differ or an administrator has divided them."""
    entries_by_zip_id: dict[str, list[ParsedRecord]] = defaultdict(list)
    for entry in records:
        entries_by_zip_id[entry.key + hash_id_suffix(entry.key, entry.zip)].append(entry)
    people: list[SeparatedPerson] = []
    for zip_id, entries in entries_by_zip_id.items():
        if await _has_namesakes(tx, zip_id, entries):
            people += map(_build_namesake, group_by_traits(entries))
        else:
            people.append(SeparatedPerson(zip_id, entries))
    is_divided = await patients.load_split_keys(tx, (person.unmerged_id for person in people))
    parts = (person.divide_by_street() if is_divided.get(person.unmerged_id) else [person] for person in people)
    return list(chain.from_iterable(parts))


def _build_namesake(group: Group) -> SeparatedPerson:
    oldest = group.entries[0]
    unmerged_id = oldest.traits.build_patient_id(oldest.key, oldest.zip)
    return SeparatedPerson(unmerged_id, group.entries, shares_zip_code=True, is_unclear=group.is_unclear)


async def _has_namesakes(tx: Transaction, zip_id: str, entries: Sequence[ParsedRecord]) -> bool:
    """Return whether the people in one ZIP code get their own IDs. An ID that was merged or divided stays as it is."""
    are_people = all(entry.traits.animal is None for entry in entries)
    if not are_people or not evidence_of_namesakes(entries):
        return False
    is_divided = await patients.load_split_keys(tx, [zip_id])
    return not is_divided.get(zip_id) and not await patients.merged_keys(tx, zip_id)


def _list_separated_keys(separations: Mapping[str, bool]) -> list[str]:
    """Return the keys that are still separated. The others have been joined again."""
    return [key for key, is_separated in separations.items() if is_separated]

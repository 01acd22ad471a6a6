"""Find the patient that a message names, and the patient of each record, by the decisions of administrators.

Administrators merge the keys of one person (``patient.merged``), and undo that (``patient.split``). They also separate people who
share a key (``patient.told_apart``): by ZIP code, and within one by middle name and identity number. Someone who moved then has
two ids. Merge them.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, field

from handlers.outcomes import Refuse
from handlers.patients.keys import KEY_DIGITS, Person, key_and_part, part_of, patient_key
from handlers.patients.namesakes import Entry, entries_in, evidence_of_namesakes, namesakes
from handlers.program.dates import earliest_days
from messages.patient import IdentifyingFacts, NamedPatient
from store.contract import Row, Transaction
from store.history import fills
from store.patients import patients
from store.reviews import treatments
from store.reviews.reviews import Review
from store.reviews.treatments import PatientRecord, RecordKey


@dataclass(frozen=True, slots=True)
class Named:
    """Hold the patient that a message names: the key, the part (may be empty), and the current patient id."""

    key: str
    part: str
    patient_id: str


async def named(tx: Transaction, patient: NamedPatient) -> Named:
    """Return the patient that a message names. Refuse an id that two people share."""
    key, part = _key_and_part(patient)
    is_apart, patient_id = await patients.resolve(tx, key, part)
    if is_apart and not part:
        raise Refuse(
            "told_apart", "Two people share this id. Give the ZIP code too, or the id of one of them.",
            field="patient",
        )  # fmt: skip
    return Named(key, part, patient_id)


def key_of(patient: NamedPatient) -> str:
    """Return the key of the patient that a message names. Other people may have the same key."""
    return _key_and_part(patient)[0]


def _key_and_part(patient: NamedPatient) -> tuple[str, str]:
    facts = patient.facts
    if facts is None:
        return key_and_part(patient.patient_id or "")
    key = patient_key(person_in(facts))
    return key, part_of(key, facts.zip)


def person_in(facts: IdentifyingFacts) -> Person:
    """Return the patient that the facts of a message describe."""
    born_on = facts.date_of_birth.isoformat()
    return Person(facts.last_name, facts.first_name, born_on, facts.gender, facts.zip, facts.species)


# Records keep their keys when patients are merged or separated. The patient of a record is looked up when the patient is counted.
# So the order of records and decisions does not matter, and every decision can be undone.


@dataclass(frozen=True, slots=True)
class PatientLookup:
    """Find the patient of each record and review, for the patients that are counted now."""

    patients: Collection[str]
    _by_id: Mapping[str, str]
    """The patient that each id stands for. An id is a key, or a key and the part of one person."""
    _sharers: Mapping[str, frozenset[str]]
    """For each key whose people were separated: their patient ids."""
    _within_zip: Mapping[RecordKey, str] = field(default_factory=dict)
    """The id of each record whose ZIP code has several of these people."""
    _stands_for: Mapping[str, Set[str]] = field(default_factory=dict)
    """For each id that such a person can have been given: the present ids."""
    unclear: Set[str] = frozenset()
    """The ids of records that fit several people of one ZIP code."""

    @property
    def keys(self) -> set[str]:
        """Return the keys of the patients."""
        return {one[:KEY_DIGITS] for one in self._by_id}

    @classmethod
    def each_alone(cls, keys: Collection[str]) -> PatientLookup:
        """Return the look-up for keys that were never merged or separated."""
        return cls(keys, {key: key for key in keys}, {})

    def since(self, marked: Mapping[str, str]) -> Mapping[str, str]:
        """Return the first day that was marked for a key of each patient; an empty text if no key was marked."""
        keys = ((patient, key) for one, patient in self._by_id.items() for key in (one, one[:KEY_DIGITS]))
        found = earliest_days((patient, marked[key]) for patient, key in keys if key in marked)
        return {patient: found.get(patient, "") for patient in self.patients}

    def by_key(self, days: Mapping[str, str]) -> Mapping[str, str]:
        """Return the days of patients by key. If patients share a key, it is the first of their days."""
        return earliest_days((one[:KEY_DIGITS], days[whose]) for one, whose in self._by_id.items() if whose in days)

    def owner_of(self, record: PatientRecord) -> str | None:
        """Return the patient of a record, or None if that patient is not counted now."""
        key = record.patient_key
        return self._by_id.get(self._id_of(key, record.zip, record.key) if key in self._sharers else key)

    def owner_of_entry(self, one: Entry) -> str | None:
        """Return the patient of a record like ``owner_of``."""
        return self._by_id.get(self.id_of_entry(one))

    def id_of_entry(self, one: Entry) -> str:
        """Return the id that the patient of a record had before any merge."""
        return self._id_of(one.key, one.zip, one.record) if one.key in self._sharers else one.key

    def _id_of(self, key: str, zip_code: str, record: RecordKey) -> str:
        return self._within_zip.get(record) or key + part_of(key, zip_code)

    def reviewed_patients(self, review: Review) -> Iterable[str]:
        """Return the patients of a review. If it named only a shared key or a shared ZIP code, these are all people with it."""
        sharers = self._sharers.get(review.patient_key)
        if sharers is not None and not review.part:
            return sharers
        one = review.patient_key + (review.part if sharers is not None else "")
        return {self._by_id[each] for each in (one, *self._stands_for.get(one, ())) if each in self._by_id}


async def concerned_by(tx: Transaction, changed: Iterable[str], unread: Sequence[Row] = ()) -> PatientLookup:
    """Return the patients that a change of these keys concerns, also those without records.

    ``unread`` has records that the projection has not read yet.
    """
    ids, people = set(changed), _People()
    told_apart = await patients.told_apart(tx, {one[:KEY_DIGITS] for one in ids})
    for key in told_apart:
        ids |= await patients.persons_with_data(tx, key)
    ids |= {key + part_of(key, zip_code) for key, zip_code in await treatments.zips_of(tx, _apart(told_apart))}
    ids |= await people.add(tx, _apart(told_apart), unread)
    counted = sorted(await patients.with_current_patients(tx, ids))
    by_id = {one: patient for patient, of in (await patients.keys_of(tx, counted)).items() for one in of}
    apart = _apart(await patients.told_apart(tx, {one[:KEY_DIGITS] for one in by_id}))
    await people.add(tx, set(apart) - told_apart.keys(), unread)
    sharers: dict[str, set[str]] = {key: set() for key in apart}
    for one, patient in by_id.items():
        if one[:KEY_DIGITS] in sharers:
            sharers[one[:KEY_DIGITS]].add(patient)
    shared = {key: frozenset(found) for key, found in sharers.items()}
    return PatientLookup(counted, by_id, shared, people.within_zip, people.stands_for, people.unclear)


@dataclass(slots=True)
class _People:
    """The people of keys that were told apart. The fields are those of ``PatientLookup``."""

    within_zip: dict[RecordKey, str] = field(default_factory=dict)
    stands_for: dict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    unclear: set[str] = field(default_factory=set)

    async def add(self, tx: Transaction, keys: Collection[str], unread: Sequence[Row]) -> set[str]:
        """Read the records of these keys, and return the ids of their people."""
        by_zip: dict[str, list[Entry]] = defaultdict(list)
        for one in entries_in((*await fills.all_of_keys(tx, keys), *unread)) if keys else ():
            if one.key in keys:
                by_zip[one.key + part_of(one.key, one.zip)].append(one)
        ids = set()
        for zip_id, entries in by_zip.items():
            if await _has_namesakes(tx, zip_id, entries):
                self._separate(entries)
            for one in entries:
                ids.add(present := self.within_zip.get(one.record, zip_id))
                for given in one.ids:
                    self.stands_for[given].add(present)
        return ids

    def _separate(self, entries: Sequence[Entry]) -> None:
        for group in namesakes(entries):
            first = group.entries[0]
            patient_id = first.traits.id_under(first.key, first.zip)
            self.within_zip |= {one.record: patient_id for one in group.entries}
            if group.is_unclear:
                self.unclear.add(patient_id)


async def _has_namesakes(tx: Transaction, zip_id: str, entries: Sequence[Entry]) -> bool:
    """Tell whether the people of one ZIP code get ids of their own. An id that an administrator has merged stays whole."""
    are_people = all(one.traits.animal is None for one in entries)
    return are_people and bool(evidence_of_namesakes(entries)) and not await patients.merged_or_told_apart(tx, [zip_id])


def _apart(told_apart: Mapping[str, bool]) -> list[str]:
    return [key for key, is_apart in told_apart.items() if is_apart]

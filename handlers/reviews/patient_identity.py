"""Finding the patient that a message names."""

from __future__ import annotations

import hashlib
import hmac
import unicodedata
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Final, Literal, NamedTuple

from jellyfish import nysiis

from handlers.outcomes import Refuse
from handlers.reviews.treatments import earliest_days
from messages.patient import NamedPatient
from store.contract import Transaction
from store.reviews import patients, treatments
from store.reviews.reviews import Review
from store.reviews.treatments import PatientRecord

# The key of a patient is made of both names, the birth date, and the sex or ZIP code. All records of a person have the same key.
#
# The system never guesses. Administrators merge the keys of one person (``patient.merged``). They separate keys that were merged
# by mistake (``patient.split``).
#
# Two people with the same name, birth date and sex share a key. An administrator separates them (``patient.told_apart``).
# Each id is then the key and a part made from the ZIP code (``part_of``). Someone who moved has two ids. Merge them.
#
# Case, accents, punctuation, spaces, suffixes such as Jr. and initials do not change the key. Neither does the order of first and
# last name. Another spelling, a written middle name or another birth date does. A missing name or sex is left empty in the key.


KEY_DIGITS: Final = 32
_SUFFIXES: Final = frozenset(
    {"jr", "sr", "ii", "iii", "iv", "2nd", "3rd", "4th", "junior", "senior", "esq", "md", "phd"}
)
_PARTICLES: Final = frozenset({"o", "d"})  # O'Brien, D'Angelo: a leading one belongs to the name behind it
_LETTERS: Final = str.maketrans({"ø": "o", "đ": "d", "ł": "l", "æ": "ae", "œ": "oe", "ð": "d", "þ": "th", "ı": "i"})
_APOSTROPHES: Final = str.maketrans("", "", "'’‘ʼ`´")
_SOUND_LETTERS: Final = 6
_ANIMAL: Final = "02"  # ASAP PAT20: 01 human, 02 veterinary patient


class Person(NamedTuple):
    """Describe a patient as a record or a message does. ``born_on`` is YYYY-MM-DD."""

    last_name: str
    first_name: str
    born_on: str
    gender: str
    zip: str
    species: str = ""


def is_animal(species: str) -> bool:
    """Return whether the patient is an animal. Animals cause no review duty (rule 56)."""
    return species == _ANIMAL


@lru_cache(maxsize=256)  # the fills of a history have the same person
def patient_key(person: Person) -> str:
    """Return the key of a patient: 32 hexadecimal digits. Nobody can find the person from the key alone.

    It is made of both names in alphabetical order, the birth date, and the sex. If the sex is unknown, the ZIP code replaces it.
    An animal has another key than its owner.
    """
    names = sorted(("".join(name_words(person.last_name)), "".join(name_words(person.first_name))))
    known_by = person.gender if person.gender in ("F", "M") else person.zip[:5]
    species: Literal["animal", "human"] = "animal" if is_animal(person.species) else "human"
    return keyed_hash(species, *names, person.born_on, known_by)[:KEY_DIGITS]


def part_of(key: str, zip_code: str) -> str:
    """Return eight digits that separate people with the same key. They are made from the ZIP code."""
    return keyed_hash(key, "".join(zip_code.split()).upper()[:5])[:8]


class _Site:
    """Hold the secret of this site's store."""

    hasher: hmac.HMAC | hashlib._Hash = hashlib.sha256()
    """A hash that has read only the secret. Older stores have no secret, so their keys stay the same."""


def use_secret(secret: str) -> None:
    """Make all keys with the secret of the store (rule 113). Each process calls this when it opens the store.

    Without a secret, anybody who knows a name could try all birth dates and recognise the key.
    """
    _Site.hasher = hmac.new(bytes.fromhex(secret), digestmod="sha256") if secret else hashlib.sha256()
    patient_key.cache_clear()


def keyed_hash(*facts: str) -> str:
    """Return a keyed hash of some facts about a person. Nobody can find the facts from the hash alone."""
    hasher = _Site.hasher.copy()
    hasher.update("\x1f".join(facts).encode())
    return hasher.hexdigest()


def key_and_part(patient_id: str) -> tuple[str, str]:
    """Return the key at the beginning of an id, and the part that names one person. The part is empty if nobody was separated."""
    return patient_id[:KEY_DIGITS], patient_id[KEY_DIGITS:]


def name_words(text: str) -> tuple[str, ...]:
    """Return the words of a name without case, accents, suffixes and initials. A placeholder stays what it is."""
    if text.isascii() and text.isalnum():  # one plain word, as most names are
        return (text.lower(),)
    return _main_words(text)


@lru_cache(maxsize=16_384)  # the same names again and again
def _main_words(text: str) -> tuple[str, ...]:
    words = _words(text)
    kept = [word for word in words if word not in _SUFFIXES] or words
    long = [word for place, word in enumerate(kept) if len(word) > 1 or (place == 0 and word in _PARTICLES)]
    if len(long) > 1 and long[0] in _PARTICLES:
        long[:2] = ["".join(long[:2])]
    return tuple(long or kept) or (" ".join(text.split()).casefold(),)


def sounds_of(last_name: str, first_name: str) -> str:
    """Return how both names sound, in alphabetical order. Only the first word of each counts."""
    return " ".join(sorted((sound_of(last_name), sound_of(first_name))))


@lru_cache(maxsize=2048)
def sound_of(name: str) -> str:
    """Return how the first word of a name sounds. It may be empty, for example for Chinese characters."""
    return nysiis(name_words(name)[0])[:_SOUND_LETTERS]


def _words(text: str) -> list[str]:
    plain = unicodedata.normalize("NFKD", text.casefold().translate(_APOSTROPHES)).translate(_LETTERS)
    bare = "".join(letter for letter in plain if not unicodedata.combining(letter))
    return "".join(letter if letter.isalnum() else " " for letter in bare).split()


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
    key = patient_key(
        Person(
            facts.last_name, facts.first_name, facts.date_of_birth.isoformat(), facts.gender, facts.zip, facts.species
        )
    )
    return key, part_of(key, facts.zip)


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
        return self._by_id.get(key + part_of(key, record.zip) if key in self._sharers else key)

    def reviewed_patients(self, review: Review) -> Iterable[str]:
        """Return the patients of a review. If it named only a shared key, these are all people with this key."""
        sharers = self._sharers.get(review.patient_key)
        if sharers is not None and not review.part:
            return sharers
        patient = self._by_id.get(review.patient_key + (review.part if sharers is not None else ""))
        return () if patient is None else (patient,)


async def concerned_by(tx: Transaction, changed: Iterable[str]) -> PatientLookup:
    """Return the patients that a change of these keys concerns, also those without records."""
    ids = set(changed)
    told_apart = await patients.told_apart(tx, ids)
    for key in told_apart:
        ids |= await patients.persons_with_data(tx, key)
    ids |= {key + part_of(key, zip_code) for key, zip_code in await treatments.zips_of(tx, _apart(told_apart))}
    counted = sorted(await patients.with_current_patients(tx, ids))
    by_id = {one: patient for patient, of in (await patients.keys_of(tx, counted)).items() for one in of}
    apart = _apart(await patients.told_apart(tx, {one[:KEY_DIGITS] for one in by_id}))
    sharers: dict[str, set[str]] = {key: set() for key in apart}
    for one, patient in by_id.items():
        if one[:KEY_DIGITS] in sharers:
            sharers[one[:KEY_DIGITS]].add(patient)
    return PatientLookup(counted, by_id, {key: frozenset(found) for key, found in sharers.items()})


def _apart(told_apart: Mapping[str, bool]) -> list[str]:
    return [key for key, is_apart in told_apart.items() if is_apart]

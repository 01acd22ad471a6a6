"""Make patient keys, using the database's secret (rule 113).

A patient key is a hash of both names, the birth date, and the sex or ZIP code. Case, accents, punctuation, spaces, suffixes
such as Jr. and initials do not change it. Neither does the order of first and last name. Another spelling, a second first name or
another birth date does. A missing name is left empty, and the ZIP code takes the place of an unknown sex.

Middle names, identity numbers and the names of animals are not part of the key, because many records lack them. So several
patients may share a key. The ID of each is then the key followed by a suffix of eight digits, which is called its part.
"""

import hashlib
import hmac
from collections.abc import Iterable
from functools import lru_cache
from typing import Final, Literal, NamedTuple

from handlers.patients.names import main_words, name_words, surname
from messages.asap.fields import ANIMAL
from messages.errors import Misconfigured
from store.patients.patients import KEY_DIGITS

_SUFFIX_DIGITS: Final = 8
_ZIP_DIGITS: Final = 5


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
    return species == ANIMAL


@lru_cache(maxsize=256)  # the fills of a history have the same person
def patient_key(person: Person) -> str:
    """Return the key of a patient: 32 hexadecimal digits. It hides the person as well as ``keyed_hash`` does.

    It is made of both names in alphabetical order, the birth date, and the sex. If the sex is unknown, the ZIP code replaces it.
    An animal has another key than its owner.
    """
    return _hash_person(person, name_words(surname(person.last_name)), name_words(person.first_name))


def former_key(person: Person) -> str:
    """Return the key that release 0.1.0 made. It repaired no names, and took the L of L HEUREUX for an initial."""
    return _hash_person(person, main_words(person.last_name), main_words(person.first_name))


def _hash_person(person: Person, last: Iterable[str], first: Iterable[str]) -> str:
    names = sorted(("".join(last), "".join(first)))
    sex_or_zip = person.gender if person.gender in ("F", "M") else person.zip[:_ZIP_DIGITS]
    species: Literal["animal", "human"] = "animal" if person.species == ANIMAL else "human"
    return keyed_hash(species, *names, person.born_on, sex_or_zip)[:KEY_DIGITS]


def hash_id_suffix(key: str, zip_code: str, *facts: str) -> str:
    """Return eight digits that separate patients with the same key. They are made from the ZIP code and further facts."""
    return keyed_hash(key, short_zip(zip_code), *facts)[:_SUFFIX_DIGITS]


def short_zip(zip_code: str) -> str:
    """Return the five characters of a ZIP code that count."""
    return "".join(zip_code.split()).upper()[:_ZIP_DIGITS]


def split_patient_id(patient_id: str) -> tuple[str, str]:
    """Return the key at the beginning of an id, and the part that names one person. The part is empty if nobody was separated."""
    return patient_id[:KEY_DIGITS], patient_id[KEY_DIGITS:]


def extract_keys(patient_ids: Iterable[str]) -> set[str]:
    """Return the keys with which these IDs begin."""
    return {patient_id[:KEY_DIGITS] for patient_id in patient_ids}


class _Site:
    """Hold the secret of this site's store."""

    hasher: hmac.HMAC | hashlib._Hash | None = None
    """A hash that has read only the secret. Older stores have an empty secret, so their keys stay the same."""


def use_secret(secret: str) -> None:
    """Make all keys with the secret of the store (rule 113). Each process calls this when it opens the store.

    Without a secret, anybody who knows a name could try all birth dates and recognize the key.
    """
    _Site.hasher = hmac.new(bytes.fromhex(secret), digestmod="sha256") if secret else hashlib.sha256()
    patient_key.cache_clear()


def keyed_hash(*facts: str) -> str:
    """Return a keyed hash of some facts about a person. Nobody can find the facts from the hash alone.

    That does not hold for an older store whose secret is empty, where anybody can test a guess.

    Raises:
        Misconfigured: the secret is not set. A key without it would name another patient than the store's.
    """
    if _Site.hasher is None:
        raise Misconfigured("The secret for patient ids is not loaded. Call `use_patient_secret(store)` first.")
    hasher = _Site.hasher.copy()
    hasher.update("\x1f".join(facts).encode())
    return hasher.hexdigest()

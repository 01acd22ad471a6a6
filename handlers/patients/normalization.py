"""Bring a patient's name, birth date, gender and ZIP code into the written form that a search compares."""

from __future__ import annotations

from handlers.patients.keys import Person, is_animal, patient_key, short_zip
from handlers.patients.names import repaired
from store.contract import Row
from store.patients.identities import Identity


def identity_in(row: Row, key: str = "") -> Identity:
    """Return the written form of the patient in a stored record. The row begins as those of ``stream.changed``.

    Pass the patient key if it is known. That saves time.
    """
    return identity_of(Person(*row[6:12]), key)


def identity_of(person: Person, key: str = "") -> Identity:
    """Return the written form of a patient."""
    return Identity(
        person.born_on,
        int(is_animal(person.species)),
        " ".join(repaired(person.last_name).upper().split()),
        " ".join(repaired(person.first_name).upper().split()),
        person.gender,
        short_zip(person.zip),
        key or patient_key(person),
    )

"""Normalize a patient's name, birth date, gender and ZIP code into an ``Identity``, which is an entry in the search index."""

from handlers.patients.keys import Person, is_animal, patient_key, short_zip
from handlers.patients.names import repair_encoding
from store.contract import Row
from store.fill_rows import PATIENT_COLUMNS
from store.patients.identities import Identity


def read_identity(row: Row, key: str = "") -> Identity:
    """Return the index entry for the patient of a stored fill. Passing the patient key, if known, saves computing it."""
    return build_identity(Person(*row[PATIENT_COLUMNS]), key)


def build_identity(person: Person, key: str = "") -> Identity:
    """Return the index entry for a patient. Names are in capital letters, with encoding errors repaired."""
    last_name = " ".join(repair_encoding(person.last_name).upper().split())
    first_name = " ".join(repair_encoding(person.first_name).upper().split())
    animal_flag = int(is_animal(person.species))
    zip_code = short_zip(person.zip)
    key = key or patient_key(person)
    return Identity(person.born_on, animal_flag, last_name, first_name, person.gender, zip_code, key)

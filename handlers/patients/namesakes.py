"""Read from stored records the details that tell namesakes apart: different people with the same patient key (rule 82).

These traits are the middle name, the suffix, identity numbers and an animal's name. They are only in the text of a record as it
was submitted, where fields have ASAP codes such as PAT09. That text is parsed on demand, so storing a record costs nothing extra.

For example, the record of John Paul Smith Jr. gives ``Traits(middle=("paul",), generation=2)``. ``namesake_groups.py`` decides
from the traits which records belong to one person.
"""

import re
from collections.abc import Iterable, Iterator
from functools import lru_cache
from typing import Final, NamedTuple

from handlers.patients.keys import Person, hash_id_suffix, is_animal, patient_key, short_zip
from handlers.patients.model import NameVariant
from handlers.patients.name_variants import normalize_phone, normalize_street
from handlers.patients.names import all_words, compared_words, parse_generation, repair_encoding, surname
from handlers.patients.originals import Original, patient_text, read_original
from messages.asap.fields import PLACEHOLDERS, resolve_species
from messages.values.animal_names import is_animal_name
from store.contract import Row
from store.fill_rows import KEY_COLUMNS, PATIENT_COLUMNS
from store.reviews.treatments import RecordKey

_MIDDLE_NAME: Final = "PAT09"
_NAME_SUFFIX: Final = "PAT11"
_ADDRESS: Final = "PAT12"
_PHONE: Final = "PAT17"
_ANIMAL_NAME: Final = "PAT23"

_PLACEHOLDER_NAMES: Final = frozenset(
    {*("".join(all_words(placeholder)) for placeholder in PLACEHOLDERS), "nmn", "nmi", "null", "nomiddlename", "xx"}
)
PHARMACY_NUMBER_TYPE: Final = "03"
"""The type (PAT02) of an identity number that the pharmacy's own system assigned."""
_INCOMPARABLE_NUMBER_TYPES: Final = frozenset({"00", "09", "99"})
"""Identity numbers without a type, those of a vendor, and those of the type "other" cannot be compared."""
_PLACEHOLDER_NUMBER: Final = re.compile(r"\D*|(.)\1*|1234567890?")
_ADULT_YEARS: Final = 18
_UNNAMED_NEWBORN: Final = re.compile(r"\b(baby|twin|triplet|infant|newborn|bb|bg)\b|(boy|girl)\b")
"""Hospitals call a newborn "Babyboy", "BG Jane" or "Janesgirl", and add a letter or a digit for each twin."""


class Number(NamedTuple):
    """An identity number, such as a driver's license. The issuer is empty if the record does not name it."""

    kind: str
    """The two-digit ASAP code of the number's type."""
    issuer: str
    text: str


class Traits(NamedTuple):
    """The details that can separate patients with the same key."""

    middle: tuple[str, ...] = ()
    """The words of the middle name."""
    numbers: tuple[Number, ...] = ()
    animal: str | None = None
    """The animal's name. It is None for a person, and empty for an animal without a name."""
    generation: int = 0
    """The name's suffix: 1 for Sr., 2 for Jr., 3 for III, and 0 for none."""

    def build_patient_id(self, key: str, zip_code: str = "") -> str:
        """Return the ID of the patient with these traits: the key, followed by a short hash of the ZIP code and traits."""
        number_fields = [text for number in self.numbers for text in number]
        animal = "-" if self.animal is None else self.animal
        return key + hash_id_suffix(key, zip_code, " ".join(self.middle), str(self.generation), *number_fields, animal)


class ParsedRecord(NamedTuple):
    """A stored record, with what it says about its patient."""

    row: Row
    key: str
    """The patient key."""
    zip: str
    traits: Traits
    original: Original
    """Returns a submitted field by its ASAP code. Records with equal patient fields share it, so read only those from it."""

    @property
    def record(self) -> RecordKey:
        """Return the values that identify the fill, in the order of ``FillKey``."""
        return tuple(self.row[KEY_COLUMNS])

    @property
    def ids(self) -> tuple[str, ...]:
        """Return every ID that this record's patient may have been given: by ZIP code, traits, both, home or street."""
        key = self.key
        separated_ids = key + hash_id_suffix(key, self.zip), self.traits.build_patient_id(key, self.zip)
        street_ids = map(self.build_street_id, separated_ids)
        return *separated_ids, self.traits.build_patient_id(key), self.id_by_home, *street_ids

    def build_street_id(self, divided_id: str) -> str:
        """Return the ID of this record's patient after an administrator has divided ``divided_id`` by street."""
        return self.key + hash_id_suffix(self.key, self.zip, divided_id, normalize_street(self.original(_ADDRESS)))

    @property
    def id_by_home(self) -> str:
        """Return an ID that includes the street and phone, for a patient who has a namesake with the same traits."""
        street = normalize_street(self.original(_ADDRESS))
        phone = normalize_phone(self.original(_PHONE))
        return self.key + hash_id_suffix(self.key, self.zip, self.traits.build_patient_id(self.key), street, phone)

    @property
    def form(self) -> NameVariant:
        """Return this record's name variant, which holds everything that the matching model compares."""
        born_on = self.row["patient_born_on"]
        adult_on = f"{int(born_on[:4]) + _ADULT_YEARS}{born_on[4:]}"  # Dates are YYYY-MM-DD.
        is_child = self.row["filled_on"] < adult_on
        return _build_variant(self.row[PATIENT_COLUMNS], self.key, self.traits, self.original, is_child=is_child)


@lru_cache(maxsize=64)  # One request compares its patient several times.
def _build_variant(
    patient: tuple[str, ...], key: str, traits: Traits, original: Original, *, is_child: bool
) -> NameVariant:
    last_name, first_name, born_on, sex, zip_code, _species = patient
    return NameVariant(
        middle=traits.middle,
        numbers=traits.numbers,
        generation=traits.generation,
        last=compared_words(surname(last_name)),
        first=compared_words(first_name),
        born_on=born_on,
        sex=sex,
        zip=short_zip(zip_code),
        street=normalize_street(original(_ADDRESS)),
        phone=normalize_phone(original(_PHONE)),
        is_child=is_child,
        key=key,
    )


def parse_record(row: Row) -> ParsedRecord:
    """Parse what a record says about its patient. The row has a fill's columns, and its submitted text in "original"."""
    original = read_original(row["original"])
    person = Person(*row[PATIENT_COLUMNS])
    traits = _read_traits(row["dispenser"], person, original)
    return ParsedRecord(row, patient_key(person), short_zip(person.zip), traits, original)


def _read_traits(dispenser: str, person: Person, original: Original) -> Traits:
    animal_name = read_animal_name(person.species, original)
    if animal_name is not None:
        return Traits(animal=" ".join(middle_words(animal_name)))
    # PAT01 to PAT03 are the issuer, type and value of an identity number. PAT04 to PAT06 are those of a second one.
    numbers = _parse_number(dispenser, original("PAT01"), original("PAT02"), original("PAT03"))
    if second_value := original("PAT06"):
        second_numbers = _parse_number(dispenser, original("PAT04"), original("PAT05"), second_value)
        numbers = tuple(sorted({*numbers, *second_numbers}))
    generation = parse_generation(f"{person.last_name} {original(_NAME_SUFFIX)}")
    middle = middle_words(original(_MIDDLE_NAME)) or read_twin_label(person.last_name, person.first_name)
    return Traits(middle, numbers, animal=None, generation=generation)


def read_twin_label(last_name: str, first_name: str) -> tuple[str, ...]:
    """Return the "A" of "Babyboy A". The patient key ignores it like an initial, so it must serve as the middle name."""
    if not _UNNAMED_NEWBORN.search(first_name.lower()):
        return ()
    return tuple(word for name in (first_name, last_name) for word in all_words(name)[1:] if len(word) == 1)


def parse_records(rows: Iterable[Row]) -> list[ParsedRecord]:
    """Return each record once, oldest first. If two rows have the same fill key, the later row wins."""
    parsed_by_patient: dict[tuple[object, ...], ParsedRecord] = {}
    entries = {}
    for row in rows:
        patient_fields = _extract_patient_fields(row)
        parsed = parsed_by_patient.get(patient_fields)
        if parsed is None:
            parsed = parsed_by_patient[patient_fields] = parse_record(row)
        _, key, zip_code, traits, original = parsed
        entries[row["filled_on"], row[KEY_COLUMNS]] = ParsedRecord(row, key, zip_code, traits, original)
    return [entries[date_and_key] for date_and_key in sorted(entries)]


def parse_distinct_records(rows: Iterable[Row]) -> list[ParsedRecord]:
    """Parse one row for each distinct description of a patient, and skip the others."""
    distinct_rows = {_extract_patient_fields(row): row for row in rows}
    return [parse_record(row) for row in distinct_rows.values()]


def _extract_patient_fields(row: Row) -> tuple[object, ...]:
    """Return a value that is equal only for rows of one pharmacy that describe their patient identically."""
    return row["dispenser"], row[PATIENT_COLUMNS], patient_text(row["original"])


def select_distinct_records(entries: Iterable[ParsedRecord]) -> Iterable[ParsedRecord]:
    """Return one of these records for each distinct description of a patient. Equal descriptions share their ``original``."""
    return {entry.original: entry for entry in entries}.values()


def collect_name_variants(entries: Iterable[ParsedRecord]) -> set[NameVariant]:
    """Return the distinct name variants of these records."""
    return {entry.form for entry in select_distinct_records(entries)}


def read_animal_name(species: str, original: Original) -> str | None:
    """Return the name of the animal in a record, which may be empty, or None if the patient is a person."""
    return animal_named(species, original(_ANIMAL_NAME), read_person_names(original))


def animal_named(species: str, name: str, own_names: Iterable[str] = ()) -> str | None:
    """Return the animal's name from the text of PAT23, or None for a person. ``own_names`` are the record's other names."""
    return repair_encoding(name) if is_animal(resolve_species(species, name, own_names)) else None


def read_stray_animal_name(row: Row, original: Original) -> str:
    """Return the animal's name in a person's record, if any. Much pharmacy software sends species 01 (human) by default."""
    name = original(_ANIMAL_NAME)
    if not name or not is_animal_name(name, read_person_names(original)):
        return ""
    is_person = read_animal_name(row["species"], original) is None
    return repair_encoding(name) if is_person else ""


def read_person_names(original: Original) -> Iterator[str]:
    """Return the person's last, first and middle name, prefix and suffix. Each is read only when it is needed."""
    return map(original, ("PAT07", "PAT08", "PAT09", "PAT10", "PAT11"))


@lru_cache(maxsize=1024)
def middle_words(text: str) -> tuple[str, ...]:
    """Return the words and initials of a middle name. A placeholder such as NMN (no middle name) has none."""
    words = all_words(text)
    return () if "".join(words) in _PLACEHOLDER_NAMES else words


@lru_cache(maxsize=1024)
def _parse_number(dispenser: str, issuer: str, kind: str, text: str) -> tuple[Number, ...]:
    """Return a tuple with the normalized identity number, or an empty tuple if the number cannot be compared."""
    kind = kind.zfill(2)
    text = "".join(filter(str.isalnum, text)).upper().lstrip("0")
    if kind in _INCOMPARABLE_NUMBER_TYPES or _PLACEHOLDER_NUMBER.fullmatch(text):
        return ()
    issuer = dispenser if kind == PHARMACY_NUMBER_TYPE else issuer.upper()
    return (Number(kind, issuer, text),)

"""Separate the patients who share a key: namesakes, and the animals of one owner (rule 82).

Only the text of a record as it was sent has the facts for this. They are read when somebody needs them, so storing costs nothing.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cache, lru_cache
from itertools import combinations
from typing import Final, NamedTuple

from handlers.patients.keys import Person, is_animal, part_of, patient_key, short_zip
from handlers.patients.model import Counts, Form, Verdict, compare
from handlers.patients.name_variants import phone_in, street_in
from handlers.patients.names import all_words, generation_of, name_words, repaired, surname
from handlers.patients.originals import Original, patient_text, read_original
from messages.asap.fields import PLACEHOLDERS, species_of
from messages.values.animal_names import is_animal_name
from store.contract import Row
from store.reviews.treatments import RecordKey

_NO_NAMES: Final = frozenset(
    {*("".join(all_words(one)) for one in PLACEHOLDERS), "nmn", "nmi", "null", "nomiddlename", "xx"}
)
_OF_A_PHARMACY: Final = "03"
_OF_ANY_KIND: Final = frozenset({"00", "09", "99"})
"""PAT02: 03 is a number of the pharmacy's own system. Those of no type, of a vendor and "other" cannot be compared."""
_NO_NUMBER: Final = re.compile(r"\D*|(.)\1*|1234567890?")
_ADULT_YEARS: Final = 18
_EVIDENCE: Final = {
    "middle name": "different middle names",
    "suffix": "different suffixes",
    "identity number": "different identity numbers",
}
"""The facts by which an administrator tells persons apart. Declined proposals have stored these words, so they cannot change."""


class Number(NamedTuple):
    """An identity number. The issuer is empty if the record does not name it."""

    kind: str
    issuer: str
    text: str


class Traits(NamedTuple):
    """What separates patients with one key. ``animal`` is None for a person, and empty for an animal without a name."""

    middle: tuple[str, ...] = ()
    numbers: tuple[Number, ...] = ()
    animal: str | None = None
    generation: int = 0

    def id_under(self, key: str, zip_code: str = "") -> str:
        """Return the id of the patient with these traits."""
        numbers = [str(self.generation), *(text for number in self.numbers for text in number)]
        return key + part_of(
            key, zip_code, " ".join(self.middle), *numbers, "-" if self.animal is None else self.animal
        )


class Entry(NamedTuple):
    """A stored record, with what it says about its patient. Only the patient's fields of ``original`` are this record's."""

    row: Row
    key: str
    zip: str
    traits: Traits
    original: Original

    @property
    def record(self) -> RecordKey:
        """Return the columns that identify the record."""
        return tuple(self.row[:6])

    @property
    def ids(self) -> tuple[str, ...]:
        """Return all ids that the patient of this record can have been given: by ZIP code, by traits, by both, and by home."""
        key, traits = self.key, self.traits
        return key + part_of(key, self.zip), traits.id_under(key), traits.id_under(key, self.zip), self.id_by_home

    @property
    def id_by_home(self) -> str:
        """Return the id of a patient who has a namesake with the same traits."""
        home = street_in(self.original("PAT12")), phone_in(self.original("PAT17"))
        return self.key + part_of(self.key, self.zip, self.traits.id_under(self.key), *home)

    @property
    def form(self) -> Form:
        """Return the patient of this record as the model compares it."""
        born_on = self.row["patient_born_on"]
        is_child = self.row["filled_on"] < f"{int(born_on[:4]) + _ADULT_YEARS}{born_on[4:]}"
        return _form(self.row[6:11], self.key, self.traits, self.original, is_child=is_child)


@lru_cache(maxsize=64)  # One request compares its patient several times.
def _form(columns: tuple[str, ...], key: str, traits: Traits, original: Original, *, is_child: bool) -> Form:
    last_name, first_name, born_on, sex, zip_code = columns
    return Form(
        middle=traits.middle,
        numbers=traits.numbers,
        generation=traits.generation,
        last=name_words(surname(last_name)),
        first=name_words(first_name),
        born_on=born_on,
        sex=sex,
        zip=short_zip(zip_code),
        street=street_in(original("PAT12")),
        phone=phone_in(original("PAT17")),
        is_child=is_child,
        key=key,
    )


@dataclass(frozen=True, slots=True)
class Group:
    """The records of one patient, oldest first. If ``is_unclear``, they fit several namesakes."""

    entries: Sequence[Entry]
    is_unclear: bool = False


def entry_in(row: Row) -> Entry:
    """Return what a record says about its patient. The row has the columns of ``fills.of_keys``."""
    original, person = read_original(row["original"]), Person(*row[6:12])
    animal = animal_in(person.species, original)
    if animal is not None:
        traits = Traits(animal=" ".join(middle_words(animal)))
    else:
        numbers = _numbers(row["dispenser"], original("PAT01"), original("PAT02"), original("PAT03"))
        if second := original("PAT06"):
            numbers = tuple(
                sorted({*numbers, *_numbers(row["dispenser"], original("PAT04"), original("PAT05"), second)})
            )
        traits = Traits(
            middle_words(original("PAT09")), numbers, None, generation_of(f"{person.last_name} {original('PAT11')}")
        )
    return Entry(row, patient_key(person), short_zip(person.zip), traits, original)


def entries_in(rows: Iterable[Row]) -> list[Entry]:
    """Return each record once, oldest first. Of two rows of one record, the later one counts."""
    read: dict[tuple[object, ...], Entry] = {}
    found = {}
    for row in rows:
        written = _written(row)
        first = read.get(written) or read.setdefault(written, entry_in(row))
        found[row["filled_on"], row[:6]] = Entry(row, *first[1:])
    return [found[record] for record in sorted(found)]


def differing_in(rows: Iterable[Row]) -> list[Entry]:
    """Return one of each set of rows that say the same about their patient. The others are not parsed."""
    return [entry_in(row) for row in {_written(row): row for row in rows}.values()]


def _written(row: Row) -> tuple[object, ...]:
    return row["dispenser"], row[6:12], patient_text(row["original"])


def differing(entries: Iterable[Entry]) -> Iterable[Entry]:
    """Return one of each set of records that say the same about their patient."""
    return {one.original: one for one in entries}.values()


def forms_in(entries: Iterable[Entry]) -> set[Form]:
    """Return the different forms in which these records have their patient."""
    return {entry.form for entry in differing(entries)}


def animal_in(species: str, original: Original) -> str | None:
    """Return the name of the animal in a record, which may be empty; None if the patient is a person."""
    return animal_named(species, original("PAT23"), own_names_in(original))


def animal_named(species: str, name: str, own_names: Iterable[str] = ()) -> str | None:
    """Return the same as ``animal_in``, from the text of PAT23."""
    return repaired(name) if is_animal(species_of(species, name, own_names)) else None


def stray_animal_in(row: Row, original: Original) -> str:
    """Return the name of an animal in the record of a person, if it has one. Many programs send the species 01 by default."""
    name = original("PAT23")
    is_stray = name and is_animal_name(name, own_names_in(original)) and animal_in(row["species"], original) is None
    return repaired(name) if is_stray else ""


def own_names_in(original: Original) -> Iterator[str]:
    """Return the names of a record's person. They are read only if somebody needs them."""
    return map(original, ("PAT07", "PAT08", "PAT09", "PAT10", "PAT11"))


@lru_cache(maxsize=1024)
def middle_words(text: str) -> tuple[str, ...]:
    """Return the words and initials of a middle name. A placeholder such as NMN has none."""
    words = all_words(text)
    return () if "".join(words) in _NO_NAMES else words


@lru_cache(maxsize=1024)
def _numbers(dispenser: str, issuer: str, kind: str, text: str) -> tuple[Number, ...]:
    kind, text = kind.zfill(2), "".join(filter(str.isalnum, text)).upper().lstrip("0")
    if kind in _OF_ANY_KIND or _NO_NUMBER.fullmatch(text):
        return ()
    return (Number(kind, dispenser if kind == _OF_A_PHARMACY else issuer.upper(), text),)


def evidence_of_namesakes(entries: Collection[Entry]) -> set[str]:
    """Return what these records could be told apart by. The texts name nobody, and change if another person appears."""
    written = {_form_of_traits(one.traits) for one in entries if one.traits.animal is None}
    differences = {fact for pair in combinations(written, 2) for fact in compare(*pair, Counts()).differs}
    found = [text for fact, text in _EVIDENCE.items() if fact in differences]
    persons = len(_persons(written, _has_other_traits)[0]) if found else 1
    return {f"{fact}: {persons} persons" for fact in found}


def namesakes(entries: Sequence[Entry]) -> list[Group]:
    """Return the records of each person whom an administrator has told apart. That decision makes even a slip count."""
    forms = [_form_of_traits(entry.traits) for entry in entries]
    return _groups(entries, forms, *_persons(set(forms), _has_other_traits))


def persons_in(entries: Sequence[Entry], counts: Counts, *, by_home: bool) -> list[Group]:
    """Return the records of each person by the model. Records that fit several persons stay apart from all of them.

    With ``by_home``, a common name at another address is another person, unless a second fact joins them.
    """

    @cache
    def verdict(form: Form, other: Form) -> Verdict:
        return compare(form, other, counts)

    def are_apart(form: Form, other: Form) -> bool:
        if (form.middle, form.numbers, form.generation) == (other.middle, other.numbers, other.generation):
            return False
        return verdict(form, other).is_contradicted and verdict(form, other).likeness != "same"

    def are_joined(form: Form, other: Form) -> bool:
        found = verdict(form, other)
        return found.likeness == "same" or found.has_second_fact or {"street", "ZIP code"}.isdisjoint(found.differs)

    form_by_text = {entry.original: entry.form for entry in differing(entries)}
    persons, unclear = _persons(set(form_by_text.values()), are_apart)
    if by_home:
        persons = [part for person in persons for part in _connected(person, are_joined)]
    return _groups(entries, [form_by_text[entry.original] for entry in entries], persons, unclear)


def _form_of_traits(traits: Traits) -> Form:
    return Form(traits.middle, traits.numbers, traits.generation)


def _has_other_traits(form: Form, other: Form) -> bool:
    return not _EVIDENCE.keys().isdisjoint(compare(form, other, Counts()).differs)


def _groups(
    entries: Sequence[Entry], forms: Sequence[Form], persons: Iterable[Collection[Form]], unclear: Collection[Form]
) -> list[Group]:
    written = [*zip(entries, forms, strict=True)]
    groups = [Group([entry for entry, form in written if form in person]) for person in persons]
    apart: dict[tuple[Traits, str], list[Entry]] = defaultdict(list)
    for entry, form in written:
        if form in unclear:
            apart[entry.traits, entry.zip].append(entry)
    return groups + [Group(found, is_unclear=True) for found in apart.values()]


def _persons(written: Iterable[Form], are_apart: Callable[[Form, Form], bool]) -> tuple[list[list[Form]], set[Form]]:
    """Return the forms of each person, and those that fit several. The most complete ones are placed first."""
    in_order = sorted(written, key=lambda one: (-len(one.numbers), -len("".join(one.middle)), -one.generation, one))
    persons: list[list[Form]] = []

    def fitting_persons(form: Form) -> list[list[Form]]:
        return [person for person in persons if not any(are_apart(form, other) for other in person)]

    rest = []
    for one in in_order:
        if fitting_persons(one):
            rest.append(one)
        else:
            persons.append([one])
    unclear = set()
    for one in rest:
        fitting = fitting_persons(one)
        if len(fitting) > 1:
            fitting = [
                person for person in fitting if any({*one.numbers} & {*its.numbers} for its in person)
            ] or fitting
        if len(fitting) > 1:
            unclear.add(one)
        elif fitting:
            fitting[0].append(one)
        else:
            persons.append([one])
    return persons, unclear


def _connected(forms: Iterable[Form], are_joined: Callable[[Form, Form], bool]) -> list[list[Form]]:
    """Return the parts between which no two forms are joined."""
    parts: list[list[Form]] = []
    for form in forms:
        joined = [part for part in parts if any(are_joined(form, other) for other in part)]
        parts = [part for part in parts if part not in joined] + [[form, *(other for part in joined for other in part)]]
    return parts


def by_animal(entries: Iterable[Entry]) -> Mapping[str | None, Sequence[Entry]]:
    """Return the records of each animal by its name. Those of persons are under None."""
    found: dict[str | None, list[Entry]] = defaultdict(list)
    for one in entries:
        found[one.traits.animal].append(one)
    return found

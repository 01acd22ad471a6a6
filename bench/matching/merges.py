"""Measure automatic merging on people with typing errors, and on relatives who look alike. bench/README.md has the method."""

import string
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from datetime import date, timedelta
from itertools import combinations
from pathlib import Path
from random import Random

from bench.matching.figures import Figure
from bench.matching.model import count_absent
from bench.matching.people import Record, records_in
from bench.matching.site import MatchingSite, key_of, new_site
from handlers.patients.keys import use_secret
from tests.helpers.databases import rows
from tests.helpers.records import NOW

_TYPO_SHARE = 0.3
"""Each added record has a typing error this often. That is far more than in real data, so that rare combinations occur."""
_MIDDLE_NAMES = "ANN DIEGO ELENA GRACE ISABEL JAMES LEE MARIE PABLO ROSE THOMAS WILLIAM".split()
_RESIDENTS = 12
_FILLER = "100000001"
_FILLER_SHARE = 0.05
"""So many of the census people and strangers have the filler as their ID number."""
_CORRECTED = "strangers with a corrected record"

_Family = Callable[[Record, Record, Random], list[Record]]
"""Turns a person into several relatives. It may borrow details from an unrelated second person."""


def _mistype(text: str, chance: Random) -> str:
    """Replace, drop or swap a character."""
    place = chance.randrange(len(text))
    alphabet = string.digits if text.isdigit() else string.ascii_uppercase
    start, rest = text[:place], text[place:]
    options = [start + chance.choice(alphabet) + rest[1:], start + rest[1:2] + rest[0] + rest[2:]]
    if not text.isdigit() and len(text) > 3:
        options.append(start + rest[1:])
    return chance.choice(options).strip()


def _shift_birth_date(born_on: str, chance: Random) -> str:
    """Return a date that is a few days or years earlier. Most differ from the first in one digit."""
    days = chance.choice((1, 2, 10))
    if chance.random() < 0.5 or born_on.endswith("02-29"):
        return (date.fromisoformat(born_on) - timedelta(days=days)).isoformat()
    return f"{int(born_on[:4]) - days}{born_on[4:]}"


def _twins(one: Record, other: Record, chance: Random) -> list[Record]:
    """Return twins with consecutive ID numbers. Half have names that differ in one letter."""
    first_name = chance.choice((other.first_name, one.first_name + chance.choice("AEY")))
    if first_name == one.first_name:
        first_name += "A"
    twin = one._replace(first_name=first_name, gender=chance.choice("FM"), number=str(int(one.number) + 1))
    return [one, twin._replace(middle_name=other.middle_name)]


def _twins_with_one_number(one: Record, other: Record, chance: Random) -> list[Record]:
    return [twin._replace(number=one.number) for twin in _twins(one, other, chance)]


def _twins_with_one_first_name(one: Record, _other: Record, chance: Random) -> list[Record]:
    """Return twins such as Juan Pablo and Juan Diego, with one ID number, consecutive numbers or none."""
    first_middle, second_middle = chance.sample(_MIDDLE_NAMES, 2)
    number = chance.choice((one.number, str(int(one.number) + 1), ""))
    return [one._replace(middle_name=first_middle), one._replace(middle_name=second_middle, number=number)]


def _parent_and_child(one: Record, _other: Record, chance: Random) -> list[Record]:
    """Return a parent and a child with one name, who may have one birthday, and use the parent's ID number."""
    year = int(one.born_on[:4]) + chance.choice((20, 30)) * (1 if one.born_on < "1985" else -1)
    birthday = chance.choice((one.born_on[4:].replace("02-29", "02-28"), "-07-15"))
    return [one, one._replace(born_on=f"{year}{birthday}")]


def _cousins(one: Record, other: Record, chance: Random) -> list[Record]:
    """Return cousins who are named after one grandparent, and share a phone number and perhaps an ID number."""
    cousin = one._replace(born_on=_shift_birth_date(one.born_on, chance), street=other.street)
    return [one, cousin._replace(number=chance.choice((one.number, other.number)))]


def _spouses(one: Record, other: Record, _chance: Random) -> list[Record]:
    return [one, one._replace(first_name=other.first_name, born_on=other.born_on, gender=other.gender)]


def _residents(one: Record, other: Record, chance: Random) -> list[Record]:
    """Return a shelter's residents, who have no ID and were given January 1 as their birthday. Two have similar names."""
    resident = one._replace(born_on=f"{one.born_on[:4]}-01-01", number="", middle_name="")
    others = [resident._replace(first_name=name, last_name=other.last_name) for name in _MIDDLE_NAMES[: _RESIDENTS - 2]]
    return [resident, resident._replace(last_name=one.last_name + chance.choice("AIS")), *others]


def _make_stranger(one: Record, other: Record, chance: Random) -> Record:
    """Return a stranger with the same first name and birth date. Half have a last name that differs by one letter."""
    last_name = chance.choice((other.last_name + "SON", one.last_name + chance.choice("AIS")))
    street = one.street.replace("BIRCHWOOD", "QUARRY")
    return one._replace(last_name=last_name, street=street, zip=other.zip, phone="", number="")


def _strangers_with_a_filler(one: Record, other: Record, chance: Random) -> list[Record]:
    return [person._replace(number=_FILLER) for person in (one, _make_stranger(one, other, chance))]


def _strangers_with_a_corrected_record(one: Record, other: Record, chance: Random) -> list[Record]:
    """Return two strangers. ``_make_mistakes`` gives the second one the ID number of the first, until that is corrected."""
    return [one, _make_stranger(one, other, chance)]


def _newborn_twins(one: Record, _other: Record, chance: Random) -> list[Record]:
    born_on = (NOW.date() - timedelta(days=chance.randrange(15, 300))).isoformat()
    baby = one._replace(first_name="BABYGIRL", middle_name="", born_on=born_on, gender="F", number="")
    endings = chance.choice((("A", "B"), ("1", "2"), (" ONE", " TWO")))
    return [baby._replace(last_name=one.last_name + ending) for ending in endings]


def _owner_and_pet(one: Record, _other: Record, chance: Random) -> list[Record]:
    """Return an owner, and a pet that is reported as a person with the owner's details."""
    return [one, one._replace(last_name=one.last_name + chance.choice((" K9", " DOG", " (CAT)", " CANINE")))]


_FAMILIES: dict[str, tuple[_Family, int]] = {
    "one person with typing errors": (lambda one, _other, _chance: [one], 8),
    "twins": (_twins, 4),
    "twins who share an ID number": (_twins_with_one_number, 4),
    "twins with one first name": (_twins_with_one_first_name, 4),
    "parent and child with one name": (_parent_and_child, 2),
    "cousins with one name": (_cousins, 4),
    "spouses who share an ID number": (_spouses, 2),
    "residents of a shelter": (_residents, 1),
    "strangers with a filler ID number": (_strangers_with_a_filler, 2),
    _CORRECTED: (_strangers_with_a_corrected_record, 3),
    "newborn twins": (_newborn_twins, 2),
    "an owner and a pet": (_owner_and_pet, 2),
}
"""Each kind of household, with its weight in the mix."""


def _write_record(person: Record, record_id: str, chance: Random) -> Record:
    """Return a pharmacy's record, which may lack details and have a typing error."""
    record = person._replace(id=record_id)
    # A pharmacy must record a full middle name to tell twins with one first name apart. It may omit an initial.
    optional_fields = ("phone", "number") if person.middle_name in _MIDDLE_NAMES else ("phone", "number", "middle_name")
    record = record._replace(**{name: "" for name in optional_fields if chance.random() < 0.3})
    if chance.random() >= _TYPO_SHARE:
        return record
    mistakes = (
        record._replace(last_name=_mistype(record.last_name, chance)),
        record._replace(last_name=_mistype(record.last_name, chance)),
        record._replace(first_name=_mistype(record.first_name, chance)),
        record._replace(born_on=_shift_birth_date(record.born_on, chance)),
        record._replace(number=record.number and _mistype(record.number, chance)),
        record._replace(gender="U"),
    )
    return chance.choice(mistakes)


def _add_households(seeds: Sequence[Record], chance: Random) -> Iterator[Record]:
    """Yield two records of each member of a made-up household for each of these people."""
    kinds = chance.choices(list(_FAMILIES), [weight for _, weight in _FAMILIES.values()], k=len(seeds))
    people = [
        seed._replace(
            household=kind,
            middle_name=seed.middle_name[:1],
            street=f"{number + 1} BIRCHWOOD LN",
            phone=f"959{2_000_000 + number}",
            number=str(chance.randrange(10**8, 9 * 10**8)),
        )
        for number, (seed, kind) in enumerate(zip(seeds, kinds, strict=True))
    ]
    for number, person in enumerate(people):
        build_family, _weight = _FAMILIES[person.household]
        for place, relative in enumerate(build_family(person, people[number - 1], chance)):
            name = f"H{number}R{place}"
            for pharmacy in "AB":
                yield _write_record(relative._replace(person=name), f"{name}{pharmacy}", chance)


def _choose_records(folder: Path, half: str, persons: int, seed: int) -> list[Record]:
    """Return a sample of a half's people, a household for each of as many others, and the strangers who look alike."""
    chance = Random(seed)
    records_by_person = defaultdict(list)
    for record in records_in(folder / f"{half}.csv"):
        records_by_person[record.person].append(record)
    everybody = list(records_by_person.values())
    size = min(persons, len(everybody) // 2)
    sample = [record._replace(household="census people") for own in everybody[:size] for record in own]
    seeds = [own[0] for own in chance.sample(everybody[size:], size) if own[0].born_on > "1920"]
    strangers = [
        record._replace(household="similar strangers") for record in records_in(folder / "close-strangers.csv")
    ]
    people = dict.fromkeys(record.person for record in (*sample, *strangers))
    without_id = {person for person in people if chance.random() < _FILLER_SHARE}
    records = [*sample, *_add_households(seeds, chance), *strangers]
    return [record._replace(number=_FILLER) if record.person in without_id else record for record in records]


def _make_mistakes(records: Sequence[Record]) -> dict[Record, Record]:
    """Return the records that are first reported with a stranger's ID number, each with that wrong version."""
    numbers = {record.id: record.number for record in records}
    return {
        record: record._replace(number=numbers[record.id.replace("R1", "R0")])
        for record in records
        if record.household == _CORRECTED and record.id.endswith("R1A")
    }


async def merges(folder: Path, half: str, persons: int, seed: int) -> Iterator[Figure]:
    """Store the records on a site that merges automatically, and compare its merges with the truth."""
    use_secret("")  # as the stores of the benchmark have it
    records = _choose_records(folder, half, persons, seed)
    async with new_site() as site:
        programme = site.office.programme
        site.office.programme = replace(
            programme, policy=programme.policy.model_copy(update={"merge_same_patients": True})
        )
        await count_absent(site.office.store, folder, records)
        mistakes = _make_mistakes(records)
        await site.add([mistakes.get(record, record) for record in records])
        before_corrections, *_ = _count(records, await _load_patient_ids(site, records))
        await site.revise(list(mistakes))
        figures = _count(records, await _load_patient_ids(site, records))
    return iter([Figure(f"before the corrections: {before_corrections.name}", before_corrections.value), *figures])


async def _load_patient_ids(site: MatchingSite, records: Sequence[Record]) -> dict[Record, str]:
    merged_into = dict(await rows(site.office.store, "SELECT patient_key, patient_id FROM patient_aliases"))
    return {record: merged_into.get(key_of(record), key_of(record)) for record in records}


def _count(records: Sequence[Record], patient_of: dict[Record, str]) -> Iterator[Figure]:
    by_patient, by_person = defaultdict(list), defaultdict(list)
    for record in records:
        by_patient[patient_of[record]].append(record)
        by_person[record.person].append(record)
    pairs = [pair for own in by_patient.values() for pair in combinations(own, 2)]
    wrong = [(one, other) for one, other in pairs if one.person != other.person and key_of(one) != key_of(other)]
    split = [own for own in by_person.values() if len(set(map(key_of, own))) > 1]
    wrong_pairs = len({frozenset((one.person, other.person)) for one, other in wrong})
    yield Figure("pairs of different people who are merged", f"{wrong_pairs} among {len(by_person):,} people", wrong)
    for kind, people in sorted(Counter(own[0].household for own in by_person.values()).items()):
        own_split = [own for own in split if own[0].household == kind]
        merged = sum(len({patient_of[record] for record in own}) == 1 for own in own_split)
        yield Figure(f"{kind} ({people:,}): split persons who are merged", f"{merged} of {len(own_split)}")

"""The made-up records of the matching benchmark, and their files. This module needs only the standard library."""

import csv
import random
import string
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final, NamedTuple

SEED: Final = 7
ZIP_CODES: Final = tuple(f"06{no:03}" for no in range(100, 940, 3))
HAS_PHONE, HAS_MIDDLE, HAS_NUMBER = 0.8, 0.6, 0.6
STRANGER: Final = "stranger"
_STREETS: Final = (
    "MAIN OAK PINE MAPLE CEDAR ELM LAKE HILL PARK RIVER CHURCH HIGH MILL SPRING RIDGE UNION SCHOOL WATER".split()
)


class Record(NamedTuple):
    """What one pharmacy wrote about a person. ``person`` and ``household`` are the truth, which the product never sees."""

    id: str
    person: str
    household: str
    last_name: str
    first_name: str
    born_on: str
    gender: str
    zip: str
    middle_name: str = ""
    street: str = ""
    phone: str = ""
    number: str = ""


class Seen(NamedTuple):
    """The records in the report of one record: those whose fills it has, and those that it names beside the patient."""

    joined: frozenset[str] = frozenset()
    named: frozenset[str] = frozenset()
    cautioned: frozenset[str] = frozenset()
    same: frozenset[str] = frozenset()
    had_to_choose: bool = False


def stranger(no: int, last_name: str, first_name: str, born_on: str, gender: str, zip_code: str) -> Record:
    """Return a stranger's record. Most are never stored, so their file lacks the facts that no index uses."""
    chance, name = random.Random(f"{SEED} {no}"), f"S{no}"
    return Record(
        name, name, STRANGER, last_name, first_name, born_on, gender, zip_code,
        middle_name=chance.choice(string.ascii_uppercase[:20]) if chance.random() < HAS_MIDDLE else "",
        street=f"{chance.randrange(1, 3000)} {chance.choice(_STREETS)} ST",
        phone=f"203{2_000_000 + no * 7919 % 8_000_000}" if chance.random() < HAS_PHONE else "",
        number=str(chance.randrange(10**8, 10**9)) if chance.random() < HAS_NUMBER else "",
    )  # fmt: skip


def write(file: Path, rows: Iterable[Iterable[object]]) -> None:
    with file.open("w", encoding="utf-8", newline="") as lines:
        csv.writer(lines).writerows(rows)


def read(file: Path) -> Iterator[list[str]]:
    with file.open(encoding="utf-8", newline="") as lines:
        yield from csv.reader(lines)


def records_in(file: Path) -> list[Record]:
    return [Record(*row) for row in read(file)]

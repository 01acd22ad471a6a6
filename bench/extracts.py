"""Make up the extracts of a state's previous system: five years of fills in date order, and a review for each fill.

The average patient has ten fills. A few have a second spelling, and some share a home and a last name with a relative.
"""

import csv
import random
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from functools import cache
from itertools import accumulate, count, islice
from math import ceil
from operator import attrgetter
from pathlib import Path
from typing import Final, NamedTuple

from nicknames import NickNamer

from bench.load import dea_number
from bench.matching.people import ZIP_CODES, Record, stranger
from handlers.patients.keys import Person
from messages.values.identifiers import npi_is_valid
from tests.helpers.vendor import PHARMACY, account

Row = dict[str, str]
_DAYS: Final = 5 * 365
_COURSE_FILLS: Final = (1, 1, 1, 2, 2, 3, 6, 12, 22)
"""The lengths of courses of treatment, which are equally likely."""
_COURSE_COUNTS: Final = (1, 1, 1, 2, 4)
_AGE_RANGE_DAYS: Final = 70 * 365
_SECOND_SPELLING_SHARE: Final = 0.04
_RELATIVE_SHARE: Final = 0.1
_COMMON_LAST_NAMES: Final = """SMITH JOHNSON WILLIAMS BROWN JONES GARCIA MILLER DAVIS RODRIGUEZ MARTINEZ HERNANDEZ LOPEZ GONZALEZ
    WILSON ANDERSON THOMAS TAYLOR MOORE JACKSON MARTIN LEE PEREZ THOMPSON WHITE HARRIS SANCHEZ CLARK RAMIREZ LEWIS ROBINSON
    WALKER YOUNG ALLEN KING WRIGHT SCOTT TORRES NGUYEN HILL FLORES GREEN ADAMS NELSON BAKER HALL RIVERA CAMPBELL PATEL""".split()
_LAST_NAME_PARTS: Final = (
    "AL BAR BEL BRAD CAL CAR DAN DEL FAIR FER GAL GOLD HAL HAR JEN KAM "
    "KOW LAN MAC MAR NOR OS PAL PET RED ROS SAN SHER TAL VAN WAL ZIM",
    "- A B CH D EN F G I K L M N O P R S T V W",
    "AND BERG BY DEZ ELLI ER ETT FIELD FORD IAN INO LEY MAN OV RICK SKI SON STEIN TON WOOD",
)


class Visit(NamedTuple):
    """A fill, and the review of that day."""

    filled_on: date
    number: int
    patient: Record
    prescriber: int
    pharmacy: int
    ndc: str
    quantity: int
    days_supply: int

    @property
    def person(self) -> Person:
        """The details from which the patient key is made."""
        patient = self.patient
        return Person(patient.last_name, patient.first_name, patient.born_on, patient.gender, patient.zip)


@dataclass(frozen=True, slots=True, kw_only=True)
class OldSystem:
    """The data of a made-up state. The same values give the same rows."""

    fills: int
    ndcs: Sequence[str]
    last_on: date
    prescribers: int = 200
    pharmacies: int = 50
    seed: int = 1
    birth_dates: int = _AGE_RANGE_DAYS
    """The number of different birth dates, which are spread evenly over the patients' ages."""

    def list_visits(self) -> list[Visit]:
        """Return the fills, oldest first."""
        return sorted(islice(self._make_visits(), self.fills))

    def sample_day(self, count: int) -> tuple[list[Visit], list[Visit]]:
        """Return some patients' earlier fills, and their fills of the last day.

        Fills are drawn instead of patients, so most patients are in a long treatment, as on a real day.
        """
        visits = self.list_visits()
        identify = attrgetter("patient.street", "pharmacy")  # This is the same under each spelling.
        drawn = {identify(visit): visit for visit in random.Random(self.seed).sample(visits, len(visits))}
        chosen = dict(islice(drawn.items(), count))
        earlier, today = [], []
        for visit in visits:
            if (last := chosen.get(identify(visit))) and visit <= last:
                moved = visit._replace(filled_on=visit.filled_on + (self.last_on - last.filled_on))
                (today if visit is last else earlier).append(moved)
        return sorted(earlier), today

    def list_dispensers(self, sender: str) -> list[Row]:
        """Return the table of dispensers."""
        return [
            PHARMACY | {"dea": dea_number(no), "contact_email": f"rx{no}@example.org", "submitters": sender}
            for no in range(self.pharmacies)
        ]

    def list_accounts(self) -> list[Row]:
        """Return the table of accounts."""
        return [account(f"U{no}", dea_number=_dea(no), npi=_npi(no)) for no in range(self.prescribers)]

    def _make_visits(self) -> Iterator[Visit]:
        chance = random.Random(self.seed)
        numbers = count(self.seed * 10**9)
        for spellings in _make_patients(chance, self.birth_dates):
            pharmacy = chance.randrange(self.pharmacies)
            for _ in range(chance.choice(_COURSE_COUNTS)):
                prescriber, ndc = chance.randrange(self.prescribers), chance.choice(self.ndcs)
                fills = chance.choice(_COURSE_FILLS)
                days = 30 if fills > 2 else chance.choice((3, 7, 30))
                quantity = days * chance.choice((1, 2, 3, 8))
                filled_on = self.last_on - timedelta(days=chance.randrange(_DAYS))
                for _ in range(fills):
                    patient = chance.choice(spellings)
                    yield Visit(filled_on, next(numbers), patient, prescriber, pharmacy, ndc, quantity, days)
                    filled_on -= timedelta(days=days + chance.randrange(-2, 4))
                    if (self.last_on - filled_on).days >= _DAYS:
                        break


def describe_fill(visit: Visit) -> Row:
    """Return a row of the table of fills."""
    patient = visit.patient
    return {
        "dispenser.dea": dea_number(visit.pharmacy), "prescription_number": f"RX{visit.number}",
        "written_on": str(visit.filled_on), "filled_on": str(visit.filled_on), "fill_number": "0",
        "refills_authorized": "0", "product_id": visit.ndc, "quantity": str(visit.quantity),
        "days_supply": str(visit.days_supply), "payment_type": "04", **_describe_patient(patient),
        "patient.middle_name": patient.middle_name, "patient.address": patient.street, "patient.city": "Hartford",
        "patient.state": "CT", "patient.phone": patient.phone, "prescriber.dea": _dea(visit.prescriber),
        "prescriber.npi": _npi(visit.prescriber), "prescriber.last_name": "Birch", "prescriber.first_name": "Kim",
    }  # fmt: skip


def describe_review(visit: Visit) -> Row:
    """Return a row of the table of reviews."""
    review = {"reviewer": f"U{visit.prescriber}", "reviewed_at": f"{visit.filled_on} 09:30"}
    return review | _describe_patient(visit.patient)


def write_table(path: Path, rows: Iterable[Row]) -> Path:
    """Write rows that all have the same columns, without holding them in memory."""
    with path.open("w", encoding="utf-8", newline="") as file:
        writer = csv.writer(file)
        for position, row in enumerate(rows):
            if position == 0:
                writer.writerow(row)
            writer.writerow(row.values())
    return path


def _describe_patient(patient: Record) -> Row:
    return {
        "patient.last_name": patient.last_name, "patient.first_name": patient.first_name,
        "patient.date_of_birth": patient.born_on, "patient.gender": patient.gender, "patient.zip": patient.zip,
    }  # fmt: skip


def _make_patients(chance: random.Random, birth_dates: int) -> Iterator[list[Record]]:
    """Yield the spellings of each patient."""
    first_names, last_names = _rank_names()
    first_weights, last_weights = (
        list(accumulate(1 / (rank + 10) for rank in range(len(names)))) for names in (first_names, last_names)
    )
    days_between_births = ceil(_AGE_RANGE_DAYS / birth_dates)
    previous = None
    while True:
        (first_name,) = chance.choices(first_names, cum_weights=first_weights)
        (last_name,) = chance.choices(last_names, cum_weights=last_weights)
        born_on = date(1935, 1, 1) + timedelta(days=chance.randrange(0, _AGE_RANGE_DAYS, days_between_births))
        details = (last_name, first_name, str(born_on), chance.choice("FM"), chance.choice(ZIP_CODES))
        patient = stranger(chance.randrange(10**9), *details)
        if previous and chance.random() < _RELATIVE_SHARE:
            patient = patient._replace(
                last_name=previous.last_name, street=previous.street, zip=previous.zip, phone=previous.phone
            )
        previous = patient
        has_second_spelling = chance.random() < _SECOND_SPELLING_SHARE
        yield [patient, patient, _misspell(patient, chance)] if has_second_spelling else [patient]


def _misspell(patient: Record, chance: random.Random) -> Record:
    return chance.choice(
        (
            patient._replace(last_name=patient.last_name + patient.last_name[-1]),
            patient._replace(first_name=patient.first_name[:-1] + "Y"),
            patient._replace(born_on=patient.born_on[:-2] + "11"),
            patient._replace(gender="U"),
        )
    )


@cache
def _rank_names() -> tuple[list[str], list[str]]:
    """Return the first names and the last names, the most common first."""
    chance = random.Random(0)
    first_names = sorted(name.upper() for name in NickNamer().nickname_lookup if name.isalpha())
    starts, middles, endings = map(str.split, _LAST_NAME_PARTS)
    rare_names = [start + middle.strip("-") + ending for start in starts for middle in middles for ending in endings]
    chance.shuffle(first_names)
    chance.shuffle(rare_names)
    return first_names, [*_COMMON_LAST_NAMES, *rare_names]


def _dea(prescriber: int) -> str:
    return f"AB{dea_number(prescriber)[2:]}"


@cache
def _npi(prescriber: int) -> str:
    return next(filter(npi_is_valid, (f"1{prescriber:08}{digit}" for digit in range(10))))

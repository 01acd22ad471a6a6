"""One person's year: the records that pharmacies send, and what really happened. Days count from today, which is 0."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import date, timedelta
from random import Random
from typing import Any

from bench.load import dea_number
from bench.warnings.people import Census, Form, as_kept
from bench.warnings.products import Drug, Packages

TODAY = date(2026, 6, 15)
CLINIC = 200
"""The number of the opioid treatment program. The pharmacies have the lower numbers."""
MME, OVERLAP, PROVIDERS = "daily_mme", "opioid_with_benzodiazepine", "prescribers_and_dispensers"
_DOCTORS_MAX = 10
_UNITS = {"mg/mL": "02", "[iU]/mL": "02"}
Record = dict[str, Any]


def day(days_from_today: int) -> str:
    return (TODAY + timedelta(days=days_from_today)).isoformat()


def dispenser(no: int) -> dict[str, str]:
    return {"dea": dea_number(no), "name": f"EXAMPLE PHARMACY {no}"}


@dataclass
class Story:
    """``risks`` are the indicators that the person really reached.

    ``true_cautions`` are the codes of what is really wrong with the records, and ``doubts`` the indicators that this leaves open.
    """

    no: int
    person: Form
    census: Census
    packages: Packages
    kind: str = "stranger"
    variant: str = ""
    risks: set[str] = field(default_factory=set)
    true_cautions: set[str] = field(default_factory=set)
    doubts: set[str] = field(default_factory=set)
    sent: list[tuple[int, Record]] = field(default_factory=list)
    """Each record with the day on which it is sent."""
    forms: dict[int, Form] = field(default_factory=dict)
    """How each pharmacy writes the person."""
    relatives: list[Story] = field(default_factory=list)

    @property
    def chance(self) -> Random:
        """Return the one seeded source of all choices."""
        return self.census.chance

    @property
    def prescribers(self) -> set[str]:
        """Return the DEA numbers. No two stories share one, so an alert to a prescriber belongs to one story."""
        return {record["prescriber"]["dea"] for _, record in self.sent}

    def relative(self, person: Form) -> Story:
        """Add somebody who has fills too, and for whom nobody asks."""
        self.relatives.append(Story(self.no + 1, person, self.census, self.packages))
        return self.relatives[-1]

    def fill(
        self, drug: Drug, a_day: float, days: int, on: int, *, doctor: int = 0, pharmacy: int = 0, **fields: Any
    ) -> Record:
        """Dispense a new prescription, in a package of any maker."""
        if pharmacy not in self.forms:
            self.forms[pharmacy] = as_kept(self.person, self.chance)
        patient = {name: value for name, value in self.forms[pharmacy].items() if value}
        if "id" in patient:
            patient |= {"id_qualifier": "06", "id_jurisdiction": "CT"}
        record = {
            "dispenser": self.dispenser(pharmacy),
            "patient": patient,
            "prescriber": {
                "dea": dea_number(CLINIC + 1 + self.no * _DOCTORS_MAX + doctor),
                "last_name": f"XAVIER{'ABCDEFGHIJ'[doctor]}",
                "first_name": "KIM",
            },
            "prescription_number": f"{self.no + 1}{len(self.sent):03}",
            "written_on": day(on),
            "filled_on": day(on),
            "refills_authorized": 0,
            "fill_number": 0,
            "product_id": self.chance.choice(self.packages[drug]),
            "quantity": str(round(a_day * days)),
            "days_supply": days,
            "dosage_units": _UNITS.get(drug.unit, "01"),
            "payment_type": "04",
        }
        return self.send(record | fields, on)

    def send(self, record: Record, on: int) -> Record:
        """Send a record on a day, also one that repeats or corrects another."""
        self.sent.append((on, record))
        return record

    def dispenser(self, pharmacy: int) -> dict[str, str]:
        """Return the first, second or later pharmacy of this person, or the clinic."""
        return dispenser(CLINIC if pharmacy == CLINIC else (self.no * 7 + pharmacy) % CLINIC)

    def visits(self, number: int, days: int, early: Sequence[int] = ()) -> Iterator[int]:
        """Yield the days of fills that follow each other, somewhere in the year. Half of the courses still run.

        Each fill is one of ``early`` days early. By default the person has a habit, and is never more than three days early.
        """
        early = early or self.chance.choice(
            ((0,), (-2, -1, 0, 1, 2), (0, 1, 2), (0, 1, 2, 3), (0, 1, 2, 3), (2,), (3,))
        )
        steps = [days - self.chance.choice(early) for _ in range(number - 1)]
        room = 360 - sum(steps)
        on = -sum(steps) - self.chance.randint(5, self.chance.choice((min(days, room), room)) if days > 5 else room)
        yield on
        for step in steps:
            on += step
            yield on

    def some_day(self) -> int:
        """Return a day that leaves time for four more months."""
        return self.chance.randint(-355, -125)

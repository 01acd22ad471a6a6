"""Count a quarter day by day, from the definitions in ``docs/measures.md``. It uses no code of the product."""

from dataclasses import dataclass
from datetime import date, timedelta
from fractions import Fraction

FIRST, LAST, PREVIOUS_FIRST = date(2026, 1, 1), date(2026, 3, 31), date(2025, 10, 1)
WHOLES = {
    "high_dose_average": "high_dose_any_day opioid_patients",
    "high_dose_any_day": "opioid_patients",
    "opioid_overlap_days": "opioid_days",
    "benzodiazepine_overlap_days": "opioid_days",
    "benzodiazepine_overlap_patients": "opioid_patients",
    "long_acting_patients": "opioid_patients",
    "long_acting_new": "long_acting_patients opioid_patients",
    "multiple_providers": "opioid_patients",
}


@dataclass(frozen=True)
class Fill:
    """What really happened. ``kind`` is opioid, long (an opioid too), benzodiazepine, buprenorphine, stimulant or unknown."""

    person: int
    kind: str
    mme_in_all: Fraction | None
    written_on: date
    filled_on: date
    days: int
    prescriber: int
    pharmacy: int
    state: str
    is_medicaid: bool

    @property
    def is_opioid(self):
        return self.kind in ("opioid", "long")

    def covers(self, day):
        return 0 <= (day - self.filled_on).days < self.days


def days_between(first, last):
    return [first + timedelta(days=place) for place in range((last - first).days + 1)]


def is_in_quarter(day):
    return FIRST <= day <= LAST


def is_not_assessed(fill):
    return (fill.kind == "unknown" or fill.mme_in_all is None) and any(map(fill.covers, days_between(FIRST, LAST)))


def of_person(fills):
    opioids = [fill for fill in fills if fill.is_opioid]
    in_use = {day: some for day in days_between(FIRST, LAST) if (some := [one for one in opioids if one.covers(day)])}
    doses = [sum(Fraction(fill.mme_in_all or 0) / fill.days for fill in some) for some in in_use.values()]
    mixed = [day for day in in_use if any(fill.kind == "benzodiazepine" and fill.covers(day) for fill in fills)]
    long_on = [fill.filled_on for fill in fills if fill.kind == "long" and is_in_quarter(fill.filled_on)]
    before = [days_between(day - timedelta(days=60), day - timedelta(days=1)) for day in long_on]
    recent = [fill for fill in opioids if PREVIOUS_FIRST <= fill.filled_on <= LAST]
    providers = min(len({fill.prescriber for fill in recent}), len({fill.pharmacy for fill in recent}))
    return {
        "opioid_fills": sum(is_in_quarter(fill.filled_on) for fill in opioids),
        "opioid_patients": bool(in_use),
        "opioid_days": len(in_use),
        "mme": sum(doses),
        "high_dose_average": bool(doses) and sum(doses) / len(doses) >= 90,
        "high_dose_any_day": any(dose >= 90 for dose in doses),
        "opioid_overlap_days": sum(len(some) >= 2 for some in in_use.values()),
        "benzodiazepine_overlap_days": len(mixed),
        "benzodiazepine_overlap_patients": bool(mixed),
        "long_acting_patients": bool(long_on),
        "long_acting_new": any(not any(fill.covers(day) for fill in opioids for day in days) for days in before),
        "multiple_providers": providers >= 5,
        "buprenorphine_patients": any(fill.kind == "buprenorphine" and is_in_quarter(fill.filled_on) for fill in fills),
        "not_assessed_patients": any(map(is_not_assessed, fills)),
    }


def of_people(fills):
    """Return the figure of each measure and column, and whether it must be hidden."""
    people = []
    for person in {fill.person for fill in fills}:
        own = [fill for fill in fills if fill.person == person and fill.state in ("CT", "")]
        columns = {"all": of_person(own), "medicaid": of_person([fill for fill in own if fill.is_medicaid])}
        people.append({(name, column): share for column in columns for name, share in columns[column].items()})
    cells = {}
    for name, column in people[0]:
        shares = [person[name, column] for person in people]
        behind = [sum(map(bool, shares))]
        for whole in [(name, "all"), *((whole, column) for whole in WHOLES.get(name, "").split())]:
            behind.append(sum(person[whole] != person[name, column] for person in people))
            if name != "mme":
                behind.append(abs(sum(person[whole] for person in people) - sum(shares)))
        cells[name, column] = sum(shares), sum(shares) > 0 and any(1 <= number <= 10 for number in behind)
    return cells


def of_prescriber(fills, reviews, prescriber):
    """Return reviews needed and made, patients, fills, days, MME and fills not assessed."""
    own = [fill for fill in fills if fill.prescriber == prescriber]
    needed = {
        (fill.person, fill.written_on)
        for fill in own
        if fill.kind != "unknown" and fill.days > 3 and is_in_quarter(fill.written_on)
    }
    made = [
        any((person, prescriber, day - timedelta(days=back)) in reviews for back in (0, 1)) for person, day in needed
    ]
    people = [of_person([fill for fill in own if fill.person == person]) for person in {fill.person for fill in own}]
    sums = (
        sum(shares[name] for shares in people) for name in ("opioid_patients", "opioid_fills", "opioid_days", "mme")
    )
    return len(needed), sum(made), *sums, sum(map(is_not_assessed, own))

"""Thresholds that the records of a patient cross, day by day (rule 29)."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta
from fractions import Fraction

from tests.simulation.model.book import Book
from tests.simulation.model.calendar import DAY, local_day
from tests.simulation.model.patients import Patients
from tests.simulation.sent import Line

OPIOIDS: Mapping[str, Fraction] = {
    "00093005801": Fraction(10), "00406051201": Fraction(15, 2), "63481062370": Fraction(30), "99901000300": Fraction(3, 10),
}  # fmt: skip
"""The opioids of the month, and the morphine milligram equivalents of one unit:
tramadol, oxycodone, oxymorphone, codeine (1 mL)."""
BENZODIAZEPINES = ("00228207810", "00591024001")
NALOXONE = "99901000500"
SAVED_UP = timedelta(days=30)
"""No refill of the month waits longer until the earlier supply ends."""
WINDOW, PRESCRIBERS, DISPENSERS, DAILY_MME = timedelta(days=90), 6, 7, 90
TOLD_LATE = timedelta(days=7)

Crossing = tuple[str, str, date, str]
"""The patient, the rule, the day, a prescriber whom it concerns."""


@dataclass(slots=True)
class Alerts:
    """Crossings that the records show now, with the day on which each was noticed."""

    book: Book
    patients: Patients
    noticed_on: dict[Crossing, date] = field(default_factory=dict)
    told: set[tuple[str, date]] = field(default_factory=set)
    _seen: dict[str, list[Line]] = field(default_factory=dict)

    def notice(self, at: datetime, lines: Iterable[Line]) -> None:
        """Update the crossings. One that disappears and comes back is new. One that moves with a merge is not."""
        for crossing in [*self.noticed_on]:
            if (into := self.patients.of(crossing[0])) != crossing[0]:
                self.noticed_on.setdefault((into, *crossing[1:]), self.noticed_on.pop(crossing))
                self._seen[into] = []
        by_patient: dict[str, list[Line]] = {}
        for line in lines:
            if line.ndc != NALOXONE:
                by_patient.setdefault(self.patients.of(line.patient), []).append(line)
        for patient in sorted(by_patient.keys() | self._seen.keys()):
            mine = by_patient.get(patient, [])
            if mine != self._seen.get(patient, []):  # nothing else than these records matters
                self._seen[patient] = mine
                self._replace(patient, mine, local_day(at))

    def _replace(self, patient: str, lines: Sequence[Line], today: date) -> None:
        known = {one: on for one, on in self.noticed_on.items() if one[0] == patient}
        now = {
            (patient, rule, day, number)
            for rule, counts in RULES.items()
            for day, numbers in _crossed(lines, counts)
            for number in numbers
        }
        for gone in known.keys() - now:
            del self.noticed_on[gone]
        self.noticed_on |= dict.fromkeys(now - known.keys(), today)

    def digests(self, at: datetime) -> None:
        """Send each prescriber one e-mail for crossings of earlier days, once and up to a week late (rule 29)."""
        today = local_day(at)
        for account in self.book.accounts.values():
            days = [
                on
                for (_, _, raised_on, number), on in self.noticed_on.items()
                if number == account.numbers.get("dea") and today - TOLD_LATE <= on < today
                and raised_on >= today - WINDOW
            ]  # fmt: skip
            if account.state == "active" and days and (account.account_id, max(days)) not in self.told:
                self.told.add((account.account_id, max(days)))
                self.book.expect(at, "review.alert_digest", account.email)


def _crossed(
    lines: Sequence[Line], counts: Callable[[Sequence[Line], date], Sequence[Line]]
) -> list[tuple[date, set[str]]]:
    """Return each day on which a threshold is newly reached, and the prescribers of those records."""
    found: list[tuple[date, set[str]]] = []
    if not lines:
        return found
    day, was_reached = min(one.filled_on for one in lines), False
    last_day = max(one.filled_on for one in lines) + SAVED_UP
    while day <= last_day:
        counted = counts([one for one in lines if one.filled_on <= day], day)
        if counted and not was_reached:
            found.append((day, {one.prescriber for one in counted}))
        was_reached = bool(counted)
        day += DAY
    return found


def _many_doors(known: Sequence[Line], day: date) -> Sequence[Line]:
    recent = [one for one in known if one.filled_on > day - WINDOW]
    prescribers, dispensers = {one.prescriber for one in recent}, {one.dispenser for one in recent}
    return recent if len(prescribers) >= PRESCRIBERS and len(dispensers) >= DISPENSERS else ()


def _both(known: Sequence[Line], day: date) -> Sequence[Line]:
    if not any(one.ndc in BENZODIAZEPINES for one in known):
        return ()
    current = _current(known, day)
    opioids = [one for one in current if one.ndc in OPIOIDS]
    others = [one for one in current if one.ndc in BENZODIAZEPINES]
    return [*opioids, *others] if opioids and others else ()


def _much(known: Sequence[Line], day: date) -> Sequence[Line]:
    opioids = _current([one for one in known if one.ndc in OPIOIDS], day)
    each = [Fraction(one.quantity) * OPIOIDS[one.ndc] / one.days for one in opioids]
    return opioids if sum(each) >= DAILY_MME else ()


def _current(known: Sequence[Line], day: date) -> Sequence[Line]:
    """Return what the patient uses on a day.

    A refill of the same drug and prescriber in the last quarter of a supply begins when that ends. An earlier one adds up. Each
    supply is continued once. The month has too few refills for a habit of being early.
    """
    uncontinued: dict[tuple[str, str], list[tuple[date, int]]] = {}
    current = []
    for one in sorted(known, key=lambda one: (one.filled_on, one.key)):
        earlier = uncontinued.setdefault((one.prescriber, one.ndc), [])
        next_to_end = min(((end, days) for end, days in earlier if end > one.filled_on), default=None)
        begins = one.filled_on
        if next_to_end and next_to_end[0] - one.filled_on <= next_to_end[1] * DAY / 4:
            earlier.remove(next_to_end)
            begins = next_to_end[0]
        earlier.append((begins + one.days * DAY, one.days))
        if begins <= day < begins + one.days * DAY:
            current.append(one)
    return current


RULES: Mapping[str, Callable[[Sequence[Line], date], Sequence[Line]]] = {
    "prescribers_and_dispensers": _many_doors, "opioid_with_benzodiazepine": _both, "daily_mme": _much,
}  # fmt: skip

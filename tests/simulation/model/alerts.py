"""Thresholds that the records of a patient cross, day by day (rule 29)."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import date, datetime, timedelta
from fractions import Fraction
from functools import cache, lru_cache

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
GAP = timedelta(days=30)
"""So long a threshold may stay unreached without ending an alert."""
HELD = 14
"""After so many days, a lower dose is the baseline. No refill of the month is that late."""

Crossing = tuple[str, str, date, str]
"""The patient, the rule, the day, a prescriber whom it concerns."""


@dataclass(slots=True)
class Risk:
    """The days of an alert across its short gaps, the dose that it announces, and the last day on which a fill joined it."""

    first_on: date
    last_on: date
    dose: Fraction
    continued_on: date
    rose_on: date
    baseline: Fraction
    """The dose from which it rose."""
    raised_by: str
    """The patient in the prescriber's first fill to count. The alert stays with that patient through merges and undos."""

    def covers(self, other: Risk) -> bool:
        """Return whether the other risk continues this one, and has not risen by half."""
        is_near = other.first_on - self.last_on <= GAP + DAY and self.first_on - other.last_on <= GAP + DAY
        dose = min(self.dose, other.baseline) if other.rose_on - self.rose_on >= HELD * DAY else self.dose
        return is_near and not _has_risen(dose, other.dose)


@dataclass(slots=True)
class Alerts:
    """Crossings that the records show now, with the day on which each was noticed."""

    book: Book
    patients: Patients
    noticed_on: dict[Crossing, date] = field(default_factory=dict)
    told: set[tuple[str, date]] = field(default_factory=set)
    _risks: dict[Crossing, Risk] = field(default_factory=dict)
    _emailed: set[tuple[str, date]] = field(default_factory=set)
    _seen: dict[str, list[Line]] = field(default_factory=dict)

    def notice(self, at: datetime, lines: Iterable[Line]) -> None:
        """Update the crossings. One that disappears and comes back is new. One that a merge or undo moves is not."""
        for crossing in [*self.noticed_on]:
            if (into := self.patients.of(self._risks[crossing].raised_by)) != crossing[0]:
                self.noticed_on.setdefault((into, *crossing[1:]), self.noticed_on.pop(crossing))
                self._risks.setdefault((into, *crossing[1:]), self._risks.pop(crossing))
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
        previous = {}
        for crossing in [crossing for crossing in self.noticed_on if crossing[0] == patient]:
            previous[crossing] = (self.noticed_on.pop(crossing), self._risks.pop(crossing))
        for rule in RULES:
            risks = _find_risks(lines, rule)
            for (day, number), risk in risks.items():
                crossing = (patient, rule, day, number)
                # An alert that the records no longer show says nothing about a risk that begins after it.
                relevant = {
                    earlier: (noticed_on, earlier_risk)
                    for earlier, (noticed_on, earlier_risk) in previous.items()
                    if earlier[2:] in risks or earlier_risk.last_on >= risk.first_on
                }
                self.noticed_on[crossing], self._risks[crossing] = self._decide(crossing, risk, relevant, today)

    def _decide(
        self, crossing: Crossing, risk: Risk, previous: Mapping[Crossing, tuple[date, Risk]], today: date
    ) -> tuple[date, Risk]:
        """Return the day of the earlier alert that covers this one, or today if it is news."""
        _, rule, _, number = crossing
        for earlier in sorted(previous, key=lambda other: (other != crossing, previous[other][0])):
            noticed_on, earlier_risk = previous[earlier]
            if (earlier[1], earlier[3]) != (rule, number) or not earlier_risk.covers(risk):
                continue
            is_announced = (number, noticed_on) in self._emailed or today - noticed_on < TOLD_LATE
            if is_announced or (earlier == crossing and risk.continued_on <= earlier_risk.continued_on):
                return noticed_on, replace(
                    risk, dose=min(risk.dose, earlier_risk.dose), raised_by=earlier_risk.raised_by
                )
        return today, risk

    def digests(self, at: datetime) -> None:
        """Send each prescriber one email for crossings of earlier days, once and up to a week late (rule 29)."""
        today = local_day(at)
        for account in self.book.accounts.values():
            if account.role == "Veterinarian":  # rule 56
                continue
            days = [
                on
                for crossing, on in self.noticed_on.items()
                if crossing[3] == account.numbers.get("dea") and today - TOLD_LATE <= on < today
                and self._risks[crossing].continued_on >= today - WINDOW
            ]  # fmt: skip
            if account.state == "active":
                self._emailed.update((account.numbers["dea"], on) for on in days)
            if account.state == "active" and days and (account.account_id, max(days)) not in self.told:
                self.told.add((account.account_id, max(days)))
                self.book.expect(at, "review.alert_digest", account.email)


def _find_risks(lines: Sequence[Line], rule: str) -> dict[tuple[date, str], Risk]:
    """Return each alert by its day and prescriber. A prescriber gets one in each episode, and another after each rise."""
    risks: dict[tuple[date, str], Risk] = {}
    opioids = [line for line in lines if line.ndc in OPIOIDS]
    dose_on = cache(lambda day: _daily_mme(_current(opioids, day)))
    for episode in _find_episodes(lines, rule):
        notified: dict[str, Risk] = {}
        notified_dose = baseline = rose_from = Fraction(0)
        rose_on = min(episode)
        for day, counted in episode.items():
            dose = _daily_mme(counted) if rule == "daily_mme" else Fraction(0)
            if dose and day - rose_on > HELD * DAY:
                baseline = min(baseline, _find_held_dose(dose_on, rose_on, day))
            is_rise = _has_risen(baseline, dose)
            if is_rise:
                notified = {}
                rose_on, rose_from = day, baseline
                notified_dose = baseline = dose
            yesterday = episode.get(day - DAY, ())
            has_joined = is_rise or (counted != yesterday and not set(counted).issubset(yesterday))
            for line in counted:
                number = line.prescriber
                if number not in notified:
                    notified[number] = risks[day, number] = Risk(
                        min(episode), max(episode), notified_dose, day, rose_on, rose_from, line.patient
                    )
                if has_joined:
                    notified[number].continued_on = day
    return risks


def _find_held_dose(dose_on: Callable[[date], Fraction], first_on: date, today: date) -> Fraction:
    """Return the lowest dose that was not exceeded on 14 days of use in a row, from a day until yesterday."""
    days = (first_on + offset * DAY for offset in range((today - first_on).days))
    doses = [dose for day in days if (dose := dose_on(day))]
    return min(max(doses[start : start + HELD]) for start in range(max(len(doses) - HELD, 0) + 1))


def _find_episodes(lines: Sequence[Line], rule: str) -> list[dict[date, Sequence[Line]]]:
    """Return the records that count on each day on which the threshold is reached, divided at the long gaps."""
    episodes: list[dict[date, Sequence[Line]]] = []
    if not lines:
        return episodes
    day = min(line.filled_on for line in lines)
    last_day = max(line.filled_on + line.days * DAY for line in lines) + SAVED_UP
    while day <= last_day:
        if counted := RULES[rule]([line for line in lines if line.filled_on <= day], day):
            if not episodes or day - max(episodes[-1]) > GAP + DAY:
                episodes.append({})
            episodes[-1][day] = counted
        day += DAY
    return episodes


def _has_risen(earlier_dose: Fraction, dose: Fraction) -> bool:
    return dose > 0 and dose >= earlier_dose * Fraction(3, 2)


def _daily_mme(opioids: Sequence[Line]) -> Fraction:
    return _add_doses(tuple((line.ndc, line.quantity, line.days) for line in opioids))


@lru_cache(maxsize=4096)  # Fractions are slow, and most days have the same supplies as the day before.
def _add_doses(supplies: tuple[tuple[str, str, int], ...]) -> Fraction:
    total = sum((Fraction(quantity) * OPIOIDS[ndc] / days for ndc, quantity, days in supplies), Fraction(0))
    return round(total, 1)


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
    return opioids if _daily_mme(opioids) >= DAILY_MME else ()


def _current(known: Sequence[Line], day: date) -> Sequence[Line]:
    """Return what the patient uses on a day."""
    return [use.line for use in _place(tuple(known)) if use.begins <= day < use.ends]


@dataclass(slots=True)
class Use:
    """The days on which a fill is used. The day ``ends`` is not one of them."""

    line: Line
    begins: date
    ends: date
    is_continued: bool = False

    def is_ending(self, day: date) -> bool:
        """Return whether at most three days of a long supply are left, or only days that were saved up."""
        return self.line.days - (day - self.line.filled_on).days <= (3 if self.line.days >= 14 else 0)


@lru_cache(maxsize=8192)  # Each new fill of a patient asks again for all of the earlier lists.
def _place(known: tuple[Line, ...]) -> list[Use]:
    """Return the days of each fill (rule 93).

    A fill waits for an earlier supply of the same drug if that is ending, or is the same prescriber's and in its last quarter. A
    higher dose replaces an ending supply at once. Any other fill adds up. Each supply is continued once. The month has too few
    refills for a habit of being early.
    """
    uses: list[Use] = []
    for one in sorted(known, key=lambda one: (one.filled_on, one.key)):
        day = begins = one.filled_on
        running = [use for use in uses if use.line.ndc == one.ndc and use.ends > day and not use.is_continued]
        running.sort(key=lambda use: use.ends)
        own = [use for use in running if use.line.prescriber == one.prescriber][:1]
        refilled = [use for use in own if use.ends - day <= use.line.days * DAY / 4]
        if earlier := next(iter(refilled + [use for use in running if use.is_ending(day)]), None):
            earlier.is_continued = True
            is_higher = Fraction(one.quantity) / one.days > Fraction(earlier.line.quantity) / earlier.line.days
            if is_higher and earlier.is_ending(day) and earlier.begins < day:
                earlier.ends = day
            begins = earlier.ends
        uses.append(Use(one, begins, begins + one.days * DAY))
    return uses


RULES: Mapping[str, Callable[[Sequence[Line], date], Sequence[Line]]] = {
    "prescribers_and_dispensers": _many_doors, "opioid_with_benzodiazepine": _both, "daily_mme": _much,
}  # fmt: skip

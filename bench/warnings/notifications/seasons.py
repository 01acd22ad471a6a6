"""Put the dispensers into scripts. They are spread over four seasons, each with its own holidays and its own database.

One database would not do, because the administrators' email shows only the first 50 rows of a section.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date
from random import Random

from bench.warnings.notifications.incidents import INCIDENTS, Harm
from bench.warnings.notifications.pharmacies import WATCHED_PATIENT, Pharmacy, add_pharmacy, is_business_day
from bench.warnings.notifications.routines import ROUTINES_WITHOUT_ZERO_REPORTS
from bench.warnings.notifications.script import JOBS_HOUR, YEAR, Script
from bench.warnings.story import TODAY
from tests.helpers.people import PRESCRIBER

_FIRST_MONDAYS = (date(2025, 6, 16), date(2025, 10, 6), date(2025, 12, 1), date(2026, 3, 30))
_DAYS_BEFORE_INCIDENTS = 35
"""Five ordinary weeks show the product each dispenser's weekends and volume. The incidents begin in the sixth week."""
_SEASON_DAYS = 59
"""The season ends on a Wednesday, at least 19 days after each incident began."""


@dataclass(frozen=True)
class Case:
    """A dispenser, and the kind of its incident."""

    pharmacy: Pharmacy
    harm: Harm


def plan_seasons(chance: Random) -> list[list[Case]]:
    """Return the dispensers of each season."""
    seasons: list[list[Case]] = [[] for _ in _FIRST_MONDAYS]
    pairs = [(incident, routine) for incident in INCIDENTS for routine in incident.routines]
    for number, (incident, routine) in enumerate(pairs):
        season = number % len(seasons)
        first_day = (_FIRST_MONDAYS[season] - TODAY).days
        pharmacy = routine.make_pharmacy(number, range(first_day, first_day + _SEASON_DAYS), chance)
        pharmacy.incident = incident.name
        incident_week = pharmacy.days[_DAYS_BEFORE_INCIDENTS:][:7]
        incident.happen(pharmacy, chance.choice([day for day in incident_week if is_business_day(day)]))
        seasons[season].append(Case(pharmacy, incident.harm))
    return seasons


def write_season(pharmacies: Sequence[Pharmacy]) -> Script:
    """Return a script in which an administrator and a prescriber look at these dispensers every morning."""
    script = Script()
    script.add_account("doctor", PRESCRIBER, dea="AS1234563")
    for pharmacy in pharmacies:
        add_pharmacy(script, pharmacy)
    for day in pharmacies[0].days:
        script.add(day, JOBS_HOUR, "run_jobs", features=("dispensing", "operations"))
        script.add(day, JOBS_HOUR, "read_list", request={"list": "dispensers", "state": "late"})
        script.add(day, JOBS_HOUR, "read_report", user="doctor", typed=WATCHED_PATIENT)
    # The email has only the first rows of a standing list.
    standing_list = {"list": "today", "only": "overdue-submissions-from-low-volume-dispensers"}
    script.add(pharmacies[0].days[-1], JOBS_HOUR, "read_list", request=standing_list)
    return script


def write_year_without_zero_reports(chance: Random) -> tuple[Script, list[Pharmacy]]:
    """Return the script of a year with small pharmacies that never send a zero report."""
    script = Script()
    pharmacies = []
    for number, routine in enumerate(ROUTINES_WITHOUT_ZERO_REPORTS):
        pharmacies.append(routine.make_pharmacy(number, YEAR, chance))
        add_pharmacy(script, pharmacies[-1])
    script.add_daily_jobs("dispensing")
    return script, pharmacies

"""Measure whether the follow-up reaches the pharmacies whose missing days matter, and how often a caution is true.

Each function plays one scene on a database of its own.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from datetime import date
from random import Random

from bench.warnings.notifications.incidents import PICKUP_INCIDENTS, Harm
from bench.warnings.notifications.measures import Measure
from bench.warnings.notifications.pharmacies import (
    VOID,
    WATCHED_PATIENT,
    Fill,
    Pharmacy,
    Submission,
    add_pharmacy,
    is_business_day,
    name_patient,
)
from bench.warnings.notifications.pharmacy_measures import observe
from bench.warnings.notifications.routines import BUSY_AT_PICKUP, ROUTINES_WITHOUT_ZERO_REPORTS
from bench.warnings.notifications.script import JOBS_HOUR, NIGHTLY_FILE_HOUR, OFFICE_HOUR, Script, Version, to_date
from bench.warnings.notifications.seasons import write_season
from bench.warnings.story import TODAY, dispenser
from tests.helpers.people import PRESCRIBER

_FIRST_DAY = (date(2026, 4, 6) - TODAY).days
"""This is a Monday, and the following six weeks have no holiday."""
_SIX_WEEKS = range(_FIRST_DAY, _FIRST_DAY + 42)
_SMALL_DISPENSERS = 18
_RETAIL_PHARMACIES = 20
_REPORTS_PER_RETAIL_PHARMACY = 50
"""For each report about a patient of a small dispenser. This gives the small ones 2% of all reports."""


def measure_follow_ups(version: Version, chance: Random) -> list[Measure]:
    """Play all scenes."""
    return [
        *_measure_pickup(version, chance),
        *_measure_tasks(version, chance),
        _measure_forms(version),
        _measure_sale(version),
        *_measure_cautions(version, chance),
    ]


def _measure_pickup(version: Version, chance: Random) -> list[Measure]:
    """Let pharmacies that report at pickup lose files in their fourth week."""
    cases = []
    for incident in PICKUP_INCIDENTS:
        for routine in incident.routines:
            pharmacy = routine.make_pharmacy(len(cases), _SIX_WEEKS, chance)
            incident.happen(pharmacy, _SIX_WEEKS[21 + len(cases) % 5])
            cases.append((incident, pharmacy))
    transcript = version.play(write_season([pharmacy for _, pharmacy in cases]))
    followed = Measure("losses at pickup that cause a reminder, a task, and a caution that stays", "all")
    disturbed = Measure("pharmacies with dates sold that follow the rules, but are followed up", "0")
    for incident, pharmacy in cases:
        seen = observe(pharmacy, transcript)
        last_day = pharmacy.days[-1]
        if incident.harm is Harm.NONE:
            disturbed.add(pharmacy.routine, bool(seen.follow_up_days or seen.volume_tasks))
        else:
            followed.add(incident.name, bool(seen.reminders) and last_day in seen.tasks & seen.cautions)
    return [followed, disturbed]


def _measure_tasks(version: Version, chance: Random) -> list[Measure]:
    """Let a busy pharmacy stop after three weeks, among small dispensers that ignore every reminder."""
    busy = BUSY_AT_PICKUP.make_pharmacy(0, _SIX_WEEKS, chance)
    del busy.submissions[21:]
    nonresident = Pharmacy(1, "nothing to report", _SIX_WEEKS, [], set())
    small = [
        ROUTINES_WITHOUT_ZERO_REPORTS[number % 2].make_pharmacy(number, _SIX_WEEKS, chance)
        for number in range(2, 2 + _SMALL_DISPENSERS)
    ]
    silent = [Pharmacy(number, "silent", _SIX_WEEKS, [], set()) for number in range(100, 200)]
    for pharmacy in silent[::2]:  # The others have never reported.
        pharmacy.submissions.append(Submission(_FIRST_DAY + 2, NIGHTLY_FILE_HOUR, [Fill(2, _FIRST_DAY + 1)]))

    script = Script()
    for pharmacy in (busy, nonresident, *small, *silent):
        add_pharmacy(script, pharmacy)
    called_day = _SIX_WEEKS[14]
    exemption = {"dispenser": nonresident.dea, "exemption": "nothing_to_report", "from_on": str(to_date(_FIRST_DAY))}
    script.add_message(called_day, OFFICE_HOUR, "dispenser.exemption_declared", exemption)
    for monday in _SIX_WEEKS[::7]:
        script.add(monday, JOBS_HOUR, "run_jobs", features=("dispensing",))
    step = script.add(_SIX_WEEKS[-1], JOBS_HOUR, "read_list", request={"list": "today", "only": "overdue-submissions"})
    transcript = version.play(script)

    tasks = [row["reference"] for page in transcript.results[step] for row in page["rows"]]
    place = Measure("place of a busy pharmacy that has stopped, among all tasks", "1")
    place.add("", tasks.index(busy.dea) + 1, len(tasks))
    small_tasks = Measure("small dispensers that send every fill, but ignore reminders, and become a task", "0")
    unreminded = Measure("such dispensers that get no reminder", "0")
    for pharmacy in small:
        small_tasks.add("", pharmacy.dea in tasks)
        unreminded.add("", not observe(pharmacy, transcript).reminders)
    endless = Measure("nonresident pharmacies with nothing to report that are still followed up after a call", "0")
    endless.add("", nonresident.dea in tasks or max(observe(nonresident, transcript).reminders) > called_day)
    return [place, small_tasks, unreminded, endless]


def _measure_forms(version: Version) -> Measure:
    """Let a pharmacy with five missing periods answer for its whole month."""
    fills = [Fill(number, _SIX_WEEKS[day]) for number, day in enumerate((3, 9, 15, 22), start=1)]
    pharmacy = Pharmacy(
        0, "", _SIX_WEEKS, [Submission(fill.filled_day, OFFICE_HOUR, [fill]) for fill in fills], set(fills)
    )
    script = Script()
    add_pharmacy(script, pharmacy)
    month = {"dispenser": pharmacy.dea, "from_on": str(to_date(_FIRST_DAY)), "to_on": str(to_date(_SIX_WEEKS[29]))}
    step = script.add(
        _SIX_WEEKS[30], OFFICE_HOUR, "report_zeros", period=month, contact=pharmacy.email, sender=pharmacy.sender
    )
    forms = Measure("forms to answer for a month, of its missing periods", "1")
    forms.add("", *version.play(script).results[step])
    return forms


def _measure_sale(version: Version) -> Measure:
    """After a change of the DEA number, void one fill and resend another under each number."""
    fills = [Fill(number, _FIRST_DAY + 1) for number in range(2, 6)]
    voided, resent = fills[:2], fills[2:]
    pharmacy = Pharmacy(0, "sold", _SIX_WEEKS, [Submission(_FIRST_DAY + 1, OFFICE_HOUR, fills)], set(resent))
    new_dea = dispenser(1)["dea"]
    for dea, voided_fill, resent_fill in zip((pharmacy.dea, new_dea), voided, resent, strict=True):
        after_sale = Submission(_FIRST_DAY + 3, OFFICE_HOUR, dea=dea, may_be_rejected=True)
        pharmacy.submissions += [
            replace(after_sale, fills=[voided_fill], status=VOID),
            replace(after_sale, fills=[resent_fill]),
        ]
    script = Script()
    script.add_account("doctor", PRESCRIBER, dea="AS1234563")
    add_pharmacy(script, pharmacy)
    entry = {"dea": new_dea, "name": pharmacy.name, "dispenser_kind": "pharmacy", "contact_email": pharmacy.email}
    script.add_message(_FIRST_DAY + 2, OFFICE_HOUR, "dispenser.changed", entry | {"dispenser": pharmacy.dea})
    step = script.add(_FIRST_DAY + 4, JOBS_HOUR, "read_report", user="doctor", typed=name_patient(pharmacy, fills[0]))
    shown = Counter(version.play(script).results[step]["prescriptions"])
    wrong = Measure("fills that are doubled, or survive their void, after a sale", "0")
    for fill in fills:
        wrong.add("resent" if fill in resent else "voided", shown[str(fill.number)] != (fill in pharmacy.fills))
    return wrong


def _measure_cautions(version: Version, chance: Random) -> list[Measure]:
    """Read reports every 30 days for a year. Three retail pharmacies close for snow, and two lose a day. Nobody answers."""
    year = range(-360, 1)
    reading_days = year[30::30]
    open_days = [day for day in year[1:-1] if is_business_day(day)]
    snow_day = (date(2026, 1, 26) - TODAY).days
    pharmacies = []
    for number in range(_RETAIL_PHARMACIES):
        filled_days = [day for day in open_days if number >= 3 or day != snow_day]
        lost_day = chance.choice(open_days[1:]) if number in (3, 4) else None
        pharmacies.append(_report_before_readings(number, year, filled_days, reading_days, lost_day))
    for number in range(_RETAIL_PHARMACIES, _RETAIL_PHARMACIES + _SMALL_DISPENSERS):
        filled_days = [open_days[0], *(day for day in open_days[1:] if chance.random() < 0.3)]
        pharmacies.append(_report_before_readings(number, year, filled_days, reading_days, lost_day=None))
    script = Script()
    script.add_account("doctor", PRESCRIBER, dea="AS1234563")
    for pharmacy in pharmacies:
        add_pharmacy(script, pharmacy)
    for day in reading_days:
        script.add(day, JOBS_HOUR, "run_jobs", features=())
        script.add(day, JOBS_HOUR, "read_report", user="doctor", typed=WATCHED_PATIENT)
    transcript = version.play(script)

    cautioned = Measure("patient reports with a caution about missing days at the top")
    true = Measure("of those, reports whose pharmacy really lacks fills")
    for pharmacy in pharmacies:
        is_retail = pharmacy.number < _RETAIL_PHARMACIES
        kind, reports = ("retail pharmacy", _REPORTS_PER_RETAIL_PHARMACY) if is_retail else ("small dispenser", 1)
        caution_days = observe(pharmacy, transcript).cautions
        cautioned.add(kind, reports * len(caution_days), reports * len(reading_days))
        for day in caution_days:
            true.add(kind, reports * any(fill.filled_day < day for fill in pharmacy.find_missing_fills()), reports)
    return [cautioned, true]


def _report_before_readings(
    number: int, days: range, filled_days: Sequence[int], reading_days: range, lost_day: int | None
) -> Pharmacy:
    """Return a pharmacy with one fill on each of these days. A file before each reading gives the same reports as daily files."""
    fills = [Fill(fill_number, day) for fill_number, day in enumerate(filled_days, start=1)]
    files = []
    for day in reading_days:
        if sent := [
            fill for fill in fills if day - reading_days.step <= fill.filled_day < day and fill.filled_day != lost_day
        ]:
            files.append(Submission(day, NIGHTLY_FILE_HOUR, sent))
    return Pharmacy(number, "", days, files, set(fills))

"""Compare the follow-up on dispensers, as its readers see it, with the fills that are really missing."""

import json
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import date
from typing import Any

from bench.warnings.notifications.incidents import Harm
from bench.warnings.notifications.measures import Measure
from bench.warnings.notifications.pharmacies import Pharmacy
from bench.warnings.notifications.script import YEAR, Transcript, to_date
from bench.warnings.notifications.seasons import Case

_FOLLOW_UP_PAGES = ("admin_pharmacy", "admin_file")
"""The sections of the administrators' daily email that follow up on reporting link to these pages."""


@dataclass
class Observation:
    """The days on which people were told something about one dispenser."""

    reminders: list[int] = field(default_factory=list)
    """A daily job emailed the dispenser. The file status report that answers each submission is not counted."""
    cautions: set[int] = field(default_factory=set)
    """A patient report had a caution that named it."""
    tasks: set[int] = field(default_factory=set)
    """The administrators' email asked them to follow up on it."""
    standing: set[int] = field(default_factory=set)
    """The administrators' standing list of low-volume dispensers had it."""
    volume_tasks: set[int] = field(default_factory=set)
    """The administrators' email showed a fall in its volume."""
    listings: set[int] = field(default_factory=set)
    """The administrators' list of late dispensers had it."""
    reported_through: date = date.max
    """The date that the last patient report showed. If it showed none, it set no limit."""

    @property
    def follow_up_days(self) -> set[int]:
        """Return the days on which anybody was told that data is missing."""
        return {*self.reminders, *self.cautions, *self.tasks, *self.standing, *self.listings}


def observe(pharmacy: Pharmacy, transcript: Transcript) -> Observation:
    """Collect what the emails, lists and patient reports of a transcript say about a dispenser."""
    seen = Observation()
    for step, result in transcript.results.items():
        if step.action == "run_jobs":
            for email in result:
                _read_email(pharmacy, email, step.day, seen)
        elif step.action == "read_list" and step.arguments["request"]["list"] == "today":
            if any(page["is_standing"] and pharmacy.dea in json.dumps(page["rows"]) for page in result):
                seen.standing.add(step.day)
        elif step.action == "read_list" and any(row["number"] == pharmacy.dea for row in result):
            seen.listings.add(step.day)
        elif step.action == "read_report":
            if any(pharmacy.name in caution for caution in result["cautions"]):
                seen.cautions.add(step.day)
            seen.reported_through = date.fromisoformat(result["reported_through"].get(pharmacy.dea, str(date.max)))
    return seen


def _read_email(pharmacy: Pharmacy, email: dict[str, Any], day: int, seen: Observation) -> None:
    if email["recipient"] == pharmacy.email:
        seen.reminders.append(day)
    elif email["template"] == "administrators.digest":
        for section in email["variables"]["sections"]:
            rows = json.dumps(section["rows"])
            if section["page"] in _FOLLOW_UP_PAGES and (pharmacy.dea in rows or pharmacy.sender in rows):
                if "low-volume" in section["title"]:
                    seen.standing.add(day)
                else:
                    (seen.volume_tasks if "volume" in section["title"] else seen.tasks).add(day)


def measure_pharmacies(observed: Iterable[tuple[Case, Observation]]) -> list[Measure]:
    """Return the figures. A loss is followed up if it causes a reminder, a task or standing row, and a lasting caution."""
    followed = Measure("lost or failed files that are followed up, if a day has no other evidence", "all")
    missed = Measure("all lost or failed files that are not followed up, by routine")
    stuck = Measure("stuck or silent exports that cause a reminder, and a task or standing row", "all")
    overstated = Measure('patient reports whose "Reported through" includes a lost day without evidence', "0")
    disturbed = Measure("dispensers that follow the rules, but get a reminder, a caution or a task", "0")
    still_open = Measure("follow-ups that are still open a day after all the data has arrived", "0")
    fallen = Measure("falls in volume that are shown to administrators, and to nobody else", "all")
    for case, seen in observed:
        pharmacy = case.pharmacy
        lost_days = pharmacy.find_days_without_evidence()
        is_escalated = bool(seen.reminders and (seen.tasks or seen.standing))
        if case.harm is Harm.NONE:
            disturbed.add(pharmacy.incident or pharmacy.routine, bool(seen.follow_up_days or seen.volume_tasks))
        elif case.harm is Harm.LOW_VOLUME:
            fallen.add(pharmacy.incident, bool(seen.volume_tasks) and not seen.follow_up_days)
        elif case.harm is Harm.NO_NEW_FILLS:
            stuck.add(pharmacy.incident, is_escalated)
        elif pharmacy.find_missing_fills():
            is_followed_up = is_escalated and pharmacy.days[-1] in seen.cautions
            missed.add(pharmacy.routine, not is_followed_up)
            if lost_days:
                followed.add(pharmacy.incident, is_followed_up)
        else:
            complete_day = _find_complete_day(pharmacy)
            still_open.add(pharmacy.incident, any(day > complete_day for day in seen.follow_up_days))
        if lost_days:
            overstated.add(pharmacy.incident, seen.reported_through >= to_date(min(lost_days)))
    return [followed, missed, stuck, overstated, disturbed, still_open, fallen]


def _find_complete_day(pharmacy: Pharmacy) -> int:
    """Return the day on which an incident was repaired. Without a repair, routine files have made up for it."""
    if pharmacy.recovered_day is not None:
        return pharmacy.recovered_day
    failed_days = [submission.day for submission in pharmacy.submissions if submission.damage]
    return max(failed_days) + 1 if failed_days else pharmacy.days[0]


def measure_emails(pharmacies: Iterable[Pharmacy], transcript: Transcript) -> list[Measure]:
    """Return the number of reminders that each pharmacy got in a year, out of the days of the year."""
    measures = []
    for pharmacy in pharmacies:
        reminders = Measure(f"reminders in a year without zero reports, {pharmacy.routine}", "at most 110")
        reminders.add(pharmacy.routine, len(observe(pharmacy, transcript).reminders), len(YEAR))
        measures.append(reminders)
    return measures

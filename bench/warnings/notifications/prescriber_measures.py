"""Compare the missed reviews and the review reminders with what the prescribers really did."""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from bench.warnings.notifications.measures import Measure
from bench.warnings.notifications.prescribers import (
    IGNORES_REMINDERS,
    MISSED_REVIEW_WINDOW_DAYS,
    NOTICE_DAYS,
    REVIEW_INTERVAL_DAYS,
    Practice,
    Searches,
    Treatment,
)
from bench.warnings.notifications.script import YEAR, Email, Transcript

_SEARCHES_UNDER_REPORTED_NAME = (Searches.ALWAYS, Searches.THROUGH_DELEGATE)
_PROLONGED_DAYS = 90


@dataclass(frozen=True)
class Month:
    """One practice in one reading of the administrators' list of prescriptions without a review."""

    reviewed: int
    """The prescriptions that really had a review in time."""
    unreviewed: int
    """The prescriptions that really had none."""
    listed: int
    """The prescriptions that the list counts as unreviewed."""

    @property
    def excess(self) -> int:
        """Return the number of reviewed prescriptions that are listed."""
        return max(self.listed - self.unreviewed, 0)

    @property
    def shortfall(self) -> int:
        """Return the number of unreviewed prescriptions that are not listed."""
        return max(self.unreviewed - self.listed, 0)


def measure_missed_reviews(practices: Sequence[Practice], transcript: Transcript) -> list[Measure]:
    exact = Measure("prescriptions counted as unreviewed despite a search under the reported name", "0")
    realistic = Measure("the same, with realistic spelling differences")
    named = Measure("practices that always search, and are listed to administrators")
    overlooked = Measure("prescriptions with no search that are counted as reviewed", "0")
    for practice in practices:
        behavior = practice.behavior
        months = list(compare_months(practice, transcript))
        reviewed = sum(month.reviewed for month in months)
        unreviewed = sum(month.unreviewed for month in months)
        excess = sum(month.excess for month in months)
        shortfall = sum(month.shortfall for month in months)
        if unreviewed:
            overlooked.add(behavior.name, shortfall, unreviewed)
        if behavior.searches in (Searches.UNDER_ANOTHER_SPELLING, Searches.WITHOUT_OPENING_ANOTHER_SPELLING):
            realistic.add(behavior.name, excess, reviewed)
        elif (reviewed or excess) and behavior.searches is not Searches.ALWAYS_BUT_PHARMACY_MISSPELLS:
            exact.add(behavior.name, excess, reviewed)
            realistic.add("chart and pharmacy agree", excess, reviewed)
        if behavior.searches in (*_SEARCHES_UNDER_REPORTED_NAME, Searches.UNDER_ANOTHER_SPELLING):
            named.add(behavior.name, excess > 0)
    return [exact, realistic, named, overlooked]


def measure_misspellings(practices: Sequence[Practice], transcript: Transcript) -> Measure:
    measure = Measure("prescriptions counted as unreviewed where a pharmacy has a typo or nickname")
    for practice in practices:
        if practice.behavior.searches is Searches.ALWAYS_BUT_PHARMACY_MISSPELLS:
            for month in compare_months(practice, transcript):
                measure.add(practice.behavior.name, month.excess, month.reviewed)
    return measure


def compare_with_baseline(practices: Sequence[Practice], transcript: Transcript, baseline: Transcript) -> list[Measure]:
    misspelled = Measure("false missed reviews from a pharmacy's typo or nickname, of the baseline's", "at most 25%")
    misspelled.add("", *(measure_misspellings(practices, run).counts.total() for run in (transcript, baseline)))
    cpu_time = Measure("milliseconds of CPU time in the projection, of the baseline's", "at most 110%")
    cpu_time.add("", _find_projection_ms(transcript), _find_projection_ms(baseline))
    return [misspelled, cpu_time]


def _find_projection_ms(transcript: Transcript) -> int:
    (seconds,) = (result for step, result in transcript.results.items() if step.action == "read_projection_seconds")
    return round(float(seconds) * 1000)


def compare_months(practice: Practice, transcript: Transcript) -> Iterator[Month]:
    for list_day, sections in transcript.find_lists().items():
        reviewed = unreviewed = 0
        for treatment in practice.treatments:
            review_days = _find_review_days(treatment, transcript)
            for prescription in treatment.prescriptions:
                is_reported = prescription.filled_day < list_day
                if not is_reported or prescription.written_day <= list_day - MISSED_REVIEW_WINDOW_DAYS:
                    continue
                if prescription.written_day in review_days or prescription.written_day - 1 in review_days:
                    reviewed += 1
                else:
                    unreviewed += 1
        yield Month(reviewed, unreviewed, _count_listed(practice, sections))


def _find_review_days(treatment: Treatment, transcript: Transcript) -> list[int]:
    """Return the days of the searches, except those in which the user saw the patient listed and opened no report."""
    return [search.day for search in treatment.searches if transcript.results[search] != "not_opened"]


def _count_listed(practice: Practice, sections: Sequence[Mapping[str, Any]]) -> int:
    """Add up the rows that name an account of the practice, or a number that its records have."""
    account_ids = {prescriber.account_id for prescriber in practice.prescribers}
    numbers = {prescriber.reported_as["dea"] for prescriber in practice.prescribers}
    numbers |= {prescriber.reported_as["npi"] for prescriber in practice.prescribers}
    listed = 0
    for section in sections:
        if section["left_out"]:
            raise SystemExit("The list of prescriptions without a review is too long to be shown completely.")
        for row in section["rows"]:
            if row.get("reference") in account_ids or any(number in row["text"] for number in numbers):
                listed += int(re.search(r"(\d+) prescription", row["text"])[1])
    return listed


def measure_reminders(practices: Sequence[Practice], transcript: Transcript) -> list[Measure]:
    volume = Measure("emails to a prescriber who ignores 50 long-term patients, of the days in the year", "at most 100")
    announced = Measure("due reviews announced on the due date, and in each week of the 14 days before", "all")
    needless = Measure("prescribers who always search under the reported name, and get a reminder")
    unwarned = Measure("overdue reviews without an earlier email, although the known fills required the review", "0")
    heeded = Measure("emails to a prescriber who acts on them, of the days in the year", "at most 50")
    emails_by_recipient = transcript.group_emails_by_recipient("review.due_digest")
    for practice in practices:
        behavior = practice.behavior
        due_days_by_account = defaultdict(list)
        overdue_days_by_account = defaultdict(list)
        for treatment in practice.treatments:
            # A search under another spelling that leads to no report moves no due date.
            is_credited = behavior.searches is not Searches.WITHOUT_OPENING_ANOTHER_SPELLING
            review_days = sorted(_find_review_days(treatment, transcript)) if is_credited else []
            for due_day in _find_due_days(treatment, review_days):
                due_days_by_account[treatment.prescriber.account_id].append(due_day)
                if due_day not in review_days and _is_foreseeable(treatment, due_day):
                    overdue_days_by_account[treatment.prescriber.account_id].append(due_day)
        for prescriber in practice.prescribers:
            emails = emails_by_recipient[prescriber.email]
            due_days = due_days_by_account[prescriber.account_id]
            for due_day in due_days:
                announced.add(behavior.name, _is_announced(due_day, due_days, emails))
            overdue_days = overdue_days_by_account[prescriber.account_id]
            for due_day in overdue_days:
                is_warned = any(_counts_all(email, overdue_days) for email in _select_notices(emails, due_day))
                unwarned.add(behavior.name, not is_warned)
            if behavior.searches is Searches.WHEN_REMINDED:
                heeded.add(behavior.name, len(emails), len(YEAR))
            if behavior is IGNORES_REMINDERS:
                volume.add(behavior.name, len(emails), len(YEAR))
            if behavior.searches in _SEARCHES_UNDER_REPORTED_NAME:
                needless.add(behavior.name, bool(emails))
    return [volume, announced, needless, unwarned, heeded]


def _is_foreseeable(treatment: Treatment, due_day: int) -> bool:
    """Return whether the fills that were reported by the morning of the due date made the treatment continuous or prolonged."""
    known = [prescription for prescription in treatment.prescriptions if prescription.filled_day < due_day]
    return len(known) > 1 or any(prescription.days_supply >= _PROLONGED_DAYS for prescription in known)


def _find_due_days(treatment: Treatment, review_days: Sequence[int]) -> list[int]:
    """Return the days on which a review fell due while the patient was still being treated."""
    last_prescription = treatment.prescriptions[-1]
    last_supply_day = last_prescription.filled_day + last_prescription.days_supply - 1
    first_prescription = treatment.prescriptions[0]
    has_initial_review = any(day <= first_prescription.filled_day for day in review_days)
    starts = review_days if has_initial_review else [first_prescription.filled_day, *review_days]
    due_days = []
    for start in starts:
        due_day = start + REVIEW_INTERVAL_DAYS
        is_reviewed_earlier = any(start < day < due_day for day in review_days)
        if not is_reviewed_earlier and due_day <= last_supply_day and due_day in YEAR:
            due_days.append(due_day)
    return due_days


def _is_announced(due_day: int, all_due_days: Sequence[int], emails: Sequence[Email]) -> bool:
    """Return whether emails came on the due date and in each of the two weeks before it, and all of them counted the review."""
    relevant_emails = _select_notices(emails, due_day)
    if not all(_counts_all(email, all_due_days) for email in relevant_emails):
        return False
    days_ahead = {due_day - email.day for email in relevant_emails}
    has_first_week = any(days > 7 for days in days_ahead)
    has_second_week = any(1 <= days <= 7 for days in days_ahead)
    return has_first_week and has_second_week and 0 in days_ahead


def _select_notices(emails: Sequence[Email], due_day: int) -> list[Email]:
    return [email for email in emails if due_day - NOTICE_DAYS <= email.day <= due_day]


def _counts_all(email: Email, due_days: Sequence[int]) -> bool:
    """Return whether an email's number is at least that of the reviews that are really due soon. It names no patient."""
    due_soon = sum(email.day <= day <= email.day + NOTICE_DAYS for day in due_days)
    return int(email.variables["due_count"]) >= due_soon

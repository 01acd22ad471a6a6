"""The headings of the administrators' daily email, with the number of lines under each (rule 11)."""

from datetime import date, datetime, timedelta

from tests.simulation.model.book import ENDED
from tests.simulation.model.calendar import DAY, NEW_YORK, is_business_day
from tests.simulation.model.effects import Parts
from tests.simulation.model.joining import OURS

RULE_OF = {
    "Pending registrations": "rule 11", "Registrations past the target review date": "rule 11",
    "Registrations overdue for review": "rule 11", "Open complaints": "rule 25",
    "Users who may no longer be eligible": "rule 22", "Prescribers without an account": "rule 5",
    "Tickets awaiting the help desk": "rule 74", "Overdue submissions": "rule 42",
    "Overdue submissions from low-volume dispensers": "rule 42",
    "Submissions with uncorrected errors": "rule 47", "Patient alerts to review": "rule 28",
    "Denied patient searches": "rule 24",
    "Prescribers with no matching PMP search": "rule 51",
}  # fmt: skip
"""The headings that are laid beside the system's, and their rules."""


def listed(of: Parts, today: date) -> dict[str, int]:
    """Return the number of lines under each heading that has some."""
    found = _registrations(of, today) | _help_desk(of, today) | _records(of, today)
    found["Users who may no longer be eligible"] = len(of.suspensions.in_question)
    found["Prescribers without an account"] = len(of.inviting.without_account(today))
    return {heading: number for heading, number in found.items() if number}


def _registrations(of: Parts, today: date) -> dict[str, int]:
    """Count registrations that are late (14 days) and overdue (21 days) (rule 11)."""
    ours = [one for one in of.joining.book.registrations.values() if one.state not in ENDED and one.state in OURS]
    days = [(today - one.since).days for one in ours]
    return {
        "Pending registrations": sum(number <= 14 for number in days),
        "Registrations past the target review date": sum(14 < number <= 21 for number in days),
        "Registrations overdue for review": sum(number > 21 for number in days),
    }


def _help_desk(of: Parts, today: date) -> dict[str, int]:
    midnight = datetime(today.year, today.month, today.day, tzinfo=NEW_YORK)
    return {
        "Open complaints": sum(state != "closed" for state in of.desk.cases.values()),
        "Tickets awaiting the help desk": sum(
            ticket.has_new_reply
            or not ticket.is_answered
            or any(target.ended_at is None and target.due_at <= midnight for target in ticket.targets)
            for ticket in of.desk.tickets.values()
            if ticket.state == "open"
        ),
    }


def _records(of: Parts, today: date) -> dict[str, int]:
    reporting, reviewing = of.reporting, of.reviewing
    late = {
        one.submission for one in reporting.errors
        if not one.is_corrected and 7 < (today - one.reported_on).days <= 38
    }  # fmt: skip
    unreported = [
        problem for problem in reporting.unreported if problem.is_failed_file and (today - problem.reported_on).days > 7
    ]
    recent = [line for line in reporting.current_records() if today - timedelta(days=30) <= line.written_on <= today]
    overdue = [name for name in reporting.dispensers if reporting.days_overdue(name, today) > 5]
    small = [name for name in overdue if reporting.has_low_volume(name, today)]
    last_business_day = today - DAY
    while not is_business_day(last_business_day):
        last_business_day -= DAY
    denied = {(who, why) for day, who, why in reviewing.refusals if last_business_day <= day < today}
    return {
        "Overdue submissions": len(overdue) - len(small),
        "Overdue submissions from low-volume dispensers": len(small),
        "Submissions with uncorrected errors": len(late) + len(unreported),
        "Patient alerts to review": sum(1 <= (today - reviewing.posted_on[one]).days <= 30 for one in reviewing.alerts),
        "Denied patient searches": len(denied),
        "Prescribers with no matching PMP search": len(reviewing.listed(recent)),
    }

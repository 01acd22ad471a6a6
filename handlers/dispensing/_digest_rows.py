"""Word the digest's rows about dispensers, for the Dashboard or for the email.

The Dashboard shows a row's ``name`` as a link to its ``reference``. The email has no such links, so its text says who is meant:

* Dashboard: [Main Street Pharmacy] no data reported for March 3, 2026; 860-555-0100
* Email: Main Street Pharmacy (AB1234563), 860-555-0100: no data reported for March 3, 2026
"""

from collections.abc import Collection, Mapping
from datetime import date
from functools import partial

from handlers.digest import DigestContext, DigestEntry
from handlers.dispensing.days.coverage import summarize_periods
from handlers.dispensing.days.deadlines import Overdue
from handlers.dispensing.days.volume import VolumeFall
from handlers.program.dates import format_count
from messages.values.date_display import format_date
from store.dispensing import dispensers
from store.dispensing.dispensers import DispenserHistory
from store.dispensing.submissions import AwaitingRegistration, RegisterRejections
from store.dispensing.treatment_statuses import PossibleProgram

_TASK_DAILY_FILLS_MIN = 3
"""A dispenser with only one or two fills on its reported days most likely had none on its missing days."""
_PROTECTION_REASONS = {
    "records": "its own records say that it is a treatment program, or report methadone for opioid dependence",
    "shared": "it has reported with the NPI or NCPDP number of a dispenser that is or may be a treatment program",
    "imported": "an imported file lists it as a treatment program",
    "exemption": "it was given the exemption of a treatment program",
    "omitted": "it was listed as a treatment program until its entry was changed",
}


async def load_pharmacy_names(context: DigestContext, numbers: Collection[str]) -> Mapping[str, str]:
    """Return the name of the registered pharmacy for each of these numbers that has one."""
    register = await dispensers.load_by_number(context.tx, numbers) or {}
    return {number: dispenser.name for number, dispenser in register.items()}


def describe_possible_program(context: DigestContext, program: PossibleProgram) -> DigestEntry:
    """Return the row of a registered dispenser that may be a treatment program."""
    reason = _PROTECTION_REASONS[program.status]
    text = reason[0].upper() + reason[1:] if context.is_dashboard else f"{program.name}: {reason}"
    return DigestEntry(text, reference=program.number, name=program.name)


def describe_unregistered(context: DigestContext, pharmacy: RegisterRejections, name: str | None) -> DigestEntry:
    """Return the row of a pharmacy whose records were rejected while it was not registered."""
    state = "now registered" if pharmacy.is_registered else "not registered"
    records = f"{format_count(pharmacy.records, 'record')} rejected since {format_date(pharmacy.reported_on)}"
    entry = partial(DigestEntry, item=f"{pharmacy.dispenser} {pharmacy.sender}", since=pharmacy.reported_on)
    if context.is_dashboard:
        text = f"{records} (submitted by {pharmacy.sender}); the pharmacy is {state}"
        return entry(text, reference=pharmacy.dispenser, name=name or f"Pharmacy ID {pharmacy.dispenser}")
    label = f"{name} ({pharmacy.dispenser}, {state})" if name else f"{pharmacy.dispenser} ({state})"
    return entry(f"{label}, submitted by {{by}}: {records}", by=pharmacy.sender)


def describe_waiting(context: DigestContext, waiting: AwaitingRegistration) -> DigestEntry:
    """Return the row of an unregistered number whose submissions are deferred."""
    last_day = format_date(context.policy.local_date(waiting.gives_up_at))
    text = f"{format_count(waiting.submissions, 'submission')} by {waiting.sender}, waiting until {last_day}"
    return DigestEntry(text, reference=waiting.number, name=f"Pharmacy ID {waiting.number}")


def has_low_volume(overdue: Overdue) -> bool:
    """Return whether an overdue dispenser has so few fills that nobody needs to call it."""
    return overdue.daily_fills is not None and overdue.daily_fills < _TASK_DAILY_FILLS_MIN


def describe_overdue(context: DigestContext, overdue: Overdue) -> DigestEntry:
    """Return the row of a dispenser with missing days."""
    contact = _join(", ", overdue.contact_phone, overdue.contact_email)
    problem = f"no data reported for {summarize_periods(overdue.periods)}"
    is_task = not has_low_volume(overdue)
    if is_task and overdue.missing_fills:
        problem += f" (about {overdue.missing_fills:,.0f} prescriptions)"
    if overdue.postponed:
        problem += (
            f"; data for {summarize_periods(overdue.postponed)} may be in a submission that we have not processed yet"
        )
    entry = partial(DigestEntry, item=overdue.dispenser, since=overdue.due_on, is_late=is_task)
    if context.is_dashboard:
        return entry(_join("; ", problem, contact), reference=overdue.number, name=overdue.name)
    if not is_task:  # A large site's Dashboard shows the email's rows of a standing list, so they need their link.
        return entry(f"{_join(', ', overdue.name, contact)}: {problem}", reference=overdue.number)
    whom_to_call = _join(", ", f"{overdue.name} ({overdue.number})", contact)
    return entry(f"{whom_to_call}: {problem}")


def describe_volume_fall(context: DigestContext, fall: VolumeFall, monday: date) -> DigestEntry:
    """Return the row of a pharmacy that reported far fewer fills than usual in the week from ``monday``."""
    volume = f"{format_count(fall.fills, 'prescription')} in the week of {format_date(monday)}, usually {fall.usual_fills:,.0f}"
    return describe_call(context, fall.pharmacy, volume, task=fall.pharmacy.dispenser, newest=monday.isoformat())


def describe_call(
    context: DigestContext, pharmacy: DispenserHistory, problem: str, *, task: str = "", newest: str = ""
) -> DigestEntry:
    """Return a task for which an administrator calls a pharmacy."""
    contact = _join(", ", pharmacy.contact_phone, pharmacy.contact_email)
    entry = partial(DigestEntry, task=task, newest=newest, item=task or pharmacy.dispenser)
    if context.is_dashboard:
        return entry(_join("; ", problem, contact), reference=pharmacy.number, name=pharmacy.name)
    whom_to_call = _join(", ", f"{pharmacy.name} ({pharmacy.number})", contact)
    return entry(f"{whom_to_call}: {problem}")


def describe_unreachable_sender(context: DigestContext, sender: str, files: int) -> DigestEntry:
    """Return the row of a sender whose file status reports went to nobody."""
    text = f"{format_count(files, 'file status report')} not sent"
    entry = partial(DigestEntry, item=sender, newest=context.today.isoformat())  # Each email has other files.
    return entry(text, reference=sender, name=sender) if context.is_dashboard else entry(f"{sender}: {text}")


def _join(separator: str, *parts: str) -> str:
    return separator.join(part for part in parts if part)

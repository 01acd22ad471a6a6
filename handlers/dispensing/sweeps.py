"""Send daily reminders of open errors and of overdue submissions (rules 42, 47 in docs/rules.md).

An open error is a rejected record, a failed file or a period of missing days that nobody has corrected yet. A sender is
the broker user that submitted the data. These scheduled jobs are generators: each ``yield`` ends one step of the work.
With ``waits_for_reports``, a job starts only after the submissions that arrived before its scheduled time are processed.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from datetime import timedelta

from pydantic import JsonValue

from handlers.context import Context, Programme
from handlers.dispensing.deadlines import Overdue, iter_overdue_dispensers
from handlers.dispensing.failed_files import merge_failed_files, name_file
from handlers.dispensing.parsing import build_check_rules
from handlers.dispensing.reports import format_pharmacy_numbers
from handlers.program.dates import describe_periods, is_business_day
from handlers.program.schedule import DAILY_TIMES
from handlers.sweeps import daily
from messages.message import normalize_address
from store.dispensing import dispensers, publishers, reporting_gaps, submissions
from store.dispensing.dispensers import Dispenser
from store.dispensing.submissions import UncorrectedSubmission

_FAULT_FACTS = ("check", "prescription", "fill_date", "field", "message", "for_vendor")
_ROWS_MAX = 5000
"""A notification cannot have more rows (notifier/template_variables.py)."""


@daily(DAILY_TIMES["error_reminders"], waits_for_reports=True)
async def error_reminders(context: Context) -> AsyncIterator[None]:
    """Send daily reminders about uncorrected errors for one week, in a single email per address (rule 47)."""
    errors_by_address: dict[str, list[UncorrectedSubmission]] = {}
    spellings: dict[str, str] = {}  # The first spelling of each normalized address, so that a person gets one email.
    async for page in _load_due_errors(context):
        register = await dispensers.load_by_number(context.tx, {error.dispenser for error in page}) or {}
        # A sender is either in the settings, or was added with ``pmp publishers add`` and is stored in the database.
        possibly_added = context.programme.publishers.may_be_added(error.sender for error in page)
        added_senders = await publishers.select_active(context.tx, possibly_added)
        for error in page:
            may_send = error.sender in added_senders or _may_send(context.programme, error.sender)
            addresses = await _find_recipients(context, error, register.get(error.dispenser), may_send=may_send)
            distinct = {normalize_address(address): address for address in addresses}
            for key, address in distinct.items():
                errors_by_address.setdefault(spellings.setdefault(key, address), []).append(error)
    for address, errors in errors_by_address.items():
        await _send_reminder(context, address, errors)
        yield


async def _load_due_errors(context: Context) -> AsyncIterator[Sequence[UncorrectedSubmission]]:
    """Yield the open errors that get a reminder today, page by page."""
    first_day = context.today - timedelta(days=context.policy.error_reminder_days)
    yesterday = context.today - timedelta(days=1)
    # A foreign sender is one that is not authorized for the pharmacy. If its corrections would be rejected, its errors get no
    # reminder.
    foreign_may_send = build_check_rules(context.policy, context.today).severity("R21.submitter") != "error"
    pages = submissions.page_uncorrected(
        context.tx, reported_from=first_day, reported_to=yesterday, also_foreign=foreign_may_send
    )
    async for page in pages:
        yield page
    # The pages above have the rejected records. These are the failed files and the missing days.
    if unreported := await submissions.load_unreported(context.tx, reported_from=first_day, reported_to=yesterday):
        yield unreported


async def _find_recipients(
    context: Context, error: UncorrectedSubmission, dispenser: Dispenser | None, *, may_send: bool
) -> Sequence[str]:
    """Return who is reminded of an open error. An uploader is left out after they stopped being a contact."""
    # ``error.contact`` is the person who uploaded the file, if any. ``submitters`` has the configured address of each sender.
    sender_address = None if error.contact else context.programme.submitters.get(error.sender)
    if error.problem == "missing_days" and dispenser is not None:
        # Only the pharmacy knows whether it dispensed anything on those days.
        return [*dispenser.contacts, *([sender_address] if sender_address and may_send else [])]
    if not may_send:
        return []
    if sender_address:
        return [sender_address]
    if dispenser is not None and dispenser.contacts:
        return dispenser.contacts
    if error.contact:
        return [error.contact] if await dispensers.load_by_contact(context.tx, error.contact) else []
    return await _find_sender_contacts(context, error)


async def _find_sender_contacts(context: Context, error: UncorrectedSubmission) -> Sequence[str]:
    """Return who stands in for the sender of an error that has no registered pharmacy."""
    address = await publishers.load_contact(context.tx, error.sender)
    if error.problem == "failed_file":  # These are the addresses that were told of the failure.
        if shared_contacts := await dispensers.load_submitter_contacts(context.tx, error.sender):
            return shared_contacts
        address = address or context.programme.submitters.get("*")  # "*" stands for any sender.
    return [address] if address else []


def _may_send(programme: Programme, sender: str) -> bool:
    """Return whether the sender may send records at all (rule 61). A process without a list of publishers does not know."""
    table = programme.publishers
    if not table:
        return True
    return sender in set(table) and any(kind.startswith("dispensation.") for kind in table.kinds_of(sender))


async def _send_reminder(context: Context, address: str, errors: Sequence[UncorrectedSubmission]) -> None:
    record_errors = [error for error in errors if error.problem == "records"]
    other_errors = merge_failed_files(error for error in errors if error.problem != "records")
    listed = sorted([*record_errors, *other_errors], key=lambda error: error.reported_on)
    faults = await submissions.load_open_validation_errors(
        context.tx, [error.seq for error in record_errors], limit=context.policy.faults_listed_max
    )
    template_vars: dict[str, JsonValue] = {
        "errors": sum(error.errors for error in listed),
        "files": [await _describe_error(context, error) for error in listed[:_ROWS_MAX]],
        "faults": [{name: fault.get(name) for name in _FAULT_FACTS} for fault in faults],
    }
    context.notify("submission.error_reminder", address, template_vars)


async def _describe_error(context: Context, error: UncorrectedSubmission) -> dict[str, JsonValue]:
    """Return one row of a reminder.

    ``error.seq`` identifies the submission, ``dispenser`` is the pharmacy's number, and ``errors`` counts its open errors. A
    gap is a period that the pharmacy has not reported.
    """
    last_reminder_on = error.reported_on + timedelta(days=context.policy.error_reminder_days)
    row: dict[str, JsonValue] = {
        "file": name_file(error),
        "pharmacy": error.dispenser or None,
        "errors": error.errors,
        "reported_on": error.reported_on.isoformat(),
        "last_on": last_reminder_on.isoformat(),
    }
    if error.problem == "missing_days":
        gaps = await reporting_gaps.load_for_error(context.tx, error.seq, error.dispenser)
        dates = describe_periods(gap.period for gap in gaps)
        row["file"] = f"Unreported dates: {dates}"  # A site's own template may show only this field.
        row["missing_days"] = dates
    elif error.problem == "failed_file":
        # This is the stored file status report, whose ``faults`` are its errors and warnings.
        reports = await submissions.load_reports(context.tx, [error.seq])
        causes = [fault["message"] for fault in reports[error.seq]["faults"] if fault["severity"] != "warning"]
        row["failure"] = causes[0] if causes else reports[error.seq]["text"]
    return row


@daily(DAILY_TIMES["overdue_dispensers"], waits_for_reports=True)
async def overdue_dispensers(context: Context) -> AsyncIterator[None]:
    """Email overdue dispensers on the first, third and fifth business day after a missed deadline (rule 42)."""
    policy = context.policy
    if not is_business_day(context.today, policy):
        return
    steps = sorted(policy.overdue_notice_days)  # The numbers of business days after which a reminder is due.
    # ``checks_backlog`` would excuse the days whose submissions we have not processed yet. That is unnecessary here: the
    # scheduler has already waited for them, and a manual run with `pmp sweep` is meant not to wait.
    async for page in iter_overdue_dispensers(context.tx, context.today, policy, checks_backlog=False):
        register = await dispensers.load_by_number(context.tx, {dispenser.number for dispenser in page}) or {}
        for dispenser in page:
            if dispenser.business_days < steps[0] or dispenser.number not in register:
                continue
            latest_step = max(step for step in steps if step <= dispenser.business_days)
            for address in register[dispenser.number].contacts:
                _notify_overdue(context, dispenser, address, latest_step)
        yield


def _notify_overdue(context: Context, one: Overdue, address: str, step: int) -> None:
    """Send one email for each missed deadline and step. If the system did not run on the day of a step, it is sent later."""
    context.notify(
        "submission.overdue",
        address,
        {
            "pharmacy": f"{one.name} ({format_pharmacy_numbers(one.dea, one.ncpdp, one.npi)})",
            "missing_from": one.missing_from.isoformat(),
            "due_on": one.due_on.isoformat(),
            "days_overdue": one.business_days,
        },
        # This key prevents a second email for the same deadline and step.
        occasion=f"{one.dispenser}:{one.due_on.isoformat()}:{step}",
        # Each additional contact's key includes the address. The main contact's does not, so changing it sends no second copy.
        is_per_address=address != one.contact_email,
    )

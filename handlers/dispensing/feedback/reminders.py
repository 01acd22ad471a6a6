"""Write the reminders about errors and missing days, and update them just before they are sent (rules 42, 47)."""

from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import replace
from datetime import date, timedelta
from typing import cast

from pydantic import JsonValue

from handlers.context import Context
from handlers.dispensing.days.coverage import summarize_periods
from handlers.dispensing.days.deadlines import Overdue, check_overdue, find_postponed_periods, identify_latest_reminder
from handlers.dispensing.feedback.error_recipients import load_due_errors
from handlers.dispensing.feedback.failed_files import DISCARDED_CHECK, NAMED_RECORDS_MAX, merge_failed_files, name_file
from handlers.program.dates import describe_periods
from handlers.reminders import (
    DAY,
    DAY_AND_ADDRESS,
    NO_LONGER_TRUE,
    REPLACED,
    QueuedEmail,
    Variables,
    Withhold,
    reminder,
)
from handlers.secrets.held_messages import load_held_submissions
from messages.asap.validation_errors import sanitize_identifier
from store.dispensing import dispenser_histories, dispensers, failed_files, submissions
from store.dispensing.dispensers import DispenserHistory, Period
from store.dispensing.failed_files import AwaitedRecord
from store.dispensing.submissions import UncorrectedSubmission
from store.messaging import outbox

_FAULT_FACTS = ("check", "prescription", "fill_date", "field", "message", "for_vendor")
_STATUS_SUFFIXES = {"new": "", "revise": " (revision)", "void": " (void)"}
_ROWS_MAX = 5000
"""A notification cannot have more rows (notifier/template_variables.py)."""
_OVERDUE_KEY = rf"(?P<owner>.+?):(?P<step>{DAY}:\d+(?::\d+)?)(?::.+@.+)?"
"""The dispenser, the missed deadline, the reminder's name and perhaps an address, as in "AB1234563:2026-03-02:5:1"."""


@reminder("submission.error_reminder", key=DAY_AND_ADDRESS)
async def _check_open_errors(email: QueuedEmail) -> Variables | Withhold:
    """Drop the errors that were corrected. An earlier day's reminder is replaced by the next one."""
    error_ids = cast("list[list[str]] | None", email.variables.get("error_ids"))
    if not email.is_from_today or error_ids is None:  # Releases before 0.10.0 stored no IDs.
        return email.keep_if(email.is_from_today)
    listed = {(int(seq), dispenser) for seq, dispenser in error_ids}
    pages = load_due_errors(email, only={seq for seq, _ in listed})
    still_open = [error async for page in pages for error in page if (error.seq, error.dispenser) in listed]
    return {**email.variables, **await describe_errors(email, still_open)} if still_open else NO_LONGER_TRUE


@reminder("submission.overdue", key=_OVERDUE_KEY)
async def _check_missing_days(email: QueuedEmail) -> Variables | Withhold:
    """List only the days that are still missing."""
    history = (await dispenser_histories.load_histories(email.tx, [email.owner])).get(email.owner)
    if history is None:
        return NO_LONGER_TRUE
    postponed = await _find_postponed_periods(email, history)
    overdue = check_overdue(history, email.today, email.policy, excused=postponed)
    if overdue is None:
        return NO_LONGER_TRUE
    if step := name_latest_reminder(email, history, overdue, postponed):
        latest = await outbox.load_series(
            email.tx, [email.replace_in_key("step", f"{overdue.due_on.isoformat()}:{step}")]
        )
        if any(entry.no > email.mail.no for entry in latest):
            return REPLACED
    return {**email.variables, **describe_missing_days(overdue)}


async def _find_postponed_periods(context: Context, history: DispenserHistory) -> list[Period]:
    dispenser = await dispensers.get(context.tx, history.number)
    held = await load_held_submissions(context.tx, context.programme.vault, [history.number])
    return find_postponed_periods(
        history, held.of_dispenser(dispenser) if dispenser else (), context.today, context.policy
    )


def name_latest_reminder(
    context: Context, history: DispenserHistory, overdue: Overdue, postponed: Sequence[Period]
) -> str | None:
    """Return the part of the deduplication key that identifies the latest reminder that is due, or None if none is.

    For example, "5" is the reminder on the fifth business day after the deadline. If days keep going missing, "5:1" follows a
    week later.
    """
    latest = identify_latest_reminder(history, overdue, context.today, context.policy, excused=postponed)
    if latest is None:
        return None
    return f"{latest.step}:{latest.further_week}" if latest.further_week else str(latest.step)


def describe_missing_days(overdue: Overdue) -> dict[str, JsonValue]:
    """Return the template variables that say which days a dispenser has not reported."""
    return {
        "missing_from": overdue.missing_from.isoformat(),
        "due_on": overdue.due_on.isoformat(),
        "days_overdue": max(overdue.business_days, 1),
        "missing_days": summarize_periods(overdue.periods),
        "missing_periods": [describe_periods([missing.period]) for missing in overdue.periods[-_ROWS_MAX:]],
    }


async def describe_errors(context: Context, errors: Sequence[UncorrectedSubmission]) -> dict[str, JsonValue]:
    """Return the template variables of a reminder about these errors."""
    record_errors = [error for error in errors if error.problem == "records"]
    other_errors = merge_failed_files(error for error in errors if error.problem != "records")
    listed = sorted([*_merge_pharmacies(record_errors), *other_errors], key=lambda error: error.reported_on)
    faults = await submissions.load_open_validation_errors(
        context.tx,
        sorted({error.seq for error in record_errors}),
        limit=context.policy.faults_listed_max,
        only={(error.seq, error.dispenser) for error in record_errors},
    )
    awaited = await _load_awaited(context, [error for error in errors if error.problem == "failed_file"])
    return {
        "errors": sum(error.errors for error in listed),
        "files": [await _describe_error(context, error, awaited.get(error.seq, ())) for error in listed[:_ROWS_MAX]],
        "faults": [{name: fault.get(name) for name in _FAULT_FACTS} for fault in faults],
        "error_ids": [[str(error.seq), error.dispenser] for error in errors] if len(errors) <= _ROWS_MAX else None,
    }


def _merge_pharmacies(errors: Sequence[UncorrectedSubmission]) -> list[UncorrectedSubmission]:
    """Return one entry for each file and due date. One that covers several pharmacies has no ``dispenser``."""
    merged: dict[tuple[int, date], UncorrectedSubmission] = {}
    for error in errors:
        key = (error.seq, error.reported_on)
        earlier = merged.get(key)
        merged[key] = replace(error, dispenser="", errors=earlier.errors + error.errors) if earlier else error
    return list(merged.values())


async def _load_awaited(context: Context, errors: Sequence[UncorrectedSubmission]) -> dict[int, set[AwaitedRecord]]:
    """Return what these errors of failed files await, by file. The errors of a file's other pharmacies are left out."""
    awaited: dict[int, set[AwaitedRecord]] = defaultdict(set)
    for error in errors:
        for failed_file in await failed_files.load_open(
            context.tx, [error.dispenser], [error.sender], prescriptions=()
        ):
            if (failed_file.seq, failed_file.number) == (error.seq, error.dispenser):
                awaited[error.seq].update(await failed_files.load_awaited(context.tx, failed_file.no))
    return awaited


async def _describe_error(
    context: Context, error: UncorrectedSubmission, awaited: Collection[AwaitedRecord]
) -> dict[str, JsonValue]:
    """Return one row of a reminder."""
    last_reminder_on = error.reported_on + timedelta(days=context.policy.error_reminder_days)
    row: dict[str, JsonValue] = {
        "file": name_file(error),
        "pharmacy": error.dispenser or None,
        "errors": error.errors,
        "reported_on": error.reported_on.isoformat(),
        "last_on": last_reminder_on.isoformat(),
    }
    if error.problem == "failed_file":
        row |= await _describe_failure(context, error.seq) | _describe_awaited(awaited)
    return row


async def _describe_failure(context: Context, seq: int) -> dict[str, JsonValue]:
    """Return why a file failed, according to its status report."""
    report = (await submissions.load_reports(context.tx, [seq]))[seq]
    causes = [fault["message"] for fault in report["faults"] if fault["severity"] != "warning"]
    variables: dict[str, JsonValue] = {"failure": causes[0] if causes else report["text"]}
    if any(fault["check"] == DISCARDED_CHECK for fault in report["faults"]):
        variables["is_discarded"] = 1
    return variables


def _describe_awaited(awaited: Collection[AwaitedRecord]) -> dict[str, JsonValue]:
    """Return which prescriptions of a failed file must be sent again, and whether its unreadable records must be."""
    records = sorted(record for record in awaited if not record.is_file)
    names = [
        f"{sanitize_identifier(record.prescription_number)}{_STATUS_SUFFIXES[record.status]}" for record in records
    ]
    return {
        "missing_prescriptions": ", ".join(names[:NAMED_RECORDS_MAX]) or None,
        "missing_unnamed": len(names[NAMED_RECORDS_MAX:]),
        "awaits_file": int(any(record.is_file for record in awaited)),
    }

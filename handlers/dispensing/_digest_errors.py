"""List the open errors that remain after their reminders, as rows of the administrators' digest (rule 47).

An error is either a file that failed as a whole, or the rejected records of one pharmacy in one file. Its ``dispenser`` is that
pharmacy's number, which may be empty, and its ``seq`` identifies the file.
"""

from collections.abc import Sequence
from datetime import date, timedelta
from functools import partial

from handlers.digest import DigestContext, DigestEntry
from handlers.dispensing._digest_rows import load_pharmacy_names
from handlers.dispensing.feedback.failed_files import merge_failed_files, name_file
from handlers.program.dates import format_count
from handlers.secrets.held_messages import POSTPONEMENT_MAX, HeldMessages, load_held_submissions
from messages.values.date_display import format_date
from store.dispensing import dispensers, submissions
from store.dispensing.submissions import UncorrectedSubmission


async def list_open_errors(
    context: DigestContext, *, files_from: date, records_from: date, reported_to: date
) -> list[DigestEntry]:
    """Return the rows for failed files, and then those for rejected records. The dates limit when they were first reported."""
    failed_files = await submissions.load_unreported(context.tx, reported_from=files_from, reported_to=reported_to)
    held = await load_held_submissions(context.tx, context.programme.vault)
    due_files = await _drop_postponed(context, failed_files, held)
    entries = await _list_failed_files(context, merge_failed_files(due_files))
    async for page in submissions.page_uncorrected(context.tx, reported_from=records_from, reported_to=reported_to):
        due_errors = await _drop_postponed(context, page, held)
        entries += await _list_rejected_records(context, due_errors)
    return entries


async def _drop_postponed(
    context: DigestContext, errors: Sequence[UncorrectedSubmission], held: HeldMessages
) -> list[UncorrectedSubmission]:
    """Leave out the errors whose timely correction may be a submission that we have failed to process (rule 42)."""
    register = await dispensers.load_by_number(context.tx, {error.dispenser for error in errors}) or {}
    remaining = []
    for error in errors:
        due_on = error.reported_on + timedelta(days=context.policy.error_reminder_days)
        pharmacy = register.get(error.dispenser)
        held_at = held.of_dispenser(pharmacy) if pharmacy else held.of_submitters([error.sender], [error.contact])
        may_be_corrected = any(error.reported_on <= context.policy.local_date(moment) <= due_on for moment in held_at)
        if not may_be_corrected or context.today > due_on + POSTPONEMENT_MAX:
            remaining.append(error)
    return remaining


async def _list_failed_files(context: DigestContext, errors: Sequence[UncorrectedSubmission]) -> list[DigestEntry]:
    names = await load_pharmacy_names(context, {error.dispenser for error in errors})
    return [_describe_failed_file(context, error, names.get(error.dispenser)) for error in errors]


async def _list_rejected_records(context: DigestContext, errors: Sequence[UncorrectedSubmission]) -> list[DigestEntry]:
    names = await load_pharmacy_names(context, {error.dispenser for error in errors})
    entries = []
    for error in errors:
        name = names.get(error.dispenser)
        # If the records have no valid pharmacy number, the file may still name only one pharmacy.
        if not error.dispenser and (only_pharmacy := await submissions.find_only_pharmacy(context.tx, seq=error.seq)):
            _number, name = only_pharmacy
        entries.append(_describe_rejected_records(context, error, name))
    return entries


def _describe_failed_file(context: DigestContext, error: UncorrectedSubmission, name: str | None) -> DigestEntry:
    problem = f"{name_file(error)} failed on {format_date(error.reported_on)} and has not been resubmitted"
    entry = _build_error_entry(error)
    if context.is_dashboard:
        return entry(problem, reference=str(error.seq), name=name or f"File from {error.sender}")
    pharmacy = f"{name} ({error.dispenser})" if name else error.dispenser or "Unknown or multiple pharmacies"
    return entry(f"{pharmacy}, submitted by {{by}}: {problem}", by=error.sender)


def _describe_rejected_records(context: DigestContext, error: UncorrectedSubmission, name: str | None) -> DigestEntry:
    file_label = error.file_name or error.transaction_control
    problem = f"{format_count(error.errors, 'record')} awaiting correction since {format_date(error.reported_on)}"
    entry = _build_error_entry(error)
    if context.is_dashboard:
        unnamed = f"Pharmacy ID {error.dispenser}" if error.dispenser else f"File from {error.sender}"
        return entry(problem, reference=str(error.seq), name=name or unnamed)
    pharmacy = error.dispenser or name or "Multiple pharmacies"
    return entry(f"{pharmacy}, submitted by {{by}}, file {file_label}: {problem}", by=error.sender)


def _build_error_entry(error: UncorrectedSubmission) -> partial[DigestEntry]:
    return partial(DigestEntry, item=f"{error.seq} {error.dispenser}", since=error.reported_on)

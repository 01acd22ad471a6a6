"""List the open errors that remain after their reminders, as rows of the administrators' digest (rule 47).

An error is either a file that failed as a whole, or the rejected records of one pharmacy in one file. Its ``dispenser`` is that
pharmacy's number, which may be empty, and its ``seq`` identifies the file.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from datetime import date, timedelta
from functools import partial
from typing import Final

from handlers.digest import DigestContext, DigestEntry
from handlers.dispensing._digest_rows import load_pharmacy_names
from handlers.dispensing.feedback.failed_files import merge_failed_files, name_file
from handlers.program.dates import format_count
from handlers.secrets.held_messages import POSTPONEMENT_MAX, HeldMessages, load_held_submissions
from messages.values.date_display import format_date
from store.dispensing import dispensers, submissions
from store.dispensing.submissions import UncorrectedSubmission

_NAMED_PHARMACIES_MAX: Final = 3
"""With more, it is quicker to call their sender."""
type _Pharmacies = Mapping[str, str | None]
"""The numbers of a row's pharmacies, each with its name if it is registered. The number of an unknown pharmacy is empty."""


async def list_open_errors(
    context: DigestContext, *, files_from: date, records_from: date, reported_to: date
) -> list[DigestEntry]:
    """Return the rows for failed files, and then those for rejected records. The dates limit when they were first reported."""
    failed_files = await submissions.load_unreported(context.tx, reported_from=files_from, reported_to=reported_to)
    held = await load_held_submissions(context.tx, context.programme.vault)
    due_files = await _drop_postponed(context, failed_files, held)
    entries = await _list_failed_files(context, due_files)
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
    numbers_by_file = defaultdict(list)
    for error in errors:
        numbers_by_file[error.seq].append(error.dispenser)
    entries = []
    for error in merge_failed_files(errors):
        numbers = [error.dispenser] if error.dispenser else numbers_by_file[error.seq]
        entries.append(_describe_failed_file(context, error, {number: names.get(number) for number in numbers}))
    return entries


async def _list_rejected_records(context: DigestContext, errors: Sequence[UncorrectedSubmission]) -> list[DigestEntry]:
    numbers_by_error = {
        error: [part.dispenser for part in await submissions.split_by_pharmacy(context.tx, error)] for error in errors
    }
    names = await load_pharmacy_names(context, set().union(*numbers_by_error.values()))
    entries = []
    for error, numbers in numbers_by_error.items():
        pharmacies = {number: names.get(number) for number in numbers}
        # If the records have no valid pharmacy number, the file may still name only one pharmacy.
        if not error.dispenser and (only_pharmacy := await submissions.find_only_pharmacy(context.tx, seq=error.seq)):
            pharmacies = dict([only_pharmacy])
        entries.append(_describe_rejected_records(context, error, pharmacies))
    return entries


def _describe_failed_file(context: DigestContext, error: UncorrectedSubmission, pharmacies: _Pharmacies) -> DigestEntry:
    problem = f"{name_file(error)} failed on {format_date(error.reported_on)} and has not been resubmitted"
    entry = _build_error_entry(error)
    if context.is_dashboard:
        return entry(problem, reference=str(error.seq), name=_get_only_name(pharmacies) or f"File from {error.sender}")
    return entry(f"{_name_pharmacies(pharmacies)}, submitted by {{by}}: {problem}", by=error.sender)


def _describe_rejected_records(
    context: DigestContext, error: UncorrectedSubmission, pharmacies: _Pharmacies
) -> DigestEntry:
    file_label = error.file_name or error.transaction_control
    problem = f"{format_count(error.errors, 'record')} awaiting correction since {format_date(error.reported_on)}"
    entry = _build_error_entry(error)
    if context.is_dashboard:
        unnamed = f"Pharmacy ID {error.dispenser}" if error.dispenser else f"File from {error.sender}"
        return entry(problem, reference=str(error.seq), name=_get_only_name(pharmacies) or unnamed)
    return entry(f"{_name_pharmacies(pharmacies)}, submitted by {{by}}, file {file_label}: {problem}", by=error.sender)


def _get_only_name(pharmacies: _Pharmacies) -> str | None:
    return next(iter(pharmacies.values())) if len(pharmacies) == 1 else None


def _name_pharmacies(pharmacies: _Pharmacies) -> str:
    """Return whom to call, as in "Elm Drug (AB1234563), Oak Drug (AS1234563), Ash Drug (BB5851197) and 2 more"."""
    labels = [f"{name} ({number})" if name else number for number, name in pharmacies.items() if number]
    named = ", ".join(labels[:_NAMED_PHARMACIES_MAX])
    others = len(pharmacies) - len(labels[:_NAMED_PHARMACIES_MAX])
    if not named:
        return "Unknown pharmacy"
    return f"{named} and {others} more" if others else named


def _build_error_entry(error: UncorrectedSubmission) -> partial[DigestEntry]:
    return partial(DigestEntry, item=f"{error.seq} {error.dispenser}", since=error.reported_on)

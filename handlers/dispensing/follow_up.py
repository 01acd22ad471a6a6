"""Update deadlines and open errors after a file or a list of records is stored (rules 42, 47 in docs/rules.md).

``read`` is the parsed submission, and ``checked`` is the same submission after the checks that need the database. ``sources``
has the register's entry for each of its pharmacies: ``known`` is the registered dispenser or None, and ``is_foreign`` means
that the sender may not report for it. Nothing is stored for a "barred" pharmacy. A report's ``form`` is the type of
submission. An open error stands for a rejected record or a failed file until it is corrected. ``contact`` is the person who
uploaded the file, if any.

``context.seq`` is the inbox sequence number of the message being handled.

A submission's ``control_number`` is its sender's ID for it (TH02 in the header of an ASAP file).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Sequence
from datetime import date

from handlers.context import AnyContext
from handlers.dispensing.apply_checks import CheckedSubmission
from handlers.dispensing.coverage import ReportedDays
from handlers.dispensing.failed_files import Arrival, close_replaced_files, open_failed_file
from handlers.dispensing.gaps import DispenserSubmission, record_coverage
from handlers.dispensing.parsing import ParsedSubmission
from handlers.dispensing.register_checks import PharmacyRegistration
from messages.dispensation import DispensationFileUploaded
from store.contract import parse_timestamp
from store.dispensing import submissions
from store.dispensing.dispensers import Dispenser, Period
from store.dispensing.submissions import EarlierSubmission, OpenError


async def update_deadlines(
    context: AnyContext,
    submission: ParsedSubmission,
    sources: Sequence[PharmacyRegistration],
    checked: CheckedSubmission,
) -> None:
    """Record which days each pharmacy has reported now. Failed files, tests and voids of a transaction cover none."""
    if submission.report.form not in ("records", "zero_report"):
        return
    # Both are indexed by place, which is the position of a pharmacy's block in the submission. A pharmacy may have several.
    dispensed_on = _collect_dispensing_days(submission)
    zero_periods = _collect_zero_periods(submission)

    # ``created_at`` is the creation time that the sender states, but no later than the receipt.
    made_on = context.policy.local_date(parse_timestamp(submission.created_at))
    is_from_form = isinstance(context.message, DispensationFileUploaded) and bool(context.message.is_from_form)
    reported_by_dispenser = []
    for dispenser, places in _group_blocks_by_dispenser(submission, sources).items():
        has_records = any(checked.report.pharmacies[place].total for place in places)
        periods = tuple(period for place in places for period in zero_periods[place])
        if not (has_records or periods):
            continue
        reported = ReportedDays(
            made_on=made_on,
            dispensed_on=frozenset(day for place in places for day in dispensed_on[place]),
            zero_periods=periods,
            # A routine submission can count as the day's regular one. A fill that was entered in the portal's form cannot.
            is_routine=not is_from_form and (has_records or dispenser.kind == "veterinarian"),
        )
        reported_by_dispenser.append(DispenserSubmission(context, dispenser, reported))
    await record_coverage(reported_by_dispenser)


def _collect_dispensing_days(submission: ParsedSubmission) -> defaultdict[int, set[date]]:
    """Return the days of each pharmacy's new records. A run is a series of records with the same pharmacy and status."""
    days_by_pharmacy: defaultdict[int, set[date]] = defaultdict(set)
    for run in submission.runs:
        if run.status == "new":
            days = {detail.dispensed_on for detail in run.details}
            days_by_pharmacy[run.pharmacy].update(map(date.fromisoformat, days))
    return days_by_pharmacy


def _collect_zero_periods(submission: ParsedSubmission) -> defaultdict[int, list[Period]]:
    """Return the periods in which each pharmacy says that it dispensed nothing."""
    periods_by_pharmacy: defaultdict[int, list[Period]] = defaultdict(list)
    for zero_report in submission.zero_reports:
        period = (date.fromisoformat(zero_report.begins_on), date.fromisoformat(zero_report.ends_on))
        periods_by_pharmacy[zero_report.pharmacy].append(period)
    return periods_by_pharmacy


def _group_blocks_by_dispenser(
    read: ParsedSubmission, sources: Sequence[PharmacyRegistration]
) -> dict[Dispenser, list[int]]:
    """Return the places of each registered dispenser in the submission, without those of other senders (rule 61)."""
    places = defaultdict(list)
    for place, source in enumerate(sources):
        is_rejected = source.finding is not None and read.rules.severity(source.finding.check) == "error"
        if source.known is not None and not is_rejected:
            places[source.known].append(place)
    return places


async def update_open_errors(
    context: AnyContext,
    read: ParsedSubmission,
    sources: Sequence[PharmacyRegistration],
    checked: CheckedSubmission,
    *,
    contact: str,
    earlier: EarlierSubmission | None,
) -> None:
    """Close the errors that this submission corrects, and open its own.

    ``earlier`` is the submission that had its transaction number before, if any.
    """
    if read.report.form == "failed":
        if not _is_damaged_copy(read, earlier):
            await open_failed_file(context, read, contact)
        return
    if read.report.form == "test":
        return
    sender = context.envelope.sender
    numbers = {pharmacy.dispenser for pharmacy in read.pharmacies}
    for source in sources:
        if source.known is not None:
            numbers.update(source.known.numbers)

    # These are the types of the errors that are open, so that a submission with nothing to correct skips the work below.
    problems = await submissions.load_open_problems(context.tx, numbers, [sender])
    if "records" in problems:
        keys = [(sender, *submissions.correction_key(content)) for run in checked.runs for content in run.contents]
        await submissions.close_corrected(context.tx, keys, now=context.now, seq=context.seq)
    if "failed_file" in problems:
        arrivals = _list_arrivals(sender, read, sources, checked)
        await close_replaced_files(context, arrivals, transaction_control=read.control_number, contact=contact)

    errors = await _drop_corrected_errors(context, checked.errors, numbers, created_at=read.created_at)
    await submissions.store_errors(
        context.tx, errors, sender=sender, reported_on=context.today, now=context.now, seq=context.seq
    )


def _is_damaged_copy(read: ParsedSubmission, earlier: EarlierSubmission | None) -> bool:
    """Return whether a file with a broken structure has the number and creation time of one that took effect."""
    if earlier is None or not earlier.is_used or read.report.form != "failed":
        return False
    # Check F11 means that the file failed only because its transaction number was already used.
    is_readable = any(fault.check == "F11" for fault in read.report.faults)
    return not is_readable and read.created_at == earlier.created_at


def _list_arrivals(
    sender: str, read: ParsedSubmission, sources: Sequence[PharmacyRegistration], checked: CheckedSubmission
) -> list[Arrival]:
    """Return what the submission delivers for each pharmacy for which the sender may report."""
    rejected_records: dict[str, set[tuple[str, str]]] = defaultdict(set)
    for error in checked.errors:
        rejected_records[error.dispenser].add((error.prescription_number, error.filled_on))

    arrivals = {}
    for pharmacy, source in zip(read.pharmacies, sources, strict=True):
        if not (source.is_foreign and pharmacy.index in checked.barred):
            numbers = source.known.numbers if source.known else (pharmacy.dispenser,)
            # A rejected record without a valid pharmacy number may belong to any pharmacy in the submission.
            records = rejected_records[pharmacy.dispenser] | rejected_records[""]
            arrivals[pharmacy.index] = Arrival(sender, numbers, records)
    for run in checked.runs:
        arrivals[run.pharmacy].records.update(
            (content.prescription_number, content.filled_on) for content in run.contents
        )
    for zero_report in read.zero_reports:
        if zero_report.pharmacy not in checked.barred:
            arrivals[zero_report.pharmacy].zero_periods.append((zero_report.begins_on, zero_report.ends_on))
    return list(arrivals.values())


async def _drop_corrected_errors(
    context: AnyContext, errors: Sequence[OpenError], numbers: Collection[str], *, created_at: str
) -> Sequence[OpenError]:
    """Leave out the errors whose correction was created later, but arrived first.

    ``numbers`` are those of the submission's pharmacies. They stand in where an error has no valid number of its own.
    """
    if not errors:
        return errors
    prescriptions = set()
    for error in errors:
        for number in [error.dispenser] if error.dispenser else numbers:
            prescriptions.add((number, error.prescription_number))
    stored_times = await submissions.load_record_times(context.tx, prescriptions)

    newer_records = defaultdict(list)
    # ``said_at`` is when the sender created the stored record's transaction. The unused part of the key is the quantity.
    for (dispenser, prescription_number, filled_on, fill_number, _, partial_fill), said_at in stored_times.items():
        if said_at > created_at:
            key = [str(value) for value in (dispenser, prescription_number, filled_on, fill_number, partial_fill)]
            newer_records[prescription_number].append(key)
    return [error for error in errors if not any(map(error.is_corrected_by, newer_records[error.prescription_number]))]

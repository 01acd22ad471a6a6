"""Update deadlines and open errors after a file or a list of records is stored (rules 42, 47)."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Sequence
from datetime import date
from itertools import compress
from operator import attrgetter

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
from store.dispensing.dispensations import Counts
from store.dispensing.dispensers import Dispenser, Period
from store.dispensing.submissions import EarlierSubmission, OpenError


async def update_deadlines(
    context: AnyContext,
    submission: ParsedSubmission,
    sources: Sequence[PharmacyRegistration],
    checked: CheckedSubmission,
    counts: Sequence[Counts] = (),
) -> None:
    """Record which days each pharmacy has reported now. Failed files, tests and voids of a transaction report none."""
    if submission.report.form not in ("records", "zero_report"):
        return
    # These are indexed by place, which is the position of a pharmacy's block in the submission. A pharmacy may have several.
    filled_on, sold_on = _collect_accepted_days(submission, checked)
    zero_periods = _collect_zero_periods(submission)
    voided_on = _collect_void_days(submission)

    made_on = context.policy.local_date(parse_timestamp(submission.created_at))
    reported_by_dispenser = []
    for dispenser, places in _group_blocks_by_dispenser(submission, sources).items():
        periods = tuple(period for place in places for period in zero_periods[place])
        if not (periods or any(checked.report.pharmacies[place].total for place in places)):
            continue
        fills = _add_up_blocks(filled_on, places)
        sales = _add_up_blocks(sold_on, places)
        stored_count = sum(counts[place].stored for place in places) if counts else 0
        voids = _add_up_blocks(voided_on, places)
        voided_count = sum(counts[place].voided for place in places) if counts else 0
        reported = ReportedDays(
            made_on=made_on,
            dispensed_on=frozenset(map(date.fromisoformat, fills.keys() | sales.keys())),
            zero_periods=periods,
            is_routine=bool(stored_count or periods),
            new_fills=_select_newest(fills, stored_count),
            new_sales=_select_newest(sales, stored_count),
            only_filled_on=frozenset(map(date.fromisoformat, fills.keys() - sales.keys())),
            voided_fills=_select_newest(voids, voided_count) if voided_count else {},
        )
        reported_by_dispenser.append(DispenserSubmission(context, dispenser, reported))
    await record_coverage(reported_by_dispenser)


def _add_up_blocks(days_by_place: defaultdict[int, Counter[str]], places: Collection[int]) -> Counter[str]:
    """Return the counts by day of one pharmacy, from those of its blocks."""
    return sum((days_by_place[place] for place in places), Counter())


def _collect_accepted_days(
    submission: ParsedSubmission, checked: CheckedSubmission
) -> tuple[defaultdict[int, Counter[str]], defaultdict[int, Counter[str]]]:
    """Return how many of each pharmacy's accepted records were filled on each day, and how many were sold on each day."""
    filled_on: defaultdict[int, Counter[str]] = defaultdict(Counter)
    sold_on: defaultdict[int, Counter[str]] = defaultdict(Counter)
    for run in submission.runs:
        if run.status == "void":
            continue
        is_accepted = [line not in checked.rejected_lines for line in run.lines]
        filled_on[run.pharmacy].update(map(attrgetter("filled_on"), compress(run.contents, is_accepted)))
        sold_on[run.pharmacy].update(map(attrgetter("dispensed_on"), compress(run.details, is_accepted)))
    return filled_on, sold_on


def _collect_void_days(submission: ParsedSubmission) -> defaultdict[int, Counter[str]]:
    """Return how many of each pharmacy's voids name each date filled."""
    voided_on: defaultdict[int, Counter[str]] = defaultdict(Counter)
    for run in submission.runs:
        if run.status == "void":
            voided_on[run.pharmacy].update(content.filled_on for content in run.contents)
    return voided_on


def _select_newest(fills: Counter[str], count: int) -> dict[date, int]:
    """Return that many fills by day. If a submission repeats stored records, as a rolling window does, its newest are new."""
    newest = {}
    for day in sorted(fills, reverse=True):
        newest[date.fromisoformat(day)] = min(fills[day], count)
        count -= min(fills[day], count)
    return newest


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
    earlier: EarlierSubmission | None = None,  # noqa: ARG001 - It keeps released calls working.
) -> None:
    """Close the errors that this submission corrects, and open its own."""
    if read.report.form == "failed":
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
        contents = (content for run in checked.runs for content in run.contents)
        keys = [(sender, *submissions.correction_key(content), read.created_at) for content in contents]
        await submissions.close_corrected(context.tx, keys, now=context.now, seq=context.seq)
    if "failed_file" in problems:
        is_file = not (isinstance(context.message, DispensationFileUploaded) and context.message.is_from_form)
        arrivals = _list_arrivals(sender, read, sources, checked, is_file=is_file)
        await close_replaced_files(context, arrivals, contact=contact)

    errors = await _drop_corrected_errors(context, checked.errors, numbers, created_at=read.created_at)
    await submissions.store_errors(
        context.tx, errors, sender=sender, reported_on=context.today, now=context.now, seq=context.seq
    )


def _list_arrivals(
    sender: str,
    read: ParsedSubmission,
    sources: Sequence[PharmacyRegistration],
    checked: CheckedSubmission,
    *,
    is_file: bool,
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
        for content in run.contents:
            arrivals[run.pharmacy].add(content, run.status)
        if is_file:
            arrivals[run.pharmacy].file_days.update(content.filled_on for content in run.contents)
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

"""Update deadlines and open errors after a file or a list of records is stored (rules 42, 47)."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Sequence
from datetime import date
from itertools import compress
from operator import attrgetter

from handlers.context import AnyContext
from handlers.dispensing._rejected_records import list_open_errors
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
    # The new errors come first, so that a record that is rejected again keeps its first day, whatever the file repeats.
    errors = await list_open_errors(context.tx, checked, numbers, created_at=read.created_at)
    await submissions.store_errors(
        context.tx, errors, sender=sender, reported_on=context.today, now=context.now, seq=context.seq
    )
    if "records" in problems:
        arrived = [
            submissions.describe_arrival(content, run.status, sender=sender, created_at=read.created_at)
            for run in checked.runs
            for content in run.contents
        ]
        await submissions.close_corrected(context.tx, arrived, now=context.now, seq=context.seq)
    if "failed_file" in problems:
        is_file = not (isinstance(context.message, DispensationFileUploaded) and context.message.is_from_form)
        arrivals = _list_arrivals(sender, read, sources, checked, is_file=is_file)
        await close_replaced_files(context, arrivals, contact=contact)


def _list_arrivals(
    sender: str,
    read: ParsedSubmission,
    sources: Sequence[PharmacyRegistration],
    checked: CheckedSubmission,
    *,
    is_file: bool,
) -> list[Arrival]:
    """Return what the submission delivers for each pharmacy for which the sender may report."""
    errors_by_number: dict[str, list[OpenError]] = defaultdict(list)
    for error in checked.errors:
        errors_by_number[error.dispenser].append(error)

    arrivals = {}
    for pharmacy, source in zip(read.pharmacies, sources, strict=True):
        if not (source.is_foreign and pharmacy.index in checked.barred):
            numbers = source.known.numbers if source.known else (pharmacy.dispenser,)
            arrivals[pharmacy.index] = Arrival(sender, numbers)
    for run in checked.runs:
        for content in run.contents:
            arrivals[run.pharmacy].add(content, run.status)
        if is_file:
            arrivals[run.pharmacy].file_days.update(content.filled_on for content in run.contents)
    for index, arrival in arrivals.items():
        # A rejected record without a valid pharmacy number may belong to any pharmacy in the submission.
        for error in (*errors_by_number[read.pharmacies[index].dispenser], *errors_by_number[""]):
            arrival.add_rejected(error)
    for zero_report in read.zero_reports:
        if zero_report.pharmacy not in checked.barred:
            arrivals[zero_report.pharmacy].zero_periods.append((zero_report.begins_on, zero_report.ends_on))
    return list(arrivals.values())

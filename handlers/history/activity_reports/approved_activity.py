"""Give an investigator the fills of one prescriber or pharmacy, after an approval and page by page (rules 96 to 98).

The pages go from the newest fill to the oldest. Each begins after the last fill of the page before, so no fill is listed twice
even if records arrive or are voided in between. Only visible fills count toward a page, or its length would reveal hidden ones.
"""

from collections.abc import Callable, Sequence
from dataclasses import asdict, replace
from datetime import date
from typing import Final, NamedTuple

from handlers.context import HandlerContext
from handlers.history.activity_reports._subject_fills import read_newest_days
from handlers.history.activity_reports.activity_report import describe_subject
from handlers.history.activity_reports.linked_numbers import LinkedNumbers
from handlers.history.activity_reports.subjects import (
    NO_FILLS_ADVICE,
    Subject,
    identify_visible_subject,
    name_subject,
)
from handlers.history.contents.report import list_fills
from handlers.history.contents.supplies import FILLS_MAX, build_fills_from_rows
from handlers.history.contents.visibility import refuse_treatment_programs, select_visible_fills
from handlers.history.disclosure.answers import store_repeated_reply, store_reply
from handlers.history.disclosure.included_patients import collect_home_ids
from handlers.history.disclosure.permission import Asker
from handlers.history.disclosure.release import build_report_request, record_release, release_activity_report
from handlers.outcomes import Done, Refuse
from handlers.reviews.treatments import DAY
from messages.history import HistoryActivityRequested, HistoryReportCollected, HistoryRequestDecided, Period
from messages.history_report import HistoryReport
from messages.values.date_display import format_date
from messages.values.identifiers import dea_is_valid, ncpdp_is_valid, npi_is_valid
from store.contract import Row, Transaction
from store.history import approvals, releases
from store.history.approvals import CollectedPage
from store.history.fills import Position, get_position
from store.history.requests import Request

type _Context = HandlerContext[HistoryReportCollected]

_PAGE_FILLS: Final = FILLS_MAX
_CHECKED_AT_ONCE_MIN: Final = 200
"""A page that is nearly full looks at this many more fills at a time, so that a run of hidden ones costs few statements."""
_IS_TREATMENT_PROGRAM: Final = (
    "This number is, was or may be that of an opioid treatment program. Federal law (42 CFR Part 2) protects such "
    "records, so they are not available to law enforcement here (rule 98)."
)
_EARLIER_APPROVAL: Final = (
    "This request was approved before a system upgrade, so the report may omit fills that were reported with this NPI and "
    "another DEA number. To include such fills, submit a new request."
)
_STILL_PROCESSING: Final = (
    "A large number of new records are still being processed, so this page would be incomplete. "
    "Please retrieve it again later."
)


class _Page(NamedTuple):
    """One page of an approved report, before it is built."""

    number: int
    rows: Sequence[Row]
    period: Period
    """The part of the approved period that the page covers. It may share its first and last day with its neighbors."""
    has_more: bool


class _IncompleteRecords(Exception):
    """So many new records await processing that a page may lack some."""


async def check_entered_subject(context: HandlerContext[HistoryActivityRequested]) -> str:
    """Return the label of the subject that an investigator has entered, or refuse its number. No fill is read."""
    message = context.message
    if message.pharmacy:
        _check_number(message.pharmacy, "pharmacy", "DEA number, NPI or NCPDP number", ncpdp_is_valid)
    else:
        # A hospital's DEA number may have the prescriber's suffix.
        _check_number((message.prescriber or "").partition("-")[0], "prescriber", "DEA number or NPI")
    entered = name_subject(prescriber=message.prescriber, pharmacy=message.pharmacy)
    await _check_subject(context.tx, await identify_visible_subject(context.tx, entered), field="pharmacy")
    return entered


def _check_number(number: str, field: str, description: str, *other_checks: Callable[[str], bool]) -> None:
    if not any(is_valid(number.upper()) for is_valid in (dea_is_valid, npi_is_valid, *other_checks)):
        raise Refuse("not_valid", f"This is not a valid {description}. Please check it for typos.", field=field)


async def _check_subject(tx: Transaction, subject: Subject, *, field: str) -> None:
    """Refuse a treatment program, because an empty report would say that it has dispensed nothing."""
    if subject.is_pharmacy:
        await refuse_treatment_programs(tx, subject.numbers, _IS_TREATMENT_PROGRAM, field=field)


async def approve_subject(context: HandlerContext[HistoryRequestDecided], request: Request, period: Period) -> None:
    """Fix the name and the numbers that the subject of a request has now."""
    if period.from_on < request.from_on or period.to_on > request.to_on:
        raise Refuse("period_not_possible", "The approved dates must be within the requested dates.", field="period")
    subject = await identify_visible_subject(context.tx, request.subject)
    await _check_subject(context.tx, subject, field="decision")
    await approvals.set_subject(context.tx, request.request_id, asdict(subject))


async def collect_page(context: _Context, asker: Asker, request: Request) -> Done:
    """Reply with the next page of an approved request, or again with the page that the message names."""
    approval = await approvals.load(context.tx, request.request_id)
    pages = approval.pages
    number = context.message.page or len(pages) + 1
    if number <= len(pages):  # The first reply may have been lost.
        return await _repeat_page(context, asker, request, pages[number - 1])
    if request.state == "collected":
        raise Refuse("report_unknown", "All pages of this report have been retrieved.", field="page")
    if number > len(pages) + 1:
        raise Refuse(
            "report_unknown", f"Pages are retrieved in order. The next is page {len(pages) + 1}.", field="page"
        )
    subject = Subject(**approval.subject)
    await _check_subject(context.tx, subject, field="request_id")
    return await _send_next_page(context, asker, request, subject, pages)


async def _repeat_page(context: _Context, asker: Asker, request: Request, page: CollectedPage) -> Done:
    outcome = await store_repeated_reply(context, request, report_id=page.report_id)
    patient_ids = await approvals.load_page_patients(context.tx, request.request_id, page)
    actor = asker.actor
    await record_release(
        context, request, patient_ids, actor.account_id, actor.role.name, "The page was retrieved again."
    )
    return outcome


async def _send_next_page(
    context: _Context, asker: Asker, request: Request, subject: Subject, earlier_pages: Sequence[CollectedPage]
) -> Done:
    try:
        page = await _read_next_page(context, request, subject, earlier_pages)
    except _IncompleteRecords:
        return await store_reply(context, request.request_id, "error", text=_STILL_PROCESSING)
    report = await _build_page_report(context, asker, request, subject, page)
    collected = CollectedPage(report.report_id, context.seq, ends_at=get_position(page.rows[-1]) if page.rows else ())
    await approvals.set_pages(context.tx, request.request_id, [*earlier_pages, collected])
    patient_ids = sorted(collect_home_ids(page.rows))
    return await release_activity_report(context, asker, request, report, patient_ids, _write_advice(page, subject))


async def _read_next_page(
    context: _Context, request: Request, subject: Subject, earlier_pages: Sequence[CollectedPage]
) -> _Page:
    after = earlier_pages[-1].ends_at if earlier_pages else None
    remaining = Period(from_on=request.from_on, to_on=_read_day(after) if after else request.to_on)
    links = LinkedNumbers(context, subject, _get_approved_period(request))
    rows = await _read_visible_rows(context, subject, remaining, after, links)
    number = len(earlier_pages) + 1
    if len(rows) <= _PAGE_FILLS:
        return _Page(number, rows, remaining, has_more=False)
    rows = rows[:_PAGE_FILLS]
    period = Period(from_on=date.fromisoformat(rows[-1]["filled_on"]), to_on=remaining.to_on)
    return _Page(number, rows, period, has_more=True)


async def _build_page_report(
    context: _Context, asker: Asker, request: Request, subject: Subject, page: _Page
) -> HistoryReport:
    parameters = await build_report_request(context, replace(asker, period=page.period), request)
    report_id = parameters.report_id if page.number == 1 else f"{parameters.report_id}-{page.number}"
    parameters = replace(parameters, report_id=report_id, subject=subject.label)
    fills = await build_fills_from_rows(context.tx, page.rows, context.policy, context.today)
    report = await list_fills(context.tx, parameters, fills, context.policy, now=context.now)
    page_fields = {
        "page": page.number,
        "next_page": page.number + 1 if page.has_more else None,
        "case_number": request.case_number,
        "approved_period": _get_approved_period(request),
    }
    return describe_subject(report, subject, fills).model_copy(update=page_fields)


def _get_approved_period(request: Request) -> Period:
    return Period(from_on=request.from_on, to_on=request.to_on)


def _read_day(position: Position) -> date:
    return date.fromisoformat(str(position[0]))


async def _read_visible_rows(
    context: _Context, subject: Subject, period: Period, after: Position | None, links: LinkedNumbers
) -> list[Row]:
    """Return the visible records after a position, until they exceed a page, or raise ``_IncompleteRecords``."""
    visible: list[Row] = []
    last_day = period.to_on
    limit = _PAGE_FILLS
    while last_day >= period.from_on and len(visible) <= _PAGE_FILLS:
        days = await read_newest_days(context.tx, subject, Period(from_on=period.from_on, to_on=last_day), limit=limit)
        if days.complete_to is not None:
            raise _IncompleteRecords
        if days.first_day is None:  # The newest day alone has more fills than the limit.
            limit *= 2
            continue
        unchecked = [row for row in days.rows if not after or get_position(row) < after]
        while unchecked and len(visible) <= _PAGE_FILLS:
            count = max(_PAGE_FILLS + 1 - len(visible), _CHECKED_AT_ONCE_MIN)
            fills = await build_fills_from_rows(context.tx, unchecked[:count], context.policy, context.today)
            fills = await select_visible_fills(context.tx, fills, "investigator")
            visible += await links.drop_unlinked([fill.row for fill in fills])
            del unchecked[:count]
        last_day = days.first_day - DAY
    return visible


def _write_advice(page: _Page, subject: Subject) -> str | None:
    """Return what the reader must know about the other pages, and about fills that may be missing."""
    sentences = []
    if page.number == 1 and not page.rows:
        sentences.append(NO_FILLS_ADVICE)
    if page.has_more:
        sentences.append(
            f"The report continues on page {page.number + 1} with earlier fills, and possibly with more fills from "
            f"{format_date(page.period.from_on)}."
        )
    if page.number > 1:
        sentences.append(
            "Fills that pharmacies reported, corrected or voided after an earlier page was retrieved are not updated on "
            "that page. To see such changes, submit a new request."
        )
    if omissions := subject.describe_omissions():
        sentences.append(omissions)
    if _may_omit_npi_fills(subject):
        sentences.append(_EARLIER_APPROVAL)
    return " ".join(sentences) or None


def _may_omit_npi_fills(subject: Subject) -> bool:
    """Return whether an older version of this software approved a prescriber's NPI. It does not reveal if a fill is omitted."""
    return not subject.is_pharmacy and subject.has_only_assigned_fills and any(map(npi_is_valid, subject.numbers))


async def find_reopened_patients(tx: Transaction, request: Request, report_id: str | None) -> Sequence[str]:
    """Return the patients in a saved report. Each page of an investigator's activity report has its own."""
    pages = (await approvals.load(tx, request.request_id)).pages if request.subject else ()
    for page in pages:
        if report_id in (None, page.report_id):
            return await approvals.load_page_patients(tx, request.request_id, page)
    return await releases.patients(tx, request.request_id)

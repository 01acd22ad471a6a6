"""Requests of investigators: an administrator decides, then the investigator collects the report (rules 96, 97)."""

from datetime import date, timedelta

from handlers.context import HandlerContext
from handlers.history.activity_reports.approved_activity import approve_subject, collect_page
from handlers.history.disclosure.answers import sealed_answer, validate_reply_key
from handlers.history.disclosure.approved_person import approve_person, find_approved_person
from handlers.history.disclosure.permission import Asker
from handlers.history.disclosure.requested_patient import SearchResult
from handlers.history.disclosure.stored_requests import require_own_request
from handlers.history.searches._search_replies import reply_to_search
from handlers.history.searches.reminders import explain_lost_purpose
from handlers.outcomes import DONE, Done, Refuse
from handlers.patients.search import Search
from handlers.program.dates import format_local_datetime
from handlers.registry import ReplyPolicy, handles
from handlers.rights.patients import load_report_reader
from messages.history import HistoryReportCollected, HistoryRequestDecided, Period
from messages.values.date_display import format_date
from store.accounts import accounts
from store.history import approvals, requests
from store.history.requests import Request

_COLLECTED_FROM = frozenset({"approved", "choose", "no-data", "error"})
"""The states in which a request can be collected. In the last three, an earlier search found a list or nobody, or failed."""
_NOT_PENDING = Refuse("nothing_to_decide", "There is no pending request with this ID.", field="request_id")


@handles(HistoryRequestDecided)
async def decided(context: HandlerContext[HistoryRequestDecided]) -> Done:
    """Store the decision, and tell the investigator that there is one. The email does not say which (rule 27)."""
    message = context.message
    request = await requests.get(context.tx, message.request_id)
    investigator = await accounts.get(context.tx, request.requester_id) if request else None
    if request is None or investigator is None:
        raise _NOT_PENDING
    dedup_key = request.request_id
    # All workers read this queue, so a take-back can overtake its approval. Every take-back is also a denial, so it then
    # denies the pending request, and the approval fails.
    is_pending = request.state == "received"
    if message.takes_back and not is_pending:
        await _take_back(context, request)
        dedup_key = f"{request.request_id}:taken back"
    else:
        await _decide(context, request)
    template_context = {
        "name": investigator.name,
        "request_id": request.request_id,
        "asked_at_text": format_local_datetime(request.asked_at, context.policy),
    }
    if investigator.is_open:  # A closed account's address may be someone else's by now.
        context.notify("history.decided", investigator.email, template_context, dedup_key=dedup_key)
    return DONE


async def _decide(context: HandlerContext[HistoryRequestDecided], request: Request) -> None:
    message = context.message
    if request.state != "received":  # A request is in this state until it is decided.
        raise _NOT_PENDING
    if message.decision == "approve" and (reason := await explain_lost_purpose(context.tx, request, context.today)):
        raise Refuse("nothing_to_decide", f"{reason} The request can only be denied.", field="decision")
    # The administrator may approve a period other than the requested one.
    period = message.period or Period(from_on=request.from_on, to_on=request.to_on)
    if message.decision == "approve":
        if _is_for_activity_report(request):
            await approve_subject(context, request, period)
        else:
            await approve_person(context, request)
    await requests.decide(
        context.tx,
        request.request_id,
        "approved" if message.decision == "approve" else "denied",
        period,
        by=message.administrator,
        reason=request.reason,  # The investigator's reason stays. The administrator's is stored beside it below.
        # This is the last day on which the investigator can collect the report.
        collect_until=context.today + timedelta(days=context.policy.history_collect_days),
        now=context.now,
    )
    await approvals.set_decision(context.tx, request.request_id, reason=message.reason or "", seq=context.seq)


async def _take_back(context: HandlerContext[HistoryRequestDecided], request: Request) -> None:
    """End the access that an approval gave. What was collected stays in the patients' access logs."""
    if not await approvals.take_back(
        context.tx, request.request_id, reason=context.message.reason or "", now=context.now
    ):
        raise Refuse("nothing_to_decide", "This request has no approval to take back.", field="request_id")


# The reply has patient data. So it is built after the commit, encrypted to the requester's key by ``sealed_answer``, and sent
# directly instead of through the outbox.
@handles(HistoryReportCollected, reply=ReplyPolicy.private(sealed_answer))
async def collected(context: HandlerContext[HistoryReportCollected]) -> Done:
    """Return the report on the approved person, prescriber or pharmacy, for the approved period."""
    message = context.message
    validate_reply_key(message.answer_key)  # Refuses a key to which the reply cannot be encrypted.
    request = await require_own_request(context)  # Refuses a request that another user made.
    actor, access_level = await load_report_reader(context, message.requester, on_behalf_of=None)
    _require_collectable(request, context.today, page=message.page)
    # The approval is for an investigator's report, even if the user's role has changed since.
    if access_level != "investigator":
        raise Refuse("not_approved", "This report was approved for another role (rule 97).", field="requester")
    asker = Asker(actor, access_level, Period(from_on=request.from_on, to_on=request.to_on))
    if _is_for_activity_report(request):
        return await collect_page(context, asker, request)
    if message.page not in (None, 1):
        raise Refuse("report_unknown", "A patient report has only one page.", field="page")
    search = Search(context.tx)
    matches = await find_approved_person(context, search, request)
    return await reply_to_search(context, asker, request, SearchResult(search, matches, certain=matches))


def _is_for_activity_report(request: Request) -> bool:
    """Return whether a request is about a prescriber or a pharmacy, and not about a patient."""
    return bool(request.subject)


def _require_collectable(request: Request, today: date, *, page: int | None) -> None:
    # The last page of an activity report can be collected again, in case its reply was lost.
    is_repeat = request.state == "collected" and _is_for_activity_report(request) and bool(page)
    is_open = request.state in _COLLECTED_FROM or is_repeat
    is_in_time = request.collect_until is not None and today <= request.collect_until
    if not (is_open and is_in_time):
        raise Refuse("not_approved", f"{_explain_unavailable(request, today)} (rule 97).", field="request_id")


def _explain_unavailable(request: Request, today: date) -> str:
    """Return why a report cannot be collected, and how to get it if there is a way."""
    if request.taken_back_at:
        return "The approval of this request was taken back"
    is_late = request.collect_until is not None and today > request.collect_until
    if request.state == "collected":
        text = "The status of this request is collected. To see the report again, open the saved report"
        has_pages = _is_for_activity_report(request) and not is_late
        return f"{text}, or send the number of a page, such as page: 1" if has_pages else text
    if request.collect_until and is_late and request.state != "denied":
        return (
            f"This approval has expired. The last day to retrieve the report was {format_date(request.collect_until)}"
        )
    return f"The report is not available. The status of this request is {request.state}"

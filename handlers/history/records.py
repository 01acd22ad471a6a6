"""List earlier requests for patient reports, and reopen their stored replies (rules 112, 114)."""

from __future__ import annotations

import json
import sys
from collections.abc import Mapping, Sequence
from typing import Final

from handlers.accounts.launches import check_launch
from handlers.context import AnyContext, HandlerContext
from handlers.history.answers import (
    sealed_answer,
    store_repeated_reply,
    store_reply,
    stored_answers,
    validate_reply_key,
)
from handlers.history.approved_activity import find_reopened_patients
from handlers.history.release import record_release
from handlers.history.requests import extract_warning, persons_to_choose, record_foreign_request
from handlers.history.split_histories import check_approval
from handlers.history.subject_warnings import write_subject_warning
from handlers.history.subjects import Subject, find_subject_name, identify_visible_subject
from handlers.outcomes import Done, Refuse
from handlers.patients.views import record_message_view
from handlers.program.roles import Role
from handlers.registry import ReplyPolicy, handles
from handlers.reviews.treatments import DAY
from handlers.rights.patients import check_earlier_request, find_delegate_access
from handlers.rights.users import require_active_account
from messages.history import Animal, Criteria, HistoryReportReopened, HistoryRequestsListed, OtherName, Period
from messages.history_report import ListedRequest
from store.accounts import accounts
from store.contract import Transaction
from store.history import approvals, query_origins, requests, searches
from store.history.requests import Request
from store.registration import agencies
from store.reviews import reviews

_PAGE: Final = 50


async def check_repeated_list(context: AnyContext, _: object) -> None:
    """Refuse to repeat what the search of one request found, if its link, case or launch has ended."""
    await check_launch(context)
    if context.message.only is not None:
        await check_earlier_request(context, context.message.requester, context.message.only)


# A private reply is built after the commit: ``sealed_answer`` loads what the handler stored, and encrypts it for the client.
# For a duplicate of the message, the handler does not run, but ``check_repeat`` does.
@handles(HistoryRequestsListed, reply=ReplyPolicy.private(sealed_answer), check_repeat=check_repeated_list)
async def requests_listed(context: HandlerContext[HistoryRequestsListed]) -> Done:
    """Return a page of the user's own requests, those of delegates, or all for administrators (rule 114)."""
    message = context.message
    validate_reply_key(message.answer_key)  # Refuses a key to which the reply cannot be encrypted.
    await check_launch(context)  # Refuses a message from a launch that is no longer valid.
    role = await _load_role(context)
    if message.only is not None:  # The ID of a single request.
        return await _answer_with_one_request(context, message.only, role)
    if (message.is_waiting or message.decided) and not role.is_admin:
        field = "is_waiting" if message.is_waiting else "decided"
        raise Refuse("not_an_administrator", "Only administrators can approve or deny requests.", field=field)
    next_cursor = None
    if message.is_waiting:  # The user wants all requests that await a decision.
        page = [request async for batch in requests.page_pending(context.tx, page=_PAGE) for request in batch]
    else:
        page = list(await _load_page(context, role, limit=_PAGE + 1))
        if len(page) > _PAGE:
            del page[_PAGE:]
            next_cursor = page[-1].no
    # The request ID is empty because reading this list does not create a stored request.
    return await store_reply(
        context, request_id="", outcome="complete", requests=await _describe_requests(context, page), next=next_cursor
    )


async def _load_page(context: HandlerContext[HistoryRequestsListed], role: Role, *, limit: int) -> Sequence[Request]:
    """Return the requests after the cursor ``before``, which is the running number of the previous page's last request."""
    message = context.message
    if message.decided is None:
        account_id = "" if role.is_admin else message.requester  # An empty ID selects the requests of all users.
        return await requests.load_page(context.tx, account_id, before=message.before or sys.maxsize, limit=limit)
    last_day = min(message.decided.to_on or context.today, context.today)
    return await approvals.load_decided(
        context.tx,
        case_number=message.decided.case_number or "",
        account_id=message.decided.investigator or "",
        before_at=context.policy.day_begins(last_day + DAY),
        before_no=message.before,
        limit=limit,
    )


async def _answer_with_one_request(context: HandlerContext[HistoryRequestsListed], request_id: str, role: Role) -> Done:
    """Reply with one request and its results, or with no request if it would not be in the user's list."""
    account_id = context.message.requester
    request = await requests.get(context.tx, request_id)
    if request is None or not _may_see_request(account_id, role, request):
        return await store_reply(context, request_id="", outcome="complete", requests=())
    (description,) = await _describe_requests(context, [request])
    if request.audience == "investigator" and role.is_admin and request.subject:
        description = description.model_copy(update=await _describe_subject(context.tx, request))
    elif request.audience == "investigator" and role.is_admin and request.state == "received" and description.patient:
        warning = await check_approval(context, request)
        description = description.model_copy(
            update={"subject_warning": warning.text, "possible_matches": warning.matches}
        )
    try:
        await check_earlier_request(context, account_id, request_id)
    except Refuse:  # The user's access has ended. What the user typed stays readable, but the search results do not.
        return await store_reply(context, request_id="", outcome="complete", requests=(description,))
    description = await _add_results(context, request, description)
    supervisor = await accounts.get(context.tx, request.on_behalf_of) if request.on_behalf_of else None
    if (
        supervisor
        and find_delegate_access(role, context.programme.roles.named_or_removed(supervisor.role)) == "animals"
    ):
        description = description.model_copy(update={"is_for_animals": True})
    # ``record`` tells the audit trail whose data the reply contains.
    return await store_reply(context, request_id="", outcome="complete", record=request.record, requests=(description,))


async def _add_results(
    context: HandlerContext[HistoryRequestsListed], request: Request, description: ListedRequest
) -> ListedRequest:
    """Return the description with what the search found: its reports, and the candidates who may still be selected."""
    replies = await stored_answers(context, request)
    report_ids = [reply["report"]["report_id"] for reply in replies if "report" in reply]
    is_own_request = context.message.requester == request.requester_id
    candidates = persons_to_choose(context, request) if is_own_request else ()
    other_names = json.loads(request.other_names or "[]") if candidates else []
    results = {
        "persons": candidates,
        "other_names": tuple(map(OtherName.model_validate, other_names)) or None,
        "report_ids": tuple(dict.fromkeys(report_ids)),
        # The text of the last reply is repeated only if it says more than the outcome does.
        "advice": extract_warning(replies[-1].get("text")) if replies else None,
        # A user who treats the patient needs these IDs to post an alert about them.
        "patient_ids": request.patient_ids if request.audience == "treating" and description.patient else (),
    }
    return description.model_copy(update=results)


async def _is_case_closed(context: AnyContext, request: Request) -> bool:
    """Return whether the case is closed, or was closed at some time after the request's approval."""
    is_open = await reviews.is_case_active(context.tx, request.case_number, request.requester_id, today=context.today)
    return not is_open or await approvals.is_case_reopened(context.tx, request.request_id)


async def _describe_subject(tx: Transaction, request: Request) -> dict[str, object]:
    """Return whom the approval of a request covers or, without an approval, whom one would cover now."""
    approved = (await approvals.load(tx, request.request_id)).subject
    subject = Subject(**approved) if approved else await identify_visible_subject(tx, request.subject)
    return {
        "subject_name": subject.name or await find_subject_name(tx, request.subject) or None,
        "subject_numbers": tuple(subject.numbers),
        "subject_warning": await write_subject_warning(tx, request, subject),
    }


def _may_see_request(account_id: str, role: Role, request: Request) -> bool:
    return account_id in (request.requester_id, request.on_behalf_of) or role.is_admin


async def _describe_requests(context: AnyContext, page: Sequence[Request]) -> tuple[ListedRequest, ...]:
    """Return the requests as the reply lists them, with the names of their users."""
    account_ids = {user for request in page for user in (request.requester_id, request.on_behalf_of) if user}
    user_names = {}
    for account_id in sorted(account_ids):
        account = await accounts.get(context.tx, account_id)
        if account:
            user_names[account_id] = account.name
    operators = await query_origins.load_request_operators(context.tx, [request.request_id for request in page])
    descriptions = []
    for request in page:
        description = _describe_request(request, user_names, operators.get(request.request_id))
        if request.audience == "investigator" and await _is_case_closed(context, request):
            description = description.model_copy(update={"is_case_closed": True})
        if request.state == "received" and context.message.requester != request.requester_id:
            description = description.model_copy(update={"delisted_by": await _find_dropping_agency(context, request)})
        description = _redact_request(context.message, description)
        if description.patient and context.message.requester not in (request.requester_id, request.on_behalf_of):
            await _record_request_view(context, request)
        descriptions.append(description)
    return tuple(descriptions)


async def _find_dropping_agency(context: AnyContext, request: Request) -> str | None:
    account = await accounts.get(context.tx, request.requester_id)
    if account is None or not account.is_open:
        return None
    listed_roles = context.programme.roles.needing_agency_list()
    return await agencies.find_dropping_agency(context.tx, account.email, listed_roles=listed_roles)


async def _record_request_view(context: AnyContext, request: Request) -> None:
    """Record that an administrator saw whom another user searched for. Until there is a report, only the name is known."""
    await record_message_view(
        context,
        "request",
        request.patient_ids,
        criteria="" if request.patient_ids else request.criteria,
        request_id=request.request_id,
        case_number=request.case_number,
    )


def _redact_request(message: HistoryRequestsListed, request: ListedRequest) -> ListedRequest:
    """Hide whom another user searched for, if the message asks for that, unless the reader must decide on the request.

    The reasons are hidden too, because they may name the patient.
    """
    is_own = message.requester in (request.requester, request.on_behalf_of)
    # In the state "received", a request awaits approval.
    must_decide = message.is_waiting and request.state == "received" and not message.hides_pending
    if not message.hides_others or is_own or must_decide:
        return request
    hidden = {"reason": ""} | dict.fromkeys(
        ("patient", "animal", "request_reason", "decision_reason", "take_back_reason")
    )
    return request.model_copy(update=hidden)


@handles(HistoryReportReopened, reply=ReplyPolicy.private(sealed_answer))
async def reopened(context: HandlerContext[HistoryReportReopened]) -> Done:
    """Return an answer again, exactly as it was, and store the reason (rule 112)."""
    message = context.message
    validate_reply_key(message.answer_key)  # Refuses a key to which the reply cannot be encrypted.
    role = await _load_role(context)
    request = await requests.get(context.tx, message.request_id)
    if request is None or not _may_see_request(message.requester, role, request):
        # The attempt is logged for audits before it is refused.
        raise await record_foreign_request(
            context, "This request does not exist, or you do not have permission to view it."
        )
    # This comes first, because it may refuse, and then nothing is released. With ``is_unchanged``, the reply even keeps its
    # original message ID. Without a report ID, the request's first report is returned.
    outcome = await store_repeated_reply(context, request, is_unchanged=True, report_id=message.report_id)
    # These are the patients whose fills this request has released before.
    patient_ids = await find_reopened_patients(context.tx, request, message.report_id)
    await record_release(context, request, patient_ids, message.requester, role.name, message.reason)
    if not patient_ids:  # No release was recorded, so the audit trail needs an entry of its own.
        await searches.log_audit(
            context.tx,
            "reopened",
            message.requester,
            message.reason,
            subject=request.subject,  # This is the prescriber or pharmacy, if the request was not about a patient.
            patient=Criteria.model_validate_json(request.criteria) if request.criteria else None,
            now=context.now,
            seq=context.seq,
        )
    return outcome


async def _load_role(context: AnyContext) -> Role:
    account = await require_active_account(context, context.message.requester, field="requester")
    return context.programme.roles.named(account.role)


def _describe_request(request: Request, user_names: Mapping[str, str], operator: str | None) -> ListedRequest:
    return ListedRequest(
        no=request.no,
        request_id=request.request_id,
        requester=request.requester_id,
        on_behalf_of=request.on_behalf_of,
        asked_at=request.asked_at,
        state=request.state,
        patient=Criteria.model_validate_json(request.criteria) if request.criteria else None,
        subject=request.subject,  # This is the prescriber or pharmacy, if the request was not about a patient.
        period=Period(from_on=request.from_on, to_on=request.to_on),
        case_number=request.case_number,
        reason=request.take_back_reason or request.decision_reason or request.reason,
        request_reason=request.reason or None,
        decision_reason=request.decision_reason or None,
        take_back_reason=request.take_back_reason or None,
        taken_back_at=request.taken_back_at,
        decided_at=request.decided_at,
        collect_until=None if request.state == "denied" else request.collect_until,
        animal=Animal.model_validate_json(request.animal) if request.animal else None,
        is_copy=True if request.audience == "patient" else None,  # This marks a patient's own copy of their report.
        is_required=request.is_required or None,
        requester_name=user_names.get(request.requester_id),
        on_behalf_of_name=user_names.get(request.on_behalf_of),
        operator=operator,
    )

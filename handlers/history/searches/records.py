"""List earlier requests for patient reports, and reopen their stored replies (rules 112, 114)."""

import json
import sys
from collections.abc import Mapping, Sequence
from typing import Any, Final

from handlers.accounts.launches import check_launch
from handlers.context import AnyContext, HandlerContext
from handlers.history.activity_reports.approved_activity import find_reopened_patients
from handlers.history.activity_reports.subject_warnings import write_subject_warning
from handlers.history.activity_reports.subjects import Subject, find_subject_name, identify_visible_subject
from handlers.history.disclosure.answers import (
    find_saved_report_patients,
    sealed_answer,
    store_repeated_reply,
    store_reply,
    stored_answers,
    validate_reply_key,
)
from handlers.history.disclosure.approved_person import find_approval_choice
from handlers.history.disclosure.release import record_release
from handlers.history.disclosure.split_histories import check_approval
from handlers.history.disclosure.stored_requests import record_foreign_request
from handlers.history.searches._advice import extract_warning
from handlers.history.searches._candidates import add_addresses, number_matches, persons_to_choose
from handlers.history.searches._listed_requests import (
    awaits_approval,
    is_own_request,
    name_report_patients,
    show_requests,
)
from handlers.outcomes import Done, Refuse
from handlers.patients.homes import list_patients_homes
from handlers.patients.search import Search
from handlers.patients.views import record_message_view
from handlers.program.roles import Role
from handlers.registry import ReplyPolicy, handles
from handlers.reviews.treatments import DAY
from handlers.rights.patients import check_earlier_request, find_delegate_access
from handlers.rights.users import require_active_account
from messages.history import Criteria, HistoryReportReopened, HistoryRequestsListed, OtherName
from messages.history_report import ListedRequest
from store.accounts import accounts
from store.contract import Transaction
from store.history import approvals, requests, searches
from store.history.requests import Request

type _ListContext = HandlerContext[HistoryRequestsListed]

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
    if message.is_waiting:
        return await _answer_with_pending_requests(context)
    return await _answer_with_page(context, role)


async def _answer_with_pending_requests(context: _ListContext) -> Done:
    """Reply with all requests that await a decision, without pages."""
    pending = [request async for batch in requests.page_pending(context.tx, page=_PAGE) for request in batch]
    return await _store_list(context, await show_requests(context, pending))


async def _answer_with_page(context: _ListContext, role: Role) -> Done:
    loaded = await _load_page(context, role, limit=_PAGE + 1)
    page = loaded[:_PAGE]
    next_cursor = page[-1].no if len(loaded) > _PAGE else None
    return await _store_list(context, await show_requests(context, page), next_cursor=next_cursor)


async def _store_list(
    context: _ListContext,
    descriptions: Sequence[ListedRequest],
    *,
    next_cursor: int | None = None,
    audit_reference: str = "",
) -> Done:
    # The request ID is empty because reading a list does not create a stored request.
    return await store_reply(
        context,
        request_id="",
        outcome="complete",
        record=audit_reference,
        requests=tuple(descriptions),
        next=next_cursor,
    )


async def _load_page(context: _ListContext, role: Role, *, limit: int) -> Sequence[Request]:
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


async def _answer_with_one_request(context: _ListContext, request_id: str, role: Role) -> Done:
    """Reply with one request and its results, or with no request if it would not be in the user's list."""
    request = await requests.get(context.tx, request_id)
    if request is None or not _may_see_request(context.message.requester, role, request):
        return await _store_list(context, [])
    (description,) = await show_requests(context, [request])
    if role.is_admin and request.audience == "investigator":
        description = await _add_approval_details(context, request, description)
        description = await _warn_of_suspension(context.tx, request, description)
    if await _has_access_ended(context, request):  # What the user typed stays readable, but the search results do not.
        return await _store_list(context, [description])
    description = await _add_results(context, role, request, description)
    return await _store_list(context, [description], audit_reference=request.record)


async def _add_approval_details(context: _ListContext, request: Request, description: ListedRequest) -> ListedRequest:
    """Return the description with what an administrator must know about the subject of an investigator's request."""
    if request.subject:
        subject = await _load_subject(context.tx, request)
        details: dict[str, object] = {
            "subject_name": subject.name or await find_subject_name(context.tx, request.subject) or None,
            "subject_numbers": tuple(subject.numbers),
            "subject_warning": await write_subject_warning(context.tx, request, subject),
        }
        return description.model_copy(update=details)
    if awaits_approval(request) and description.patient:
        return await _add_patient_details(context, request, description)
    return description


async def _add_patient_details(context: _ListContext, request: Request, description: ListedRequest) -> ListedRequest:
    """Return the description with a warning about the patient's records, and their homes or the patients to choose from."""
    search = Search(context.tx)
    choice = await find_approval_choice(search, request)
    warning = await check_approval(context, request, search, choice)
    listed = add_addresses(number_matches(choice.approvable, earlier={}), search)
    await record_message_view(
        context, "request", listed, request_id=request.request_id, case_number=request.case_number
    )
    homes = list_patients_homes(search.known[patient_id] for patient_id in listed)
    shown = {"persons": tuple(listed.values())} if choice.needs_choice else {"homes": homes}
    return description.model_copy(update={"subject_warning": warning.text, "possible_matches": warning.matches} | shown)


async def _warn_of_suspension(tx: Transaction, request: Request, description: ListedRequest) -> ListedRequest:
    account = await accounts.get(tx, request.requester_id)
    if not awaits_approval(request) or account is None or account.state != "suspended":
        return description
    warning = "The investigator's account is suspended, so the report cannot be retrieved until it is reinstated."
    return description.model_copy(update={"subject_warning": f"{warning} {description.subject_warning or ''}".strip()})


async def _load_subject(tx: Transaction, request: Request) -> Subject:
    """Return whom the approval of a request covers or, without an approval, whom one would cover now."""
    approval = await approvals.load(tx, request.request_id)
    return Subject(**approval.subject) if approval.subject else await identify_visible_subject(tx, request.subject)


async def _has_access_ended(context: _ListContext, request: Request) -> bool:
    try:
        await check_earlier_request(context, context.message.requester, request.request_id)
    except Refuse:
        return True
    return False


async def _add_results(
    context: _ListContext, role: Role, request: Request, description: ListedRequest
) -> ListedRequest:
    """Return the description with what the search found: its reports, and the candidates who may still be selected."""
    replies = await stored_answers(context, request)
    is_requester = context.message.requester == request.requester_id
    candidates = persons_to_choose(context, request) if is_requester else ()
    other_names = json.loads(request.other_names or "[]") if candidates else []
    # A user who treats the patient needs these IDs to post an alert about them.
    patient_ids = request.patient_ids if request.audience == "treating" and description.patient else ()
    results = {
        "persons": description.persons or candidates,
        "other_names": tuple(map(OtherName.model_validate, other_names)) or None,
        "patient_ids": patient_ids,
        "patients": await name_report_patients(context.tx, request) if patient_ids else None,
        "is_for_animals": await _is_limited_to_animals(context, role, request) or None,
    }
    return description.model_copy(update=results | _summarize_replies(request, replies))


def _summarize_replies(request: Request, replies: Sequence[Mapping[str, Any]]) -> dict[str, object]:
    """Return the IDs of a request's reports, and what its last reply has said beyond the outcome."""
    report_ids = [reply["report"]["report_id"] for reply in replies if "report" in reply]
    last_reply = replies[-1] if replies else {}
    copy_fields = ("possible_matches", "homes") if request.audience == "patient" else ()
    summary = {"report_ids": tuple(dict.fromkeys(report_ids)), "advice": extract_warning(last_reply.get("text"))}
    return summary | {name: tuple(last_reply[name]) for name in copy_fields if last_reply.get(name)}


async def _is_limited_to_animals(context: _ListContext, role: Role, request: Request) -> bool:
    """Return whether a delegate with this role sees only animal patients for the request's supervisor."""
    supervisor = await accounts.get(context.tx, request.on_behalf_of) if request.on_behalf_of else None
    if supervisor is None:
        return False
    return find_delegate_access(role, context.programme.roles.named_or_removed(supervisor.role)) == "animals"


def _may_see_request(account_id: str, role: Role, request: Request) -> bool:
    return role.is_admin or is_own_request(account_id, request)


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
    if request.subject:
        patient_ids = await find_reopened_patients(context.tx, request, message.report_id)
    else:
        patient_ids = await find_saved_report_patients(context, request, message.report_id)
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

"""Describe requests for patient reports as a user's list shows them (rule 114)."""

import json
from collections.abc import Mapping, Sequence
from operator import itemgetter
from typing import Final

from handlers.context import AnyContext, HandlerContext
from handlers.patients.keys import extract_keys
from handlers.patients.names import repair_encoding
from handlers.patients.views import record_message_view
from handlers.rights.patients import build_roster_rule
from messages.history import Animal, Criteria, HistoryRequestsListed, Period
from messages.history_report import ListedPerson, ListedRequest
from store.accounts import accounts
from store.contract import Row, Transaction
from store.history import approvals, fills, query_origins
from store.history.requests import Request
from store.registration import agencies
from store.reviews import reviews

type _ListContext = HandlerContext[HistoryRequestsListed]

_WITHOUT_PATIENT: Final = {
    "patient": None,
    "animal": None,
    # The reasons may name the patient.
    "reason": "",
    "request_reason": None,
    "decision_reason": None,
    "take_back_reason": None,
}


async def show_requests(context: _ListContext, page: Sequence[Request]) -> tuple[ListedRequest, ...]:
    """Return the requests as the reader may see them, and record each view of another user's patient."""
    user_names = await _load_user_names(context.tx, page)
    operators = await query_origins.load_request_operators(context.tx, [request.request_id for request in page])
    descriptions = []
    for request in page:
        description = await _describe_request(context, request, user_names, operators.get(request.request_id))
        if _must_hide_patient(context.message, request):
            description = description.model_copy(update=_WITHOUT_PATIENT)
        elif description.patient and not is_own_request(context.message.requester, request):
            await _record_request_view(context, request)
        descriptions.append(description)
    return tuple(descriptions)


def is_own_request(account_id: str, request: Request) -> bool:
    """Return whether this user made the request, or a delegate made it for this user."""
    return account_id in (request.requester_id, request.on_behalf_of)


def awaits_approval(request: Request) -> bool:
    """Return whether an administrator has yet to approve or deny the request."""
    return request.state == "received"


def _must_hide_patient(message: HistoryRequestsListed, request: Request) -> bool:
    """Return whether the message asks to hide whom another user searched for. A reader who must decide still sees it."""
    can_take_back = request.collect_until is not None and request.state != "denied"
    must_decide = message.is_waiting and (awaits_approval(request) or can_take_back) and not message.hides_pending
    return message.hides_others and not must_decide and not is_own_request(message.requester, request)


async def _load_user_names(tx: Transaction, page: Sequence[Request]) -> dict[str, str]:
    account_ids = {user for request in page for user in (request.requester_id, request.on_behalf_of) if user}
    user_names = {}
    for account_id in sorted(account_ids):
        if account := await accounts.get(tx, account_id):
            user_names[account_id] = account.name
    return user_names


async def _describe_request(
    context: _ListContext, request: Request, user_names: Mapping[str, str], operator: str | None
) -> ListedRequest:
    is_case_closed = request.audience == "investigator" and await _is_case_closed(context, request)
    is_for_decider = awaits_approval(request) and context.message.requester != request.requester_id
    delisted_by = await _find_dropping_agency(context, request) if is_for_decider else None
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
        decided_by=None if context.message.requester == request.requester_id else request.decided_by,
        collect_until=None if request.state == "denied" else request.collect_until,
        animal=Animal.model_validate_json(request.animal) if request.animal else None,
        is_copy=True if request.audience == "patient" else None,  # This marks a patient's own copy of their report.
        is_required=request.is_required or None,
        requester_name=user_names.get(request.requester_id),
        on_behalf_of_name=user_names.get(request.on_behalf_of),
        operator=operator,
        is_case_closed=is_case_closed or None,
        delisted_by=delisted_by,
    )


async def name_report_patients(tx: Transaction, request: Request) -> tuple[ListedPerson, ...]:
    """Return the patients of a request's report, each as the search results listed them, or else as a fill names them."""
    listed_json_by_id = dict(json.loads(request.persons))
    persons = []
    for number, patient_id in enumerate(request.patient_ids, start=1):
        if listed_json := listed_json_by_id.get(patient_id):
            persons.append(ListedPerson.model_validate_json(listed_json).model_copy(update={"no": number}))
        elif rows := await fills.load_newest_by_variant(tx, extract_keys([patient_id])):
            persons.append(_read_person(max(rows, key=itemgetter("filled_on")), number))
    return tuple(persons)


def _read_person(row: Row, number: int) -> ListedPerson:
    return ListedPerson(
        no=number,
        last_name=repair_encoding(row["patient_last_name"]),
        first_name=repair_encoding(row["patient_first_name"]),
        date_of_birth=row["patient_born_on"],
        gender=row["patient_gender"] or "U",
    )


async def _is_case_closed(context: AnyContext, request: Request) -> bool:
    """Return whether the case is closed, or was closed at some time after the request's approval."""
    is_open = await reviews.is_case_active(context.tx, request.case_number, request.requester_id, today=context.today)
    return not is_open or await approvals.is_case_reopened(context.tx, request.request_id)


async def _find_dropping_agency(context: AnyContext, request: Request) -> str | None:
    """Return the agency that has dropped the requester from its list of staff, if one has."""
    account = await accounts.get(context.tx, request.requester_id)
    if account is None or not account.is_open:
        return None
    return await agencies.find_dropping_agency(context.tx, account.email, build_roster_rule(context))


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

"""Answer a user who requests a patient report (rules 80–87, 94–100).

A search that matches one person exactly releases that person's fills in a report. Otherwise the reply is a numbered
list of candidates, from which the user chooses in a second message.
"""

import json
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime

from handlers.accounts.launches import check_launch, check_launch_terms
from handlers.context import HandlerContext
from handlers.history.disclosure.answers import sealed_answer, validate_reply_key
from handlers.history.disclosure.permission import (
    Asker,
    build_limit_refusal,
    check_may_ask,
    check_may_copy,
    find_search_limit_end,
)
from handlers.history.disclosure.release import release_again
from handlers.history.disclosure.requested_patient import (
    find_patient_for_user,
)
from handlers.history.disclosure.stored_requests import (
    find_existing_request,
    new_request,
    require_own_request,
    store_new_request,
)
from handlers.history.searches._candidates import read_candidates, validate_choice
from handlers.history.searches._search_replies import answer_with_report, reply_to_search, search_and_reply
from handlers.outcomes import Done, Refuse
from handlers.patients.keys import split_patient_id
from handlers.patients.match_evidence import CHOSEN_BY_USER
from handlers.patients.search import Search
from handlers.registry import ReplyPolicy, handles
from handlers.rights.patients import load_report_reader
from handlers.rights.refused_queries import record_refused_query
from messages.history import Animal, Criteria, HistoryCopyRequested, HistoryPersonChosen, HistoryRequested, Period
from store.accounts import last_uses
from store.history.requests import Request
from store.patients import patients, proposals


@handles(HistoryRequested, reply=ReplyPolicy.private(sealed_answer), check_repeat=check_launch)
async def requested(context: HandlerContext[HistoryRequested]) -> Done:
    """Answer a request at once, or let an investigator's request wait for an administrator (rules 81, 96)."""
    message = context.message
    try:
        validate_reply_key(message.answer_key)  # Refuses a key to which the reply cannot be encrypted.
        await check_launch(context)  # Refuses a request from an EHR session that is no longer valid.
        await check_launch_terms(context)
        asker = await check_may_ask(context, checks_limit=False)
        draft = replace(
            new_request(context, asker),
            case_number=message.case_number or "",
            reason=message.reason or "",
            criteria=_serialize_criteria(message.patient),
            animal=_serialize_criteria(message.animal) if message.animal else "",
            other_names=_serialize_other_names(message, asker),
        )
        existing = await find_existing_request(context, draft)
    except Refuse as refusal:
        raise await record_refused_query(context, refusal, message.requester, message.on_behalf_of) from None
    if existing:
        return await _answer_repeated_request(context, asker, existing)
    if asker.sees == "investigator":
        return await _await_approval(context, asker, draft)
    return await _answer_new_request(context, asker, draft)


async def _answer_new_request(context: HandlerContext[HistoryRequested], asker: Asker, draft: Request) -> Done:
    # Only the search shows whether this is required work, which the limit must not block. Nothing is stored yet.
    result = await find_patient_for_user(context, asker, draft)
    if not result.is_required and (retry_at := await find_search_limit_end(context)):
        return await _stop_at_limit(context, retry_at)
    request = await _accept_request(context, asker, replace(draft, is_required=result.is_required))
    return await reply_to_search(context, asker, request, result)


async def _answer_repeated_request(context: HandlerContext[HistoryRequested], asker: Asker, request: Request) -> Done:
    if not request.is_required and (retry_at := await find_search_limit_end(context)):
        return await _stop_at_limit(context, retry_at)
    if asker.sees == "investigator":
        return _defer(request)
    return await release_again(context, asker, request)


async def _await_approval(context: HandlerContext[HistoryRequested], asker: Asker, draft: Request) -> Done:
    if retry_at := await find_search_limit_end(context):
        return await _stop_at_limit(context, retry_at)
    return _defer(await _accept_request(context, asker, draft))


def _defer(request: Request) -> Done:
    """Answer an investigator. No search runs before the approval, so this reply reveals nothing (rule 96)."""
    return Done({"request_id": request.request_id, "outcome": "deferred"})


async def _accept_request(context: HandlerContext[HistoryRequested], asker: Asker, draft: Request) -> Request:
    request = await store_new_request(context, draft)
    await last_uses.record(context.tx, asker.actor.account_id, context.today)
    return request


async def _stop_at_limit(context: HandlerContext[HistoryRequested], retry_at: datetime) -> Done:
    """Say when the user can search again. The search is recorded as denied unless the sender asked to pause."""
    message = context.message
    if message.pause_at_limit:
        return Done({"request_id": message.request_id, "outcome": "deferred", "retry_at": retry_at.isoformat()})
    refusal = build_limit_refusal(context, retry_at)
    raise await record_refused_query(context, refusal, message.requester, message.on_behalf_of)


@handles(HistoryCopyRequested, reply=ReplyPolicy.private(sealed_answer))
async def copy_requested(context: HandlerContext[HistoryCopyRequested]) -> Done:
    """Return the patient's own copy to an administrator who has checked the patient's identity (rule 104)."""
    message = context.message
    try:
        validate_reply_key(message.answer_key)
        asker = await check_may_copy(context)
        document = message.identity_document
        draft = replace(
            new_request(context, asker),
            criteria=_serialize_criteria(message.patient),
            identity_document=f"{document.kind} {document.sha256}",
        )
        existing = await find_existing_request(context, draft)
    except Refuse as refusal:
        raise await record_refused_query(context, refusal, message.requester, on_behalf_of=None) from None
    if existing:
        return await release_again(context, asker, existing)
    request = await store_new_request(context, draft)
    return await search_and_reply(context, asker, request)


@handles(HistoryPersonChosen, reply=ReplyPolicy.private(sealed_answer), check_repeat=check_launch)
async def person_chosen(context: HandlerContext[HistoryPersonChosen]) -> Done:
    """Return the report of the persons that the user chose from a list, or adds to a report (rules 83–85)."""
    message = context.message
    validate_reply_key(message.answer_key)
    await check_launch(context)
    request = await require_own_request(context)
    actor, access_level = await load_report_reader(context, message.requester, request.on_behalf_of or None)
    candidates = read_candidates(request)
    chosen_ids = validate_choice(context, request, candidates)
    patient_ids = [*request.patient_ids, *chosen_ids]
    if all(candidates[patient_id].animal_name is None for patient_id in chosen_ids):
        await _propose_merges(context, patient_ids)
    period = Period(from_on=request.from_on, to_on=request.to_on)
    asker = Asker(actor, "patient" if request.audience == "patient" else access_level, period)
    return await answer_with_report(context, asker, request, Search(context.tx), patient_ids)


async def _propose_merges(context: HandlerContext[HistoryPersonChosen], patient_ids: Sequence[str]) -> None:
    """Tell the administrators that a user took these patients for one person (rule 117)."""
    current_ids = []
    for patient_id in patient_ids:
        _, current_id = await patients.resolve(context.tx, *split_patient_id(patient_id))  # Follows earlier merges.
        current_ids.append(current_id)
    first_id, *other_ids = current_ids
    for other_id in other_ids:
        evidence = [f"{CHOSEN_BY_USER}: by {context.message.requester}"]
        await proposals.propose_match(context.tx, first_id, other_id, evidence, now=context.now)


def _serialize_criteria(criteria: Criteria | Animal) -> str:
    return criteria.model_dump_json(exclude_none=True)


def _serialize_other_names(message: HistoryRequested, asker: Asker) -> str:
    """Return the additional names as JSON. An administrator approves an investigator's search for one name only (rule 96)."""
    if not message.other_names:
        return ""
    if asker.sees == "investigator":
        raise Refuse(
            "not_valid",
            "An approval covers only one name. Submit a separate request for each name.",
            field="other_names",
        )
    return json.dumps([name.model_dump() for name in message.other_names])

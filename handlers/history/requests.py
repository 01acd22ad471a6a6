"""Answer a user who asks for a patient's prescription history (rules 80–87, 94–100)."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta
from typing import Any, Final

from handlers.context import HandlerContext
from handlers.history.answers import answer, answer_again, public_key, sealed_answer
from handlers.history.permission import Asker, check_case, check_may_ask, check_may_copy, reader_of
from handlers.history.release import count_review, keys_without_fills, release
from handlers.history.search import LISTED_MAX, find_persons
from handlers.outcomes import Done, Refuse
from handlers.registry import handles
from handlers.reviews.reviews import note_refusal
from messages.history import Criteria, HistoryCopyRequested, HistoryPersonChosen, HistoryRequested, Period
from messages.history_report import AnswerOutcome, ListedPerson
from store.history import fills, requests
from store.history.requests import Request
from store.reviews import proposals

_ADVICE: Final = {
    "no-data": "No fills were found for this person. Another spelling of the name may find the patient.",
    "error": "Many new records are being read, and this person may be among them. Ask again in a few minutes.",
    "choose": "Choose the persons whom you mean. You may choose several.",
    "many": "These are the ten most similar persons. Add a ZIP code to find the right one.",
}


@handles(HistoryRequested, private_answer=sealed_answer)
async def requested(context: HandlerContext[HistoryRequested]) -> Done:
    """Answer a request at once, or let an investigator's request wait for an administrator (rules 81, 96)."""
    message = context.message
    try:
        public_key(message.answer_key)
        asker = await check_may_ask(context)
        new = replace(
            new_request(context, asker), case_number=message.case_number or "", reason=message.reason or "",
            criteria=_written(message.patient),
        )  # fmt: skip
        known = await find_known(context, new)
    except Refuse as refusal:
        raise await note_refusal(context, refusal, message.requester, message.on_behalf_of) from None
    request = known or await store(context, new)
    if asker.sees == "investigator":  # no search runs before the approval, so this answer tells nothing (rule 96)
        return Done({"request_id": request.request_id, "outcome": "deferred"})
    return await (answer_again(context, known) if known else respond(context, asker, request))


@handles(HistoryCopyRequested, private_answer=sealed_answer)
async def copy_requested(context: HandlerContext[HistoryCopyRequested]) -> Done:
    """Return the patient's own copy to an administrator who has checked the patient's identity (rule 104)."""
    message = context.message
    try:
        public_key(message.answer_key)
        asker = await check_may_copy(context)
        document = message.identity_document
        proof = f"{document.kind} {document.sha256}"
        new = replace(new_request(context, asker), criteria=_written(message.patient), identity_document=proof)
        known = await find_known(context, new)
    except Refuse as refusal:
        raise await note_refusal(context, refusal, message.requester, None) from None
    return await (answer_again(context, known) if known else respond(context, asker, await store(context, new)))


async def respond(context: HandlerContext[Any], asker: Asker, request: Request) -> Done:
    """Search for the person of a request, and answer (rules 82, 83, 87)."""
    criteria = Criteria.model_validate_json(request.criteria)
    is_complete = await fills.is_complete(context.tx)  # the projection may catch up during the search
    found = await find_persons(context.tx, criteria, is_animal=asker.sees == "animals")
    exact = [one for one in found if one.is_exact]
    if len(exact) == 1:
        similar = [one.shown(1) for one in found if not one.is_exact]
        return await release(context, asker, request, [exact[0].patient_id], similar)
    listed = [(one.patient_id, one.shown(no)) for no, one in enumerate(found[:LISTED_MAX], start=1)]
    outcome: AnswerOutcome = "choose" if listed else "no-data"
    if not listed and not is_complete:  # "no fills" would be a dangerous answer
        outcome = "error"
    await requests.settle(context.tx, request.request_id, outcome, persons=_list_text(listed), now=context.now)
    if outcome == "no-data":
        await count_review(context, asker, keys_without_fills(criteria))
    text = _ADVICE["many" if len(found) > LISTED_MAX else outcome]
    return await answer(context, request.request_id, outcome, text=text, persons=tuple(one for _, one in listed))


@handles(HistoryPersonChosen, private_answer=sealed_answer)
async def person_chosen(context: HandlerContext[HistoryPersonChosen]) -> Done:
    """Return the report of the persons that the user chose from the list (rules 83, 84)."""
    message = context.message
    public_key(message.answer_key)
    request = await own_request(context)
    actor, sees = await reader_of(context, message.requester, request.on_behalf_of or None)
    await check_case(context, actor, sees, request.case_number)
    minutes = context.policy.history_choice_minutes
    listed_at = request.answered_at or request.asked_at
    if request.state != "choose" or context.now - listed_at > timedelta(minutes=minutes):
        raise Refuse(
            "list_expired", f"A list is valid for one choice and {minutes} minutes. Ask again.", field="request_id"
        )
    listed = [
        (patient_id, ListedPerson.model_validate_json(person)) for patient_id, person in json.loads(request.persons)
    ]
    chosen = [patient_id for patient_id, person in listed if person.no in message.persons]
    if len(chosen) != len(set(message.persons)):
        raise Refuse("not_listed", "The list has no person with this number.", field="persons")
    if sees == "investigator" and len(chosen) > 1:  # the approval was for one patient (rule 97)
        raise Refuse("one_person_only", "Choose one person. An approval is for one patient.", field="persons")
    for other in chosen[1:]:  # the user takes them for one person (rule 117)
        await proposals.propose(
            context.tx, chosen[0], other, [f"chosen as one patient: by {message.requester}"], now=context.now
        )
    sees_now = "patient" if request.audience == "patient" else sees
    asker = Asker(actor, sees_now, Period(from_on=request.from_on, to_on=request.to_on))
    others = [one for patient_id, one in listed if patient_id not in chosen]
    return await release(context, asker, request, chosen, others)


async def own_request(context: HandlerContext[Any]) -> Request:
    """Return the request that a message names, if the same user made it."""
    request = await requests.get(context.tx, context.message.request_id)
    if request is None or request.requester_id != context.message.requester:
        raise Refuse("request_unknown", "This user has no request of this id.", field="request_id")
    return request


async def find_known(context: HandlerContext[Any], new: Request) -> Request | None:
    """Return the request if it was made before. The same id with another question is refused."""
    known = await requests.get(context.tx, new.request_id)
    if known is not None and known.question != new.question:
        raise Refuse("request_exists", "This request_id was used before for another request.", field="request_id")
    return known


async def store(context: HandlerContext[Any], new: Request) -> Request:
    """Store a new request, and return it with its number."""
    stored = await requests.insert(context.tx, new, seq=context.seq)
    assert stored is not None, "the id was looked up in this transaction"
    return stored


def new_request(context: HandlerContext[Any], asker: Asker) -> Request:
    """Return a request that is not stored yet. The caller adds what was asked for."""
    return Request(
        request_id=context.message.request_id,
        requester_id=context.message.requester,
        on_behalf_of=asker.on_behalf_of,
        audience=asker.audience,
        state="received",
        from_on=asker.period.from_on,
        to_on=asker.period.to_on,
        asked_at=context.now,
    )


def _written(patient: Criteria) -> str:
    return patient.model_dump_json(exclude_none=True)


def _list_text(listed: Sequence[tuple[str, ListedPerson]]) -> str:
    return json.dumps([(patient_id, person.model_dump_json()) for patient_id, person in listed])

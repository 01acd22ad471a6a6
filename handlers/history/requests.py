"""Answer a user who requests a patient report (rules 80–87, 94–100).

A search that matches one person exactly releases that person's fills in a report. Otherwise the reply is a numbered
list of candidates, from which the user chooses in a second message.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, Final

from handlers.accounts.launches import check_launch, check_launch_terms
from handlers.context import HandlerContext
from handlers.history.answers import sealed_answer, store_reply, validate_reply_key
from handlers.history.completeness import assess_completeness
from handlers.history.permission import Asker, build_limit_refusal, check_may_ask, check_may_copy, find_search_limit_end
from handlers.history.release import release, release_again
from handlers.history.requested_patient import (
    SearchResult,
    find_animals_named_alike,
    find_patient,
    find_patient_for_user,
    read_requested_animal,
    read_searched_names,
)
from handlers.history.review_status import assess_report, assess_search_without_report
from handlers.history.searched_names import count_searched_names, find_names_without_fills, remember_searched_names
from handlers.history.split_histories import SplitWarning, check_copy
from handlers.outcomes import Done, Refuse
from handlers.patients.candidates import LISTED_MAX
from handlers.patients.keys import split_patient_id
from handlers.patients.match_evidence import CHOSEN_BY_USER
from handlers.patients.matches import Match
from handlers.patients.names import all_words
from handlers.patients.search import Search
from handlers.patients.views import record_message_view
from handlers.registry import ReplyPolicy, handles
from handlers.rights.patients import load_report_reader
from handlers.rights.refused_queries import record_refused_query
from messages.history import Animal, Criteria, HistoryCopyRequested, HistoryPersonChosen, HistoryRequested, Period
from messages.history_report import AnswerOutcome, ListedPerson
from messages.values.patient_codes import species_code
from store.accounts import last_uses
from store.history import requests
from store.history.requests import Request
from store.patients import patients, proposals

_ADVICE: Final = {
    "no-data": "No fills were found for this patient. Try a different spelling of the name.",
    "none-yet": "No fills have been found so far, but the most recent pharmacy submissions have not been processed yet. "
    "Please search again later.",
    "error": "A large number of new records are still being processed and may include this patient. "
    "Please search again later.",
    "choose": "Select the records that belong to your patient. You can select more than one.",
    "presumed-animal": "Fills under this name and date of birth were reported with an animal's name but no species. "
    "They may belong to this patient. To view them, search for an animal patient.",
    "no-animal": "No fills were found for this animal. Only animal patients were searched. "
    "Try searching with the owner's name and date of birth.",
    "pending": "Select the records that belong to your patient. New records are still being processed, so this list may be "
    "incomplete. If your patient is not listed, please search again later.",
    "own-namesakes": "More than one patient with this name and date of birth has prescriptions from this prescriber. "
    "They share one reminder, so please view the report of each.",
    "many": "Only the 10 closest matches are shown. Add a ZIP code to narrow your search.",
}
_ROUTINE_ADVICE: Final = frozenset(
    {
        _ADVICE["choose"],
        _ADVICE["no-data"],
        _ADVICE["no-animal"],
        # Replies that earlier releases stored say the same in these words.
        "Choose the persons whom you mean. You may choose several.",
        "No fills were found for this person. Another spelling of the name may find the patient.",
        "No fills were found for this animal. Only animals were searched. Try the owner's names and birth date.",
    }
)
"""The texts that only repeat a reply's outcome, and so are no warnings."""
_AUDIENCES_WITH_SIMILAR: Final = frozenset({"treating", "examiner", "administrator"})
"""The readers whose report also lists other persons who may be the same patient."""
_ANIMAL_NAME_LENGTH_MAX: Final = 50
_SPECIES_FIELD: Final = "PAT20"
"""The code of the species in ASAP, the format in which pharmacies report."""

Candidates = Mapping[str, ListedPerson]
"""The candidates from which the user may choose, by patient ID."""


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
    # Only the search shows whether this is required work, which the limit must not block. Nothing is stored yet.
    found = None if existing or asker.sees == "investigator" else await find_patient_for_user(context, asker, draft)
    request = existing or replace(draft, is_required=found is not None and found.is_required)
    if not request.is_required and (retry_at := await find_search_limit_end(context)):
        return await _stop_at_limit(context, retry_at)
    if not existing:
        request = await store_new_request(context, request)
        await last_uses.record(context.tx, asker.actor.account_id, context.today)
    if asker.sees == "investigator":  # No search runs before the approval, so this reply reveals nothing (rule 96).
        return Done({"request_id": request.request_id, "outcome": "deferred"})
    if found is None:
        return await release_again(context, asker, request)
    return await _reply(context, asker, request, found)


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


async def search_and_reply(context: HandlerContext[Any], asker: Asker, request: Request) -> Done:
    """Search for the patient of a request, and reply with a report, a list of candidates, or no data (rules 82, 83, 87)."""
    return await _reply(context, asker, request, await find_patient(context, asker, request))


async def _reply(context: HandlerContext[Any], asker: Asker, request: Request, found: SearchResult) -> Done:
    search, matches = found.search, found.matches
    await _propose_namesakes(context, search, matches)
    if not request.animal:
        await remember_searched_names(context, asker, read_searched_names(request))
    if found.certain:
        patient_ids = [match.patient_id for match in found.certain]
        return await _answer_with_report(context, asker, request, search, patient_ids)
    if read_requested_animal(request, asker) is None and not found.is_required:
        names = read_searched_names(request)
        await _count_search_without_patient(context, asker, search, names, matches)
        if not any(match.is_exact for match in matches):
            matches = [*await find_animals_named_alike(search, names[0], asker), *matches]
    return await _answer_without_report(context, asker, request, search, matches)


async def _count_search_without_patient(
    context: HandlerContext[Any], asker: Asker, search: Search, names: Sequence[Criteria], matches: Sequence[Match]
) -> None:
    """Count the search as a review if it found nobody, or only strangers, because there is no report to open (rule 106)."""
    if not search.is_complete:  # The patient may be in the records that were not searched.
        return
    if await find_names_without_fills(search, names, matches) == names:
        await count_searched_names(context, asker, names)


async def _count_names_beside_report(
    context: HandlerContext[Any], asker: Asker, request: Request, search: Search
) -> None:
    """Count the names without fills in a search under several names. The pharmacy may report any of them (rule 106)."""
    names = read_searched_names(request)
    matches = await search.find_by_names(names, animal=None)
    if search.is_complete:
        await count_searched_names(context, asker, await find_names_without_fills(search, names, matches))


async def _answer_without_report(
    context: HandlerContext[Any], asker: Asker, request: Request, search: Search, matches: Sequence[Match]
) -> Done:
    """Answer with a list to choose from, or say that nobody was found."""
    # This adds to each candidate how they differ from the most similar other one.
    compared = await search.with_differences(matches[:LISTED_MAX])
    listed = {match.patient_id: match.shown(number) for number, match in enumerate(compared, start=1)}
    outcome: AnswerOutcome = "choose" if listed else "no-data"
    if not listed and not search.is_complete:  # Saying "no fills" after an incomplete search would be dangerous.
        outcome = "error"
    # Store the outcome and the candidates who were offered. Audits of those patients will list this search.
    await requests.settle(
        context.tx, request.request_id, outcome, persons=_serialize_candidates(listed), now=context.now
    )
    await record_message_view(context, "candidate", listed, request_id=request.request_id)
    # This is None unless records that were received since some time may be missing from the search.
    missing_from = (await assess_completeness(context.tx, search.complete_to, context.now)).missing_from
    complete_to = missing_from.astimezone(context.policy.zone) if missing_from else None
    if outcome == "no-data":
        return await _answer_no_data(context, asker, request, search, complete_to)
    if listed and complete_to:
        text = _ADVICE["pending"]
    elif request.is_required:
        text = _ADVICE["own-namesakes"]
    elif len(matches) > LISTED_MAX:
        text = _ADVICE["many"]
    else:
        text = _ADVICE[outcome]
    persons = tuple(listed.values())
    return await store_reply(context, request.request_id, outcome, text=text, persons=persons, complete_to=complete_to)


async def _answer_no_data(
    context: HandlerContext[Any], asker: Asker, request: Request, search: Search, complete_to: datetime | None
) -> Done:
    criteria = Criteria.model_validate_json(request.criteria)
    animal = read_requested_animal(request, asker)
    if complete_to:
        text = _ADVICE["none-yet"]
    elif animal is None:
        text = _ADVICE["no-data"]
    else:
        text = _ADVICE["no-animal"]
    if animal is None and asker.sees == "treating" and await _has_presumed_animal(search, criteria):
        text = f"{text} {_ADVICE['presumed-animal']}"
    review = None if animal else await assess_search_without_report(context, asker)
    if review:
        text = f"{text} {review.text}"
    return await store_reply(
        context,
        request.request_id,
        "no-data",
        text=text,
        criteria=criteria,
        animal=animal,
        complete_to=complete_to,
        review=review,
    )


async def _has_presumed_animal(search: Search, owner: Criteria) -> bool:
    """Return whether this person has fills that count as an animal's only because they have an animal's name.

    They have no species, so the name may be a placeholder that we do not recognize, and the fills may be the person's own.
    """
    matches = await search.animals(owner, Animal())
    animals = [search.known[match.patient_id] for match in matches if match.is_exact]
    return any(not species_code(entry.original(_SPECIES_FIELD)) for animal in animals for entry in animal.entries)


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


async def _propose_namesakes(context: HandlerContext[Any], search: Search, matches: Iterable[Match]) -> None:
    """Ask the administrators to review patients whose records contradict each other, and may be two people's (rule 82)."""
    persons = [search.known[match.patient_id] for match in matches]  # The search keeps each person that it has loaded.
    # ``decided_id`` is the patient ID that such namesakes share, and ``evidence`` says why they may be several people.
    evidence_by_patient = {person.decided_id: person.evidence for person in persons if person.evidence}
    for patient_id, evidence in sorted(evidence_by_patient.items()):
        # An empty ``other_patient`` proposes that this one patient is two people.
        await proposals.propose_match(context.tx, patient_id, other_patient="", evidence=evidence, now=context.now)


async def _answer_with_report(
    context: HandlerContext[Any], asker: Asker, request: Request, search: Search, patient_ids: Sequence[str]
) -> Done:
    """Reply with a report, which also lists other persons who may be the same patient (rule 85)."""
    candidates = dict(_read_candidates(request))
    birth_dates = _read_typed_birth_dates(request)
    for patient_id in patient_ids:
        if patient_id in candidates:
            birth_dates.add(candidates[patient_id].date_of_birth.isoformat())

    similar_persons = []
    if asker.audience in _AUDIENCES_WITH_SIMILAR:
        # This finds the other persons who may be one of these patients under another ID.
        similar_matches = await search.beside(patient_ids, birth_dates)
        for match in similar_matches[:LISTED_MAX]:
            # Within a request, a list number always means the same person.
            already_listed = candidates.get(match.patient_id)
            list_number = already_listed.no if already_listed else len(candidates) + 1
            person = match.shown(list_number)
            candidates[match.patient_id] = person
            similar_persons.append(person)

    split = (
        await check_copy(context, search, patient_ids, birth_dates) if asker.audience == "patient" else SplitWarning()
    )
    animal = _identify_animal(patient_ids, candidates, search)
    # This builds the report, records who got it, and stores the reply.
    outcome = await release(
        context,
        asker,
        request,
        patient_ids,
        similar_persons,
        born_on=birth_dates,
        listed=_serialize_candidates(candidates),
        animal=animal,
        records=search.get_loaded_records(patient_ids),
        review=None if animal else await assess_report(context, asker, search, patient_ids),
        split_warning=split.text,
        possible_matches=split.matches,
    )
    # ``request`` still has the patient IDs from before this report.
    is_first_report = not request.patient_ids
    if request.other_names and animal is None and is_first_report:
        updated_request = await requests.get(context.tx, request.request_id)
        # A report with too many fills is not released, and then the request is not complete.
        if updated_request is not None and updated_request.state == "complete":
            await _count_names_beside_report(context, asker, request, search)
    return outcome


def _identify_animal(patient_ids: Sequence[str], candidates: Candidates, search: Search) -> Animal | None:
    """Return the animal that these patient IDs stand for, or None if they are people."""
    animal_names = [candidates[patient_id].animal_name for patient_id in patient_ids if patient_id in candidates]
    for patient_id in patient_ids:
        if patient_id in search.known:
            first_record = search.known[patient_id].entries[0]
            animal_names.append(first_record.traits.animal)
    for name in animal_names:
        if name is not None:  # An empty name is an animal whose name was not reported.
            normalized_name = " ".join(all_words(name)).upper()[:_ANIMAL_NAME_LENGTH_MAX]
            return Animal(name=normalized_name or None)
    return None


@handles(HistoryPersonChosen, reply=ReplyPolicy.private(sealed_answer), check_repeat=check_launch)
async def person_chosen(context: HandlerContext[HistoryPersonChosen]) -> Done:
    """Return the report of the persons that the user chose from a list, or adds to a report (rules 83–85)."""
    message = context.message
    validate_reply_key(message.answer_key)
    await check_launch(context)
    request = await require_own_request(context)
    actor, access_level = await load_report_reader(context, message.requester, request.on_behalf_of or None)
    candidates = _read_candidates(request)
    chosen_ids = _validate_choice(context, request, candidates)
    if access_level == "investigator" and len(chosen_ids) > 1:  # The approval was for one patient (rule 97).
        raise Refuse(
            "one_person_only", "Select only one patient. An approval covers a single patient.", field="persons"
        )
    patient_ids = [*request.patient_ids, *chosen_ids]
    if all(candidates[patient_id].animal_name is None for patient_id in chosen_ids):
        await _propose_merges(context, patient_ids)
    period = Period(from_on=request.from_on, to_on=request.to_on)
    asker = Asker(actor, "patient" if request.audience == "patient" else access_level, period)
    return await _answer_with_report(context, asker, request, Search(context.tx), patient_ids)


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


def _validate_choice(
    context: HandlerContext[HistoryPersonChosen], request: Request, candidates: Candidates
) -> list[str]:
    """Return the IDs of the chosen persons who are not in the report yet, or refuse the choice."""
    list_numbers = set(context.message.persons)
    chosen_ids = [patient_id for patient_id, person in candidates.items() if person.no in list_numbers]
    new_ids = [patient_id for patient_id in chosen_ids if patient_id not in request.patient_ids]
    is_repeated_choice = bool(chosen_ids) and not new_ids
    if not _is_list_open(context, request) or not candidates or is_repeated_choice:
        minutes = context.policy.history_choice_minutes
        text = f"Search results expire after {minutes} minutes, and each patient can be selected only once. Please search again."
        raise Refuse("list_expired", text, field="request_id")
    if len(chosen_ids) != len(list_numbers):
        raise Refuse("not_listed", "The search results do not include a patient with this number.", field="persons")
    in_report = [candidates[patient_id] for patient_id in (*request.patient_ids, *new_ids) if patient_id in candidates]
    has_person = any(candidate.animal_name is None for candidate in in_report)
    has_animal = any(candidate.animal_name is not None for candidate in in_report)
    if has_person and has_animal:
        raise Refuse(
            "person_and_animal",
            "A report cannot combine human and animal patients. Select one or the other.",
            field="persons",
        )
    return new_ids


def persons_to_choose(context: HandlerContext[Any], request: Request) -> tuple[ListedPerson, ...]:
    """Return the persons whom ``history.person_chosen`` accepts now (rules 83–85)."""
    if not _is_list_open(context, request):
        return ()
    candidates = _read_candidates(request)
    return tuple(person for patient_id, person in candidates.items() if patient_id not in request.patient_ids)


def extract_warning(text: str | None) -> str | None:
    """Return the text of a reply if it says more than the reply's outcome does."""
    return None if text in _ROUTINE_ADVICE else text


def _is_list_open(context: HandlerContext[Any], request: Request) -> bool:
    """Return whether the user may still choose from the request's candidates."""
    may_add_to_report = request.state == "complete" and request.audience in _AUDIENCES_WITH_SIMILAR
    is_open = request.state == "choose" or may_add_to_report
    age = context.now - (request.answered_at or request.asked_at)
    return is_open and age <= timedelta(minutes=context.policy.history_choice_minutes)


def _read_typed_birth_dates(request: Request) -> set[str]:
    """Return the birth dates that the user typed for the patient and for an animal."""
    searched = [json.loads(text) for text in (request.criteria, request.animal) if text]
    return {criteria.get("date_of_birth", "") for criteria in searched} - {""}


async def require_own_request(context: HandlerContext[Any]) -> Request:
    """Return the request that a message names, if the same user made it."""
    request = await requests.get(context.tx, context.message.request_id)
    if request is None or request.requester_id != context.message.requester:
        raise await record_foreign_request(context, "No request with this ID was found for this user.")
    return request


async def record_foreign_request(context: HandlerContext[Any], text: str) -> Refuse:
    """Record that a user asked for the report of a request that is not theirs, so that audits list it (rules 24, 124)."""
    # ``is_kept`` commits the handler's writes although the message is refused.
    refusal = Refuse("request_unknown", text, field="request_id", is_kept=True)
    await record_refused_query(context, refusal, context.message.requester, on_behalf_of=None)
    return refusal


async def find_existing_request(context: HandlerContext[Any], new: Request) -> Request | None:
    """Return the stored request that ``new`` repeats, if any. Reusing an ID for a different search is refused."""
    existing = await requests.get(context.tx, new.request_id)
    if existing is None:
        return None
    if existing.question != new.question or not _has_same_period(context, existing, new):
        raise Refuse(
            "request_exists",
            "This request_id has already been used for a different request. Use a new ID.",
            field="request_id",
        )
    return existing


def _has_same_period(context: HandlerContext[Any], existing: Request, new: Request) -> bool:
    """Return whether a request asks for the period that an earlier one asked for."""
    if existing.decided_at is not None:  # The administrator's decision may have replaced the period.
        return True
    shift = timedelta()
    if context.message.period is None and new.to_on == context.today:  # The default period moves at midnight.
        shift = context.today - context.policy.local_date(existing.asked_at)
    return (existing.from_on, existing.to_on) == (new.from_on - shift, new.to_on - shift)


async def store_new_request(context: HandlerContext[Any], new: Request) -> Request:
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


def _serialize_criteria(criteria: Criteria | Animal) -> str:
    return criteria.model_dump_json(exclude_none=True)


def _read_candidates(request: Request) -> Candidates:
    """Return every person that the replies to this request have listed so far."""
    return {patient_id: ListedPerson.model_validate_json(person) for patient_id, person in json.loads(request.persons)}


def _serialize_candidates(candidates: Candidates) -> str:
    return json.dumps([(patient_id, person.model_dump_json()) for patient_id, person in candidates.items()])

"""Answer a user who asks for a patient's prescription history (rules 80–87, 94–100)."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, Final

from handlers.accounts.launches import check_launch
from handlers.context import HandlerContext
from handlers.history.answers import answer, public_key, sealed_answer
from handlers.history.completeness import completeness
from handlers.history.permission import Asker, check_may_ask, check_may_copy
from handlers.history.release import release, release_again
from handlers.history.searched_names import count_searched_names, find_names_without_fills
from handlers.outcomes import Done, Refuse
from handlers.patients.candidates import LISTED_MAX
from handlers.patients.keys import key_and_part
from handlers.patients.matches import Match
from handlers.patients.names import all_words
from handlers.patients.search import Search
from handlers.registry import handles
from handlers.rights.patients import reader_of
from handlers.rights.refused_queries import note_refusal
from messages.history import Animal, Criteria, HistoryCopyRequested, HistoryPersonChosen, HistoryRequested, Period
from messages.history_report import AnswerOutcome, ListedPerson
from messages.values.patient_codes import species_code
from store.history import requests, searches
from store.history.requests import Request
from store.patients import patients, proposals

_ADVICE: Final = {
    "no-data": "No fills were found for this person. Another spelling of the name may find the patient.",
    "none-yet": "No fills were found so far, but pharmacies' newest files are not processed yet. Ask again in a few minutes.",
    "error": "Many new records are being read, and this person may be among them. Ask again in a few minutes.",
    "choose": "Choose the persons whom you mean. You may choose several.",
    "presumed-animal": "Fills under this name and birth date have an animal's name, but no species. "
    "They may be this person's. Search for an animal to see them.",
    "no-animal": "No fills were found for this animal. Only animals were searched. Try the owner's names and birth date.",
    "pending": "Choose the persons whom you mean. New records are still being read, so somebody may be missing from the list. "
    "Ask again in a few minutes if nobody fits.",
    "many": "These are the ten most similar persons. Add a ZIP code to find the right one.",
}
_SEE_SIMILAR: Final = frozenset({"treating", "examiner", "administrator"})

Listed = Mapping[str, ListedPerson]
"""Persons whom the user may choose, by patient id."""


@handles(HistoryRequested, private_answer=sealed_answer, check_repeat=check_launch)
async def requested(context: HandlerContext[HistoryRequested]) -> Done:
    """Answer a request at once, or let an investigator's request wait for an administrator (rules 81, 96)."""
    message = context.message
    try:
        public_key(message.answer_key)
        await check_launch(context)
        asker = await check_may_ask(context)
        new = replace(
            new_request(context, asker), case_number=message.case_number or "", reason=message.reason or "",
            criteria=_written(message.patient), animal=_written(message.animal) if message.animal else "",
            other_names=_other_names(message, asker),
        )  # fmt: skip
        known = await find_known(context, new)
    except Refuse as refusal:
        raise await note_refusal(context, refusal, message.requester, message.on_behalf_of) from None
    request = known or await store(context, new)
    if asker.sees == "investigator":  # no search runs before the approval, so this answer tells nothing (rule 96)
        return Done({"request_id": request.request_id, "outcome": "deferred"})
    return await (release_again(context, asker, known) if known else respond(context, asker, request))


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
    return await (release_again(context, asker, known) if known else respond(context, asker, await store(context, new)))


async def respond(context: HandlerContext[Any], asker: Asker, request: Request) -> Done:
    """Search for the patient of a request, and answer (rules 82, 83, 87)."""
    names = _read_searched_names(request)
    animal = _animal_of(request, asker)
    search = Search(context.tx)
    matches = await search.under_names(names, animal)
    await _propose_namesakes(context, search, matches)
    exact = [match for match in matches if match.is_exact]
    if len(exact) == 1 or (asker.sees != "investigator" and search.differ_only_in_sex(exact)):
        return await _release(context, asker, request, search, [match.patient_id for match in exact])
    if animal is None:
        await _count_search_without_patient(context, asker, search, names, matches)
    if animal is None and not exact:
        matches = [*await _find_animals_named_alike(search, names[0]), *matches]
    return await _answer_without_report(context, asker, request, search, matches)


def _read_searched_names(request: Request) -> list[Criteria]:
    """Return the criteria of a request, and then the same criteria under each additional name."""
    criteria = Criteria.model_validate_json(request.criteria)
    other_names = [criteria.model_copy(update=name) for name in json.loads(request.other_names or "[]")]
    return [criteria, *other_names]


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
    names = _read_searched_names(request)
    matches = await search.under_names(names, None)
    if search.is_complete:
        await count_searched_names(context, asker, await find_names_without_fills(search, names, matches))


async def _find_animals_named_alike(search: Search, criteria: Criteria) -> list[Match]:
    """Return the animals whose name is the first name that was searched."""
    animals = await search.animals(criteria, Animal(name=criteria.first_name))
    return [replace(match, is_exact=False) for match in animals if match.is_exact]


async def _answer_without_report(
    context: HandlerContext[Any], asker: Asker, request: Request, search: Search, matches: Sequence[Match]
) -> Done:
    """Answer with a list to choose from, or say that nobody was found."""
    compared = await search.with_differences(matches[:LISTED_MAX])
    listed = {match.patient_id: match.shown(number) for number, match in enumerate(compared, start=1)}
    outcome: AnswerOutcome = "choose" if listed else "no-data"
    if not listed and not search.is_complete:  # "no fills" would be a dangerous answer
        outcome = "error"
    await requests.settle(context.tx, request.request_id, outcome, persons=_list_text(listed), now=context.now)
    await searches.note_offers(context.tx, request.request_id, listed)
    missing_from = (await completeness(context.tx, search.complete_to, context.now)).missing_from
    complete_to = missing_from.astimezone(context.policy.zone) if missing_from else None
    if outcome == "no-data":
        return await _answer_no_data(context, asker, request, search, complete_to)
    if listed and complete_to:
        text = _ADVICE["pending"]
    elif len(matches) > LISTED_MAX:
        text = _ADVICE["many"]
    else:
        text = _ADVICE[outcome]
    persons = tuple(listed.values())
    return await answer(context, request.request_id, outcome, text=text, persons=persons, complete_to=complete_to)


async def _answer_no_data(
    context: HandlerContext[Any], asker: Asker, request: Request, search: Search, complete_to: datetime | None
) -> Done:
    criteria = Criteria.model_validate_json(request.criteria)
    animal = _animal_of(request, asker)
    if complete_to:
        text = _ADVICE["none-yet"]
    elif animal is None:
        text = _ADVICE["no-data"]
    else:
        text = _ADVICE["no-animal"]
    if animal is None and asker.sees == "treating" and await _has_presumed_animal(search, criteria):
        text = f"{text} {_ADVICE['presumed-animal']}"
    return await answer(
        context, request.request_id, "no-data", text=text, criteria=criteria, animal=animal, complete_to=complete_to
    )


async def _has_presumed_animal(search: Search, owner: Criteria) -> bool:
    """Return whether only a name makes some fills those of this person's animal. It may be a filler that we do not know."""
    animals = [search.known[match.patient_id] for match in await search.animals(owner, Animal()) if match.is_exact]
    return any(not species_code(entry.original("PAT20")) for animal in animals for entry in animal.entries)


def _other_names(message: HistoryRequested, asker: Asker) -> str:
    """Return the further names as they are stored. An administrator approves an investigator's search for one name (rule 96)."""
    if message.other_names and asker.sees == "investigator":
        raise Refuse("not_valid", "An approval is for one name. Make a request for each.", field="other_names")
    return json.dumps([one.model_dump() for one in message.other_names]) if message.other_names else ""


def _animal_of(request: Request, asker: Asker) -> Animal | None:
    """Return the animal that a request asks for. A veterinarian always asks for one."""
    if request.animal:
        return Animal.model_validate_json(request.animal)
    return Animal() if asker.sees == "animals" else None


async def _propose_namesakes(context: HandlerContext[Any], search: Search, found: Iterable[Match]) -> None:
    """Tell the administrators about records that contradict each other (rule 82)."""
    known = [search.known[one.patient_id] for one in found]
    for patient_id, evidence in sorted({one.decided_id: one.evidence for one in known if one.evidence}.items()):
        await proposals.propose(context.tx, patient_id, "", evidence, now=context.now)


async def _release(
    context: HandlerContext[Any], asker: Asker, request: Request, search: Search, people: Sequence[str]
) -> Done:
    """Answer with a report, which names those who may be the same patient (rule 85).

    Within a request, a number always means the same person.
    """
    listed, shown = dict(_listed(request)), []
    born_on = {listed[one].date_of_birth.isoformat() for one in people if one in listed} | _birth_dates(request)
    if asker.audience in _SEE_SIMILAR:
        for match in (await search.beside(people, born_on))[:LISTED_MAX]:
            earlier = listed.get(match.patient_id)
            listed[match.patient_id] = match.shown(earlier.no if earlier else len(listed) + 1)
            shown.append(listed[match.patient_id])
    pets = [listed[one].animal_name for one in people if one in listed]
    pets += [search.known[one].entries[0].traits.animal for one in people if one in search.known]
    animal = next(
        (Animal(name=" ".join(all_words(name)).upper()[:50] or None) for name in pets if name is not None), None
    )
    outcome = await release(
        context,
        asker,
        request,
        people,
        shown,
        born_on=born_on,
        listed=_list_text(listed),
        animal=animal,
        records=search.all_records_of(people),
    )
    if request.other_names and animal is None and not request.patient_ids:
        settled = await requests.get(context.tx, request.request_id)
        if settled is not None and settled.state == "complete":  # A report with too many fills is not released.
            await _count_names_beside_report(context, asker, request, search)
    return outcome


@handles(HistoryPersonChosen, private_answer=sealed_answer, check_repeat=check_launch)
async def person_chosen(context: HandlerContext[HistoryPersonChosen]) -> Done:
    """Return the report of the persons that the user chose from a list, or adds to a report (rules 83–85)."""
    message = context.message
    public_key(message.answer_key)
    await check_launch(context)
    request = await own_request(context)
    actor, sees = await reader_of(context, message.requester, request.on_behalf_of or None)
    listed = _listed(request)
    chosen = _chosen(context, request, listed)
    if sees == "investigator" and len(chosen) > 1:  # the approval was for one patient (rule 97)
        raise Refuse("one_person_only", "Choose one person. An approval is for one patient.", field="persons")
    people = [*request.patient_ids, *chosen]
    if all(listed[one].animal_name is None for one in chosen):  # the user takes them for one person (rule 117)
        first, *rest = [(await patients.resolve(context.tx, *key_and_part(one)))[1] for one in people]
        for other in rest:
            evidence = [f"chosen as one patient: by {message.requester}"]
            await proposals.propose(context.tx, first, other, evidence, now=context.now)
    sees_now = "patient" if request.audience == "patient" else sees
    asker = Asker(actor, sees_now, Period(from_on=request.from_on, to_on=request.to_on))
    return await _release(context, asker, request, Search(context.tx), people)


def _chosen(context: HandlerContext[HistoryPersonChosen], request: Request, listed: Listed) -> list[str]:
    """Return the ids of the chosen persons who are not in the report yet."""
    numbers, minutes = set(context.message.persons), context.policy.history_choice_minutes
    chosen = [patient_id for patient_id, person in listed.items() if person.no in numbers]
    new = [one for one in chosen if one not in request.patient_ids]
    if not _is_list_open(context, request) or not listed or (chosen and not new):
        text = f"A list is valid for {minutes} minutes, and each person can be chosen once. Ask again."
        raise Refuse("list_expired", text, field="request_id")
    if len(chosen) != len(numbers):
        raise Refuse("not_listed", "The list has no person with this number.", field="persons")
    if len({listed[one].animal_name is None for one in (*request.patient_ids, *new) if one in listed}) > 1:
        raise Refuse("person_and_animal", "A report is for persons or for animals. Choose one kind.", field="persons")
    return new


def persons_to_choose(context: HandlerContext[Any], request: Request) -> tuple[ListedPerson, ...]:
    """Return the persons whom ``history.person_chosen`` accepts now (rules 83–85)."""
    listed = _listed(request) if _is_list_open(context, request) else {}
    return tuple(one for patient_id, one in listed.items() if patient_id not in request.patient_ids)


def warning_in(text: str | None) -> str | None:
    """Return the text of an answer if it says more than the outcome does."""
    return None if text in (_ADVICE["choose"], _ADVICE["no-data"], _ADVICE["no-animal"]) else text


def _is_list_open(context: HandlerContext[Any], request: Request) -> bool:
    is_open = request.state == "choose" or (request.state == "complete" and request.audience in _SEE_SIMILAR)
    age = context.now - (request.answered_at or request.asked_at)
    return is_open and age <= timedelta(minutes=context.policy.history_choice_minutes)


def _birth_dates(request: Request) -> set[str]:
    """Return the birth dates that the user typed."""
    return {json.loads(one).get("date_of_birth", "") for one in (request.criteria, request.animal) if one} - {""}


async def own_request(context: HandlerContext[Any]) -> Request:
    """Return the request that a message names, if the same user made it."""
    request = await requests.get(context.tx, context.message.request_id)
    if request is None or request.requester_id != context.message.requester:
        raise await note_foreign_request(context, "This user has no request of this id.")
    return request


async def note_foreign_request(context: HandlerContext[Any], text: str) -> Refuse:
    """Record that a user asked for the report of a request that is not theirs, so that audits list it (rules 24, 124)."""
    refusal = Refuse("request_unknown", text, field="request_id", is_kept=True)
    await note_refusal(context, refusal, context.message.requester, None)
    return refusal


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


def _written(patient: Criteria | Animal) -> str:
    return patient.model_dump_json(exclude_none=True)


def _listed(request: Request) -> Listed:
    return {patient_id: ListedPerson.model_validate_json(person) for patient_id, person in json.loads(request.persons)}


def _list_text(listed: Listed) -> str:
    return json.dumps([(patient_id, person.model_dump_json()) for patient_id, person in listed.items()])

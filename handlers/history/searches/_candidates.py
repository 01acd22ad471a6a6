"""Number the persons that a request offers, and check the user's choice among them (rules 83–85).

Within a request, a number always means the same person. For example, a search lists persons 1 and 2, and the user chooses 1.
The report then offers 2 again as a similar person, and calls a further one 3.
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from datetime import timedelta
from typing import Any, Final

from handlers.context import HandlerContext
from handlers.outcomes import Refuse
from handlers.patients.matches import Match, format_address
from handlers.patients.search import Search
from messages.history import HistoryPersonChosen
from messages.history_report import ListedPerson
from messages.values.typed import format_phone
from store.history.requests import Request

AUDIENCES_WITH_SIMILAR: Final = frozenset({"treating", "examiner", "administrator"})
"""The readers whose report also lists other persons who may be the same patient."""

_PHONE: Final = "PAT17"

type Candidates = Mapping[str, ListedPerson]
"""The candidates from which the user may choose, by patient ID."""


def read_candidates(request: Request) -> Candidates:
    """Return every person that the replies to this request have listed so far."""
    return {patient_id: ListedPerson.model_validate_json(person) for patient_id, person in json.loads(request.persons)}


def serialize_candidates(candidates: Candidates) -> str:
    """Return the candidates as a request stores them."""
    return json.dumps([(patient_id, person.model_dump_json()) for patient_id, person in candidates.items()])


def number_matches(matches: Sequence[Match], earlier: Candidates) -> Candidates:
    """Return the matches as they are listed. Those among the ``earlier`` candidates keep their numbers."""
    numbers = {patient_id: person.no for patient_id, person in earlier.items()}
    return {
        match.patient_id: match.shown(numbers.setdefault(match.patient_id, len(numbers) + 1), matches)
        for match in matches
    }


def add_addresses(candidates: Candidates, search: Search) -> Candidates:
    """Return the candidates with what an administrator needs to pick the one whose records are released."""
    described = {}
    for patient_id, person in candidates.items():
        newest_first = search.known[patient_id].entries[::-1]
        addresses = tuple(filter(None, dict.fromkeys(map(format_address, newest_first))))
        phones = tuple(filter(None, dict.fromkeys(format_phone(entry.original(_PHONE)) for entry in newest_first)))
        described[patient_id] = person.model_copy(
            update={"patient_id": patient_id, "addresses": addresses, "phones": phones}
        )
    return described


def persons_to_choose(context: HandlerContext[Any], request: Request) -> tuple[ListedPerson, ...]:
    """Return the persons whom ``history.person_chosen`` accepts now (rules 83–85)."""
    if not _is_list_open(context, request):
        return ()
    candidates = read_candidates(request)
    return tuple(person for patient_id, person in candidates.items() if patient_id not in request.patient_ids)


def _is_list_open(context: HandlerContext[Any], request: Request) -> bool:
    """Return whether the user may still choose from the request's candidates."""
    may_add_to_report = request.state == "complete" and request.audience in AUDIENCES_WITH_SIMILAR
    is_open = (request.state == "choose" and request.audience != "investigator") or may_add_to_report
    age = context.now - (request.answered_at or request.asked_at)
    return is_open and age <= timedelta(minutes=context.policy.history_choice_minutes)


def validate_choice(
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
    _check_all_human_or_all_animal([*request.patient_ids, *new_ids], candidates)
    return new_ids


def _check_all_human_or_all_animal(patient_ids: Iterable[str], candidates: Candidates) -> None:
    in_report = [candidates[patient_id] for patient_id in patient_ids if patient_id in candidates]
    has_person = any(candidate.animal_name is None for candidate in in_report)
    has_animal = any(candidate.animal_name is not None for candidate in in_report)
    if has_person and has_animal:
        raise Refuse(
            "person_and_animal",
            "A report cannot combine human and animal patients. Select one or the other.",
            field="persons",
        )

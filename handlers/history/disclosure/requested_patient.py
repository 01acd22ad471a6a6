"""Find the patient whom a request for a report means (rules 82, 105)."""

import json
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from handlers.context import HandlerContext
from handlers.history.disclosure.permission import Asker
from handlers.history.disclosure.required import find_required_matches
from handlers.patients.matches import Match
from handlers.patients.search import Search
from messages.history import Animal, Criteria, HistoryRequested
from store.history.requests import Request


@dataclass(frozen=True, slots=True)
class SearchResult:
    """The result of a search."""

    search: Search
    matches: Sequence[Match]
    """Everyone whom the user may mean."""
    certain: Sequence[Match]
    """The matches that make up the report. There are none if the user must choose."""
    is_required: bool = False
    """Whether the matches are on the prescriber's own list of due reviews or clinical alerts."""


async def find_patient(context: HandlerContext[Any], asker: Asker, request: Request) -> SearchResult:
    """Search for the patient of a request that needs no approval, without changing anything."""
    search = Search(context.tx)
    names = read_searched_names(request)
    animal = read_requested_animal(request, asker)
    matches = await search.find_by_names(names, animal)
    exact = [match for match in matches if match.is_exact]
    is_certain = await search.are_one_patient(exact) and not _omits_searched_name(search, names, matches)
    return SearchResult(search, matches, certain=exact if is_certain else ())


def _omits_searched_name(search: Search, names: Sequence[Criteria], matches: Sequence[Match]) -> bool:
    """Return whether only inexact matches have one of the searched names, such as a maiden name at a former address.

    The user says that the name is the patient's, which a comparison of the records cannot show (rule 82).
    """
    if len(names) == 1:
        return False
    exact = [match for match in matches if match.is_exact]
    return any(search.has_name(matches, name) and not search.has_name(exact, name) for name in names)


async def find_animals_named_alike(search: Search, criteria: Criteria) -> list[Match]:
    """Return the animals whose name is the first name that was searched."""
    matches = await search.animals(criteria, Animal(name=criteria.first_name))
    return [replace(match, is_exact=False) for match in matches if match.is_exact]


async def find_patient_for_user(
    context: HandlerContext[HistoryRequested], asker: Asker, request: Request
) -> SearchResult:
    """Search like ``find_patient``, but keep only the patient who is on the prescriber's own list, if there is one (rule 105).

    That list has the due reviews and the clinical alerts. A report from it is *required*, and exempt from the search limit.
    """
    found = await find_patient(context, asker, request)
    listed_id = context.message.patient_id
    if not _may_be_required(asker, request) or not (found.certain or listed_id):
        return found
    required = await find_required_matches(
        context, asker, found.search, found.matches, certain=found.certain, listed_id=listed_id
    )
    if not required:
        return found
    is_one_patient = len(required) == 1 or required == found.certain
    return SearchResult(found.search, required, certain=required if is_one_patient else (), is_required=True)


def _may_be_required(asker: Asker, request: Request) -> bool:
    """Return whether a clinician searches for one person. With additional names, a search could be for anybody."""
    return asker.sees == "treating" and not request.animal and not request.other_names


def read_searched_names(request: Request) -> list[Criteria]:
    """Return the criteria of a request, and then the same criteria under each additional name."""
    criteria = Criteria.model_validate_json(request.criteria)
    other_names = [criteria.model_copy(update=name) for name in json.loads(request.other_names or "[]")]
    return [criteria, *other_names]


def read_requested_animal(request: Request, asker: Asker) -> Animal | None:
    """Return the animal that a request asks for. A veterinarian always asks for one."""
    if request.animal:
        return Animal.model_validate_json(request.animal)
    return Animal() if asker.sees == "animals" else None

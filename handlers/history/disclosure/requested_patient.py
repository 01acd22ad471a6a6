"""Find the patient whom a request for a report means (rules 82, 105)."""

import json
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from typing import Any

from handlers.context import HandlerContext
from handlers.history.disclosure.permission import Asker
from handlers.history.disclosure.required import find_required_matches
from handlers.history.disclosure.review_credit import keys_without_fills
from handlers.patients.matches import Match
from handlers.patients.search import Search, resolve_patient_ids
from messages.history import Animal, Criteria, HistoryRequested
from store.dispensing import number_holders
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
    """Search for the patient of a request, without changing anything."""
    search = Search(context.tx)
    names = read_searched_names(request)
    animal = read_requested_animal(request, asker)
    if asker.sees == "investigator":
        matches = await find_approved_patient(search, names[0], animal)
    else:
        matches = await search.find_by_names(names, animal)
    exact = [match for match in matches if match.is_exact]
    if asker.sees == "investigator":
        is_certain = len(exact) == 1
    else:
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


async def find_approved_patient(search: Search, criteria: Criteria, animal: Animal | None) -> list[Match]:
    """Return the matches that an investigator may be offered: nobody who is only similar, and no hidden record (rules 97, 98)."""
    approved, _similar = await find_approved_and_similar(search, criteria, animal)
    return approved


async def find_approved_and_similar(
    search: Search, criteria: Criteria, animal: Animal | None
) -> tuple[list[Match], list[Match]]:
    """Return the patients with visible records whom an approval covers, and those who only resemble the approved person."""
    matches = await search.find_by_names([criteria], animal)
    keys_with_records = {entry.key for patient in search.known.values() for entry in patient.entries}
    while await _forget_treatment_records(search):
        matches = await search.find_by_names([criteria], animal)
    approved, similar = [], []
    for match in matches:
        patient = search.known[match.patient_id]
        if (
            match.is_exact
            or (patient.is_unclear and search.has_name([match], criteria))
            or patient.decided_id in await _find_renamed_patients(search, criteria, keys_with_records)
        ):
            approved.append(match)
        else:
            similar.append(match)
    return approved, similar


async def _find_renamed_patients(search: Search, criteria: Criteria, keys_with_records: Collection[str]) -> set[str]:
    """Return the patients with whom the searched name was merged, if pharmacies have since corrected all of its records.

    A name that still has records, but only hidden ones, must not lead to anybody.
    """
    keys = [key for key in keys_without_fills(criteria) if key not in keys_with_records]
    patient_ids = await resolve_patient_ids(search.tx, [(key, criteria.zip or "") for key in keys])
    return set(patient_ids.values())


async def _forget_treatment_records(search: Search) -> bool:
    """Remove the records of treatment programs from the patients that a search has loaded. Return whether there were any.

    Otherwise a name in the list, a difference between two people, or a report without fills would reveal a program's patient.
    """
    numbers = {entry.row["dispenser"] for patient in search.known.values() for entry in patient.entries}
    hidden = await number_holders.find_treatment_numbers(search.tx, numbers)
    if numbers.isdisjoint(hidden):
        return False
    for patient_id, patient in list(search.known.items()):
        if entries := [entry for entry in patient.entries if entry.row["dispenser"] not in hidden]:
            search.known[patient_id] = replace(patient, entries=entries)
        else:
            del search.known[patient_id]
    return True


async def find_animals_named_alike(search: Search, criteria: Criteria, asker: Asker) -> list[Match]:
    """Return the animals whose name is the first name that was searched."""
    animal = Animal(name=criteria.first_name)
    if asker.sees == "investigator":
        matches = await find_approved_patient(search, criteria, animal)
    else:
        matches = await search.animals(criteria, animal)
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

"""Settle at the approval whose records an investigator gets, and find that person again at the retrieval (rule 97).

For example, a request for Ann Lee fits two women. The administrator sees both with their addresses, and approves one. The
investigator gets her report, and never learns of the other.

A patient's ID changes when a namesake appears, and with each merge or separation. So the approval stores an ID for each
of the person's homes, by which her records are recognized later.
"""

from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import Final, NamedTuple, Never

from handlers.context import AnyContext, HandlerContext
from handlers.history.disclosure.mixed_records import find_blocking_mix_ups
from handlers.history.disclosure.review_credit import keys_without_fills
from handlers.outcomes import Refuse
from handlers.patients.candidates import LISTED_MAX
from handlers.patients.matches import Match
from handlers.patients.namesakes import parse_record
from handlers.patients.persons import LoadedPatient
from handlers.patients.search import Search, resolve_patient_ids
from handlers.patients.views import record_message_view
from messages.history import Animal, Criteria, HistoryRequestDecided
from store.dispensing import number_holders
from store.history import approvals
from store.history.requests import Request
from store.reviews import corrections

_NOT_ONE_PERSON: Final = (
    "The approval does not identify one patient in the current records, which ended it. Please submit a new request."
)


class ApprovalChoice(NamedTuple):
    """The patients whom an investigator's request may mean. None of them has a hidden record (rule 98)."""

    candidates: Sequence[Match]
    only: Match | None
    """The one exact match, who needs no choice, if there is one."""
    has_similar: bool
    """Whether there are people who only resemble the requested one. No approval covers them."""

    @property
    def needs_choice(self) -> bool:
        """Return whether an administrator must say who is meant."""
        return bool(self.candidates) and self.only is None

    @property
    def approvable(self) -> Sequence[Match]:
        """Return the patients of whom an approval can cover one."""
        return [self.only] if self.only else self.candidates


async def find_approval_choice(search: Search, request: Request) -> ApprovalChoice:
    """Search for the patient of an investigator's request."""
    criteria = Criteria.model_validate_json(request.criteria)
    animal = Animal.model_validate_json(request.animal) if request.animal else None
    candidates, similar = await _find_fitting_and_similar(search, criteria, animal)
    exact = [match for match in candidates if match.is_exact]
    if not exact and animal is None:  # The investigator may not know that the name is an animal's.
        animals, _similar = await _find_fitting_and_similar(search, criteria, Animal(name=criteria.first_name))
        candidates = [*(match for match in animals if match.is_exact), *candidates]
    only = exact[0] if len(exact) == 1 else None
    return ApprovalChoice(candidates[:LISTED_MAX], only, has_similar=bool(similar))


async def approve_person(context: HandlerContext[HistoryRequestDecided], request: Request) -> None:
    """Store whom an approval covers, and record the approval in that patient's audit. It may cover nobody yet."""
    search = Search(context.tx)
    match = _choose_candidate(await find_approval_choice(search, request), context.message.patient_id)
    details = {"request_id": request.request_id, "case_number": request.case_number}
    if match is None:
        await record_message_view(context, "approval", (), criteria=request.criteria, **details)
        return
    patient = search.known[match.patient_id]
    if numbers := await find_blocking_mix_ups(context, [patient]):
        text = (
            f"The records may be two people's. Decide possible mix-up no. {numbers[0]}, and then approve the request."
        )
        raise Refuse("not_ready", text, field="decision", keeps_writes=True)
    await approvals.set_home_ids(context.tx, request.request_id, _collect_home_ids(patient))
    await record_message_view(context, "approval", [patient.patient_id], **details)


def _choose_candidate(choice: ApprovalChoice, patient_id: str | None) -> Match | None:
    if patient_id is None:
        if choice.needs_choice:
            text = "The request does not identify exactly one patient. Select the one whom you approve."
            raise Refuse("one_person_only", text, field="patient_id")
        return choice.only
    for match in choice.candidates:
        if match.patient_id == patient_id:
            return match
    raise Refuse("not_listed", "This patient does not fit the request. Review the request again.", field="patient_id")


async def find_approved_person(context: AnyContext, search: Search, request: Request) -> Sequence[Match]:
    """Return the person whom an approval covers now, or nobody. End an approval that could mean several."""
    choice = await find_approval_choice(search, request)
    home_ids = await approvals.load_home_ids(context.tx, request.request_id)
    if not home_ids:  # Nobody fit at the approval, or it is from before release 0.18.0.
        matches = choice.approvable
    else:
        at_home = [match for match in choice.candidates if _collect_home_ids(search.known[match.patient_id]) & home_ids]
        # Nobody is at a known home if pharmacies have corrected the address in all of the person's records.
        matches = at_home or [
            match for match in choice.candidates if await _load_former_home_ids(search, match.patient_id) & home_ids
        ]
    if len(matches) > 1:
        await end_approval(context, request, _NOT_ONE_PERSON)
    return matches


async def end_approval(context: AnyContext, request: Request, reason: str) -> Never:
    """Take an approval back, which also ends its reminders, and refuse the retrieval."""
    await approvals.take_back(context.tx, request.request_id, reason=reason, now=context.now)
    raise Refuse("not_approved", reason, field="request_id", keeps_writes=True)


def _collect_home_ids(patient: LoadedPatient) -> set[str]:
    return {entry.id_by_home for entry in patient.entries}


async def _load_former_home_ids(search: Search, patient_id: str) -> set[str]:
    """Return the homes in all versions of a patient's records. The patient's ID may have been a namesake's before."""
    rows = [entry.row for entry in search.known[patient_id].entries]
    versions = await corrections.load_versions(
        search.tx, {(row["dispenser"], row["prescription_number"]) for row in rows}
    )
    return {parse_record(row).id_by_home for row in versions}


async def _find_fitting_and_similar(
    search: Search, criteria: Criteria, animal: Animal | None
) -> tuple[list[Match], list[Match]]:
    """Return the patients with visible records whom an approval can cover, and those who only resemble the requested person."""
    matches = await search.find_by_names([criteria], animal)
    keys_with_records = {entry.key for patient in search.known.values() for entry in patient.entries}
    while await _forget_treatment_records(search):
        matches = await search.find_by_names([criteria], animal)
    fitting, similar = [], []
    for match in matches:
        patient = search.known[match.patient_id]
        if (
            match.is_exact
            or (patient.is_unclear and search.has_name([match], criteria))
            or patient.decided_id in await _find_renamed_patients(search, criteria, keys_with_records)
        ):
            fitting.append(match)
        else:
            similar.append(match)
    return fitting, similar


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

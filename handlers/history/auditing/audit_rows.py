"""Describe the searches in an audit, with names in place of IDs (rule 124).

A search's ``act`` says what happened: a "request" for a patient report, a report that was "released", a "refused"
attempt, a "query" for any other view of one patient, or an audit. For a clinician's search, the audit also says whether the
patient has fills under the clinician's own DEA number, NPI or pharmacy.
"""

import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date, datetime
from itertools import chain
from typing import Any

from handlers.history.auditing.treating import numbers_in_fills
from handlers.history.contents.completeness import assess_completeness
from handlers.patients.keys import extract_keys
from handlers.patients.names import repair_encoding
from handlers.patients.persons import LoadedPatient, load_patients_with_unprojected, select_patient_records
from handlers.patients.unprojected_records import UnprojectedRecords
from messages.history import Animal
from messages.history_report import AuditedAct, AuditedSearch, OwnFills, Similar
from messages.values.operators import build_operator_id
from store.accounts import accounts
from store.accounts.accounts import Account
from store.contract import Transaction
from store.history import query_origins
from store.history.query_origins import Origin
from store.history.searches import Search
from store.operations import unprocessed
from store.patients.patients import find_patient_ids
from store.reviews.reviews import Numbers


@dataclass(frozen=True, slots=True)
class _Fills:
    """The records of the patients in an audit, and the numbers by which its clinicians would appear in them."""

    patients: Sequence[LoadedPatient]
    numbers_by_clinician: Mapping[str, Numbers]
    current_ids: Mapping[str, str]
    """Each patient's ID after all merges."""
    is_complete: bool
    """Whether no record can be missing, so that a clinician's absence from them proves something."""

    def classify(self, search: Search, patient_ids: Sequence[str]) -> OwnFills:
        """Return whether the patients of a search have a record with one of the clinician's numbers."""
        numbers = self.numbers_by_clinician[_get_clinician_id(search)]
        records = select_patient_records({self.current_ids[patient_id] for patient_id in patient_ids}, self.patients)
        columns = ("prescriber_dea", "prescriber_npi", "dispenser")
        reported_numbers = {record.row[column] for record in records for column in columns}
        if reported_numbers.intersection(numbers):
            return "some"
        # An NPI alone cannot prove that there are none, because many records have no NPI.
        if records and self.is_complete and (numbers.dea or numbers.others):
            return "none"
        return "unknown"


async def audited_searches(
    tx: Transaction, found: Sequence[Search], audited: Sequence[str] = (), *, now: datetime
) -> tuple[AuditedSearch, ...]:
    """Describe the searches in ``found``. ``audited`` has the patient's IDs if the audit is about a patient."""
    users = await _load_users(tx, found)
    origins = await query_origins.load_by_seq(tx, {search.seq for search in found})
    # A view may be stored under a spelling that was corrected, and that another patient really has.
    searches = [_assign_view(search, audited) for search in found] if audited else found
    patients_by_search = {search: audited or _get_patient_ids(search) for search in searches if _is_clinical(search)}
    queried_ids = [search.patient_id for search in searches if search.act == "query" and search.patient_id]
    patient_ids = set(chain(queried_ids, *patients_by_search.values()))
    fills = await _load_fills(tx, patient_ids, set(map(_get_clinician_id, patients_by_search)), now=now)
    own_fills = {search: fills.classify(search, ids) for search, ids in patients_by_search.items()}
    return tuple(
        _describe_search(search, origins[search.seq], users, fills.patients, own_fills.get(search))
        for search in searches
    )


async def _load_fills(
    tx: Transaction, patient_ids: Collection[str], clinician_ids: Iterable[str], *, now: datetime
) -> _Fills:
    has_backlog = await _has_backlog(tx, now=now)  # This comes first, because a file may be stored while we read.
    unprojected = UnprojectedRecords(tx)
    patients = await load_patients_with_unprojected(unprojected, extract_keys(patient_ids))
    numbers_by_clinician = {user_id: await numbers_in_fills(tx, user_id) for user_id in sorted(clinician_ids)}
    is_complete = not has_backlog and unprojected.complete_to is None
    return _Fills(patients, numbers_by_clinician, await find_patient_ids(tx, patient_ids), is_complete)


async def _has_backlog(tx: Transaction, *, now: datetime) -> bool:
    """Return whether submissions wait, here or in RabbitMQ. An audit is evidence, so even the newest file counts."""
    if await unprocessed.oldest_at(tx) is not None:
        return True
    # ``unsearched_from`` is about records that a search skipped, which the caller checks.
    return (await assess_completeness(tx, unsearched_from=None, now=now)).is_doubtful


def _assign_view(search: Search, audited: Sequence[str]) -> Search:
    """Let a view name the audited patient."""
    is_under_other_id = search.view and search.patient_id and search.patient_id not in audited
    return replace(search, patient_id=audited[0]) if is_under_other_id else search


async def _load_users(tx: Transaction, searches: Sequence[Search]) -> dict[str, Account]:
    """Return the accounts of all users whom these searches name, by ID."""
    user_ids: set[str] = set()
    for search in searches:
        user_ids.update((search.requester_id, search.on_behalf_of, _get_audited_user_id(search)))
    users = {}
    for user_id in sorted(user_ids):
        # A decision on an investigator's request names its administrator by address.
        account = await (accounts.find_by_address if "@" in user_id else accounts.get)(tx, user_id)
        if account:
            users[user_id] = account
    return users


def _is_clinical(search: Search) -> bool:
    """Return whether the user searched for a patient as a treating clinician."""
    if search.act == "query":
        return not search.case_number and not search.view  # A case number marks an investigation.
    # A search with a ``subject`` is about a prescriber or a pharmacy, and not about a patient.
    return search.act in ("request", "released") and search.audience == "treating" and not search.subject


def _get_patient_ids(search: Search) -> Sequence[str]:
    return [search.patient_id] if search.patient_id else search.patient_ids


def _get_clinician_id(search: Search) -> str:
    """Return the user who searched or, for a delegate, the supervisor."""
    return search.on_behalf_of or search.requester_id


def typed_names(search: Search) -> list[Similar]:
    """Return the patient under each name that the user typed."""
    if not search.criteria:
        return []
    criteria = json.loads(search.criteria)
    born_on = date.fromisoformat(criteria["date_of_birth"])
    return [
        Similar(
            first_name=name["first_name"],
            middle_name=name.get("middle_name") or "",
            last_name=name["last_name"],
            date_of_birth=born_on,
        )
        for name in (criteria, *json.loads(search.other_names or "[]"))
    ]


def _describe_search(
    search: Search,
    origin: Origin,
    users: Mapping[str, Account],
    patients: Sequence[LoadedPatient],
    own_fills: OwnFills | None,
) -> AuditedSearch:
    user = users.get(search.requester_id)
    supervisor = users.get(search.on_behalf_of)
    # If an operator made the search, the user has attested to nothing, and needs no fill to explain it.
    operator = search.operator or origin.operator
    optional: dict[str, Any] = {
        "on_behalf_of": search.on_behalf_of,
        "case_number": search.case_number,
        "reason": search.reason,
        "is_attested": _needs_attestation(search) and not operator,
        "needs_approval": search.act == "request" and search.audience == "investigator",
        "view": search.view,
        "sender": origin.sender,
        "operator": operator,
    }
    return AuditedSearch(
        at=search.asked_at,
        act=_classify_action(search),
        outcome=_get_outcome(search),
        requester=user.account_id if user and search.view else search.requester_id,
        requester_name=user.name if user else None,
        role=user.role if user else None,
        on_behalf_of_name=supervisor.name if supervisor else None,
        names=tuple(_list_searched_names(search, patients)),
        animal=Animal.model_validate_json(search.animal) if search.animal else None,
        chosen=_list_chosen_persons(search),
        subject=_name_subject(search, users),
        own_fills=None if operator else own_fills,
        operator_id=build_operator_id(operator) if operator else None,
        **{name: value or None for name, value in optional.items()},
    )


def _needs_attestation(search: Search) -> bool:
    """Return whether the search would have been refused unless the user attested that the patient is a current one."""
    return search.act == "request" and _is_clinical(search)


def _get_outcome(search: Search) -> str | None:
    """Return the status of a request, or the error code of a refusal."""
    return search.state if search.act in ("request", "refused") else None


def _list_searched_names(search: Search, patients: Sequence[LoadedPatient]) -> list[Similar]:
    has_only_id = search.act == "query" and search.patient_id and not search.subject
    return _describe_queried_patient(search, patients) if has_only_id else typed_names(search)


def _list_chosen_persons(search: Search) -> tuple[Similar, ...]:
    chosen = [person for patient_id, person in json.loads(search.persons) if patient_id in search.patient_ids]
    return tuple(map(Similar.model_validate_json, chosen))


def _name_subject(search: Search, users: Mapping[str, Account]) -> str | None:
    """Return the prescriber, pharmacy or user that was asked about in place of a patient."""
    audited_user = users.get(_get_audited_user_id(search))
    return audited_user.name if audited_user else search.subject or None


def _classify_action(search: Search) -> AuditedAct:
    if search.act != "request":
        return search.act
    if search.subject:  # The user listed the fills of a prescriber or a pharmacy.
        return "activity"
    return "copy" if search.audience == "patient" else "search"


def _get_audited_user_id(search: Search) -> str:
    return search.subject if search.act == "user_audit" else ""


def _describe_queried_patient(search: Search, patients: Sequence[LoadedPatient]) -> list[Similar]:
    """Return the patient of a query as the newest fill names them, or nothing if there is no fill."""
    records = select_patient_records([search.patient_id], patients)
    if not records:
        return []
    newest_row = records[-1].row
    patient = Similar(
        first_name=repair_encoding(newest_row["patient_first_name"]),
        last_name=repair_encoding(newest_row["patient_last_name"]),
        date_of_birth=date.fromisoformat(newest_row["patient_born_on"]),
    )
    return [patient]

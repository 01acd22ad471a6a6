"""Describe the searches in an audit, with names in place of ids (rule 124)."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from datetime import date, datetime
from itertools import chain

from handlers.history.completeness import completeness
from handlers.history.treating import numbers_in_fills
from handlers.patients.keys import KEY_DIGITS
from handlers.patients.names import repaired
from handlers.patients.namesakes import Entry
from handlers.patients.persons import Known, entries_of, known_with
from handlers.patients.unprojected_records import Unread
from messages.history import Animal
from messages.history_report import AuditedAct, AuditedSearch, OwnFills, Similar
from store.accounts import accounts
from store.accounts.accounts import Account
from store.contract import Transaction
from store.history.searches import Search
from store.operations import unprocessed
from store.reviews.reviews import Numbers


async def audited_searches(
    tx: Transaction, found: Sequence[Search], audited: Sequence[str] = (), *, now: datetime
) -> tuple[AuditedSearch, ...]:
    """Return the searches as an answer has them. ``audited`` has the patient's ids, if the audit is about one."""
    user_ids = {name for search in found for name in (search.requester_id, search.on_behalf_of, _audited_user(search))}
    users = {user_id: account for user_id in sorted(user_ids) if (account := await accounts.get(tx, user_id))}
    people = {search: audited or _patients(search) for search in found if _is_clinical(search)}
    queried = [search.patient_id for search in found if search.act == "query"]
    # An audit is evidence against a user, so even a file that has only just arrived counts. It may be stored while we read.
    has_waiting = await unprocessed.oldest_at(tx) is not None or (await completeness(tx, None, now)).is_doubtful
    unread = Unread(tx)
    known = await known_with(unread, {patient_id[:KEY_DIGITS] for patient_id in chain(queried, *people.values())})
    numbers = {user_id: await numbers_in_fills(tx, user_id) for user_id in sorted(set(map(_acts_for, people)))}
    is_whole = not has_waiting and unread.complete_to is None
    own_fills = {
        search: _own_fills(numbers[_acts_for(search)], entries_of(ids, known), is_whole=is_whole)
        for search, ids in people.items()
    }
    return tuple(_described(search, users, known, own_fills.get(search)) for search in found)


def _is_clinical(search: Search) -> bool:
    """Return whether a user asked about a patient as one who treats patients."""
    if search.act == "query":
        return not search.case_number
    return search.act in ("request", "released") and search.audience == "treating" and not search.subject


def _patients(search: Search) -> Sequence[str]:
    return [search.patient_id] if search.patient_id else search.patient_ids


def _acts_for(search: Search) -> str:
    return search.on_behalf_of or search.requester_id


def _own_fills(numbers: Numbers, entries: Sequence[Entry], *, is_whole: bool) -> OwnFills:
    """Tell whether a patient's records name a user. An NPI alone proves no absence, because many records have none."""
    named = {entry.row[column] for entry in entries for column in ("prescriber_dea", "prescriber_npi", "dispenser")}
    if named.intersection(numbers):
        return "some"
    return "none" if entries and is_whole and (numbers.dea or numbers.others) else "unknown"


def typed_names(search: Search) -> list[Similar]:
    """Return the patient under each name that the user typed."""
    if not search.criteria:
        return []
    typed = json.loads(search.criteria)
    born_on = date.fromisoformat(typed["date_of_birth"])
    return [
        Similar(
            first_name=name["first_name"],
            middle_name=name.get("middle_name") or "",
            last_name=name["last_name"],
            date_of_birth=born_on,
        )
        for name in (typed, *json.loads(search.other_names or "[]"))
    ]


def _described(
    search: Search, users: Mapping[str, Account], queried: Sequence[Known], own_fills: OwnFills | None
) -> AuditedSearch:
    user, supervisor, audited = map(users.get, (search.requester_id, search.on_behalf_of, _audited_user(search)))
    chosen = [person for patient_id, person in json.loads(search.persons) if patient_id in search.patient_ids]
    return AuditedSearch(
        at=search.asked_at,
        act=_act(search),
        outcome=search.state if search.act in ("request", "refused") else None,
        requester=search.requester_id,
        requester_name=user.name if user else None,
        role=user.role if user else None,
        on_behalf_of=search.on_behalf_of or None,
        on_behalf_of_name=supervisor.name if supervisor else None,
        names=tuple(_queried(search, queried) if search.act == "query" else typed_names(search)),
        animal=Animal.model_validate_json(search.animal) if search.animal else None,
        chosen=tuple(map(Similar.model_validate_json, chosen)),
        subject=audited.name if audited else search.subject or None,
        case_number=search.case_number or None,
        reason=search.reason or None,
        is_attested=(search.act == "request" and _is_clinical(search)) or None,  # without it, the request is refused
        own_fills=own_fills,
    )


def _act(search: Search) -> AuditedAct:
    if search.act != "request":
        return search.act
    return "activity" if search.subject else "copy" if search.audience == "patient" else "search"


def _audited_user(search: Search) -> str:
    return search.subject if search.act == "user_audit" else ""


def _queried(search: Search, known: Sequence[Known]) -> list[Similar]:
    """Return the patient of a query as the newest fill has them. A query stores only the id."""
    return [
        Similar(
            first_name=repaired(entry.row["patient_first_name"]),
            last_name=repaired(entry.row["patient_last_name"]),
            date_of_birth=date.fromisoformat(entry.row["patient_born_on"]),
        )
        for entry in entries_of([search.patient_id], known)[-1:]
    ]

"""Keep an investigator's report to the patient as they were when the request was approved (rule 97).

The search runs again when the investigator collects the report. For example, a request for Ann Lee is approved on Monday, and
Ann Park is merged with her on Tuesday. On Wednesday, the report still has only the records that were Ann Lee's on Monday.

Nothing records which namesake had which fills on Monday. So if an administrator joins two Ann Lees on Tuesday, the approval ends.
"""

from collections.abc import Collection, Mapping, Sequence
from datetime import datetime
from functools import partial
from typing import NamedTuple

from handlers.patients.comparison_levels import middle_names_conflict
from handlers.patients.keys import extract_keys
from handlers.patients.matching import Names, PatientQuery, is_exact_match
from handlers.patients.model import ValueFrequencies
from handlers.patients.namesake_groups import group_by_person
from handlers.patients.namesakes import ParsedRecord, collect_name_variants, middle_words
from handlers.patients.normalization import read_identity
from handlers.patients.persons import load_patients_with_unprojected, select_patient_records
from handlers.patients.unprojected_records import UnprojectedRecords
from handlers.patients.value_frequencies import load_value_frequencies
from messages.history import Animal, Criteria
from store.contract import Row, Transaction
from store.history import approvals
from store.history.requests import Request
from store.patients import patients, proposals
from store.patients.patients import KEY_DIGITS

_SURVIVING_PATIENT = ""
"""This stands for the patient into whom the others were merged."""


class _RequestedPerson(NamedTuple):
    """The person whom an approved request is about."""

    query: PatientQuery
    middle: Sequence[str]
    """The words of the middle name, if the request had one."""
    home_ids: Collection[str]
    """The IDs by which the approval knows the person's records. Not every approval has them."""
    animal: Animal | None
    """The requested animal, whose owner the query then describes."""


async def load_approved_records(tx: Transaction, request: Request, patient_id: str) -> Sequence[Row] | None:
    """Return the records of the requested period that an approval covers. There may be none.

    None means that the patient was not merged since the approval, so that it covers all of their records.
    """
    ids_at_approval = await _load_ids_at_approval(tx, request, patient_id)
    if not ids_at_approval:
        return None
    records = await _load_covered_records(tx, request, patient_id, ids_at_approval)
    rows_by_fill = {record.record: record.row for record in records}
    first_day, last_day = request.from_on.isoformat(), request.to_on.isoformat()
    return [row for row in rows_by_fill.values() if first_day <= row["filled_on"] <= last_day]


async def has_joined_namesakes(tx: Transaction, request: Request, patient_id: str) -> bool:
    """Return whether a decision since the approval may have added a namesake's records to those that it covers.

    Rejoining separated records does that. So can a closed mix-up, and any other decision of an administrator, after which
    different addresses no longer separate people. Those count only if the records were several people's at the approval.
    """
    assert request.decided_at is not None, "only an approved request is collected"
    own_ids = await _load_own_ids(tx, patient_id)
    acts = await _load_administrators_acts(tx, own_ids, since=request.decided_at)
    if "rejoined" in acts:
        return True
    if not acts and not await _has_closed_mix_up(tx, own_ids, since=request.decided_at):
        return False
    ids_at_approval = await _load_ids_at_approval(tx, request, patient_id)
    records = await _load_covered_records(tx, request, patient_id, ids_at_approval)
    return await _suggest_namesakes(tx, records, approved_at=request.decided_at)


async def _load_own_ids(tx: Transaction, patient_id: str) -> set[str]:
    """Return every ID and key under which a decision about this patient can be stored."""
    current_ids = await patients.find_patient_ids(tx, [patient_id, patient_id[:KEY_DIGITS]])
    unmerged_ids = set[str]().union(*(await patients.load_keys(tx, current_ids.values())).values())
    return unmerged_ids | extract_keys(unmerged_ids)


async def _load_administrators_acts(tx: Transaction, ids: Collection[str], *, since: datetime) -> set[str]:
    decisions = await patients.load_decisions(tx, ids)
    return {decision.act for decision in decisions if not decision.is_automatic and decision.decided_at >= since}


async def _has_closed_mix_up(tx: Transaction, ids: Collection[str], *, since: datetime) -> bool:
    mix_ups = [proposal for proposal in await proposals.load_by_keys(tx, ids) if proposal.is_mix]
    return any(mix_up.state == "declined" and mix_up.decided_at and mix_up.decided_at >= since for mix_up in mix_ups)


async def _suggest_namesakes(tx: Transaction, records: Sequence[ParsedRecord], *, approved_at: datetime) -> bool:
    """Return whether the records under one of the keys would be several people's without the decisions since the approval."""
    human_records = [record for record in records if record.traits.animal is None]
    frequencies = ValueFrequencies()
    await load_value_frequencies(tx, collect_name_variants(human_records), frequencies)
    keys = {record.key for record in human_records}
    by_home = not await _was_joined_by_administrator(tx, keys, before=approved_at)
    for key in keys - await _find_dismissed_ids(tx, keys, before=approved_at):
        key_records = [record for record in human_records if record.key == key]
        if len(group_by_person(key_records, frequencies, by_home=by_home)) > 1:
            return True
    return False


async def _was_joined_by_administrator(tx: Transaction, keys: Collection[str], *, before: datetime) -> bool:
    """Return whether the last decision of an administrator about one of the keys merged or rejoined its records."""
    for key in keys:
        decisions = await patients.load_decisions(tx, [key])
        acts = [decision.act for decision in decisions if not decision.is_automatic and decision.decided_at < before]
        if acts and acts[-1] in ("merged", "rejoined"):
            return True
    return False


async def _find_dismissed_ids(tx: Transaction, ids: Collection[str], *, before: datetime) -> set[str]:
    """Return the IDs whose mix-up has been closed since before a time. New evidence of a namesake would have reopened it."""
    closed = [
        proposal
        for proposal in await proposals.load_by_keys(tx, ids)
        if proposal.is_mix and proposal.state == "declined"
    ]
    return {mix_up.patient_id for mix_up in closed if mix_up.decided_at and mix_up.decided_at < before}


async def _load_covered_records(
    tx: Transaction, request: Request, patient_id: str, ids_at_approval: Mapping[str, str]
) -> Sequence[ParsedRecord]:
    """Return a patient's records of all periods, without those that were merged with the requested person since the approval."""
    person = await _load_requested_person(tx, request)
    records = await _load_current_records(tx, patient_id, born_on=person.query.born_on)
    if not ids_at_approval:
        return records
    requested_record = _find_requested_record(records, person)
    if requested_record is None:
        return ()
    approved_id = _get_id_at_approval(requested_record, ids_at_approval)
    return [record for record in records if _get_id_at_approval(record, ids_at_approval) == approved_id]


async def _load_ids_at_approval(tx: Transaction, request: Request, patient_id: str) -> dict[str, str]:
    """Return each ID that was merged into this patient since the approval, with the patient to whom it belonged then."""
    # The patient may be a namesake with a suffix, under a key that others were merged into.
    current_ids = await patients.find_patient_ids(tx, [patient_id, patient_id[:KEY_DIGITS]])
    ids_at_approval: dict[str, str] = {}
    for current_id in set(current_ids.values()):
        ids_at_approval |= await patients.find_ids_at_approval(tx, current_id, request.request_id)
    return ids_at_approval


def _get_id_at_approval(record: ParsedRecord, ids_at_approval: Mapping[str, str]) -> str:
    """Return the patient to whom a record belonged at the approval."""
    for possible_id in (record.key, *record.ids):
        if possible_id in ids_at_approval:
            return ids_at_approval[possible_id]
    return _SURVIVING_PATIENT


async def _load_current_records(tx: Transaction, patient_id: str, *, born_on: str) -> Sequence[ParsedRecord]:
    """Return the records that a patient has now, including the new ones that can be found only by birth date."""
    unprojected = UnprojectedRecords(tx)
    await unprojected.read([born_on])
    patients_with_key = await load_patients_with_unprojected(unprojected, {patient_id[:KEY_DIGITS]})
    return select_patient_records([patient_id], patients_with_key)


def _find_requested_record(records: Sequence[ParsedRecord], person: _RequestedPerson) -> ParsedRecord | None:
    """Return the record that fits the request best. Several of the merged patients may have the requested name."""
    if approved := [record for record in records if record.id_by_home in person.home_ids]:
        return approved[0]
    exact_matches = [record for record in records if is_exact_match(person.query, read_identity(record.row))]
    matches = exact_matches or [record for record in records if _is_owners_animal(person, record)]
    return max(matches, key=partial(_rank_record, person), default=None)


def _is_owners_animal(person: _RequestedPerson, record: ParsedRecord) -> bool:
    """Compare no first name and no sex, because an animal's record may have the animal's. So may its birth date."""
    if person.animal is None or record.traits.animal is None:
        return False
    identity = read_identity(record.row)
    has_last_name = Names.written(identity.last_name, identity.first_name).last == person.query.names.last
    return has_last_name and identity.born_on in (person.query.born_on, str(person.animal.date_of_birth))


def _rank_record(person: _RequestedPerson, record: ParsedRecord) -> tuple[bool, ...]:
    """Compare the details that tell namesakes apart, the strongest first."""
    sex = record.row["patient_gender"]
    has_requested_zip = record.zip == person.query.zip
    has_other_middle_name = middle_names_conflict(person.middle, record.traits.middle)
    has_requested_middle_name = bool(person.middle and record.traits.middle) and not has_other_middle_name
    has_known_sex = sex in ("F", "M")
    return has_requested_zip, not has_other_middle_name, has_requested_middle_name, has_known_sex


async def _load_requested_person(tx: Transaction, request: Request) -> _RequestedPerson:
    criteria = Criteria.model_validate_json(request.criteria)
    names = Names.written(criteria.last_name, criteria.first_name)
    query = PatientQuery(names, criteria.date_of_birth.isoformat(), criteria.gender or "", (criteria.zip or "")[:5])
    animal = Animal.model_validate_json(request.animal) if request.animal else None
    home_ids = await approvals.load_home_ids(tx, request.request_id)
    return _RequestedPerson(query, middle_words(criteria.middle_name or ""), home_ids, animal)

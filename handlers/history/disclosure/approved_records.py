"""Keep an investigator's report to the patient as they were when the request was approved (rule 97).

The search runs only when the investigator collects the report. For example, a request for Ann Lee is approved on Monday, and
Ann Park is merged with her on Tuesday. On Wednesday, the report still has only the records that were Ann Lee's on Monday.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

from handlers.patients.comparison_levels import middle_names_conflict
from handlers.patients.keys import KEY_DIGITS
from handlers.patients.matching import Names, PatientQuery, is_exact_match
from handlers.patients.names import repair_encoding
from handlers.patients.namesakes import ParsedRecord, middle_words
from handlers.patients.normalization import read_identity
from handlers.patients.persons import load_patients_with_unprojected, select_patient_records
from handlers.patients.unprojected_records import UnprojectedRecords
from messages.history import Criteria
from messages.history_report import ListedPerson
from store.contract import Row, Transaction
from store.history.requests import Request
from store.patients import patients

_SURVIVING_PATIENT = ""
"""This stands for the patient into whom the others were merged."""
_CITY: Final = "PAT14"


class _RequestedPerson(NamedTuple):
    """The person whom an approved request is about."""

    query: PatientQuery
    middle: Sequence[str]
    """The words of the middle name, if the request or the list had one."""
    listed: ListedPerson | None
    """The person as the list showed them, if the investigator chose from one."""


async def load_approved_records(tx: Transaction, request: Request, patient_id: str) -> Sequence[Row] | None:
    """Return the records of the requested period that an approval covers. There may be none.

    None means that the patient was not merged since the approval, so that it covers all of their records.
    """
    ids_at_approval = await _load_ids_at_approval(tx, request, patient_id)
    if not ids_at_approval:
        return None
    person = _read_requested_person(request, patient_id)
    records = await _load_current_records(tx, patient_id, born_on=person.query.born_on)
    requested_record = _find_requested_record(records, person)
    if requested_record is None:
        return ()
    approved_id = _get_id_at_approval(requested_record, ids_at_approval)
    rows_by_fill = {
        record.record: record.row for record in records if _get_id_at_approval(record, ids_at_approval) == approved_id
    }
    first_day, last_day = request.from_on.isoformat(), request.to_on.isoformat()
    return [row for row in rows_by_fill.values() if first_day <= row["filled_on"] <= last_day]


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
    exact_matches = [record for record in records if is_exact_match(person.query, read_identity(record.row))]
    return max(exact_matches, key=partial(_rank_record, person), default=None)


def _rank_record(person: _RequestedPerson, record: ParsedRecord) -> tuple[bool, ...]:
    """Compare the details that tell namesakes apart, the strongest first."""
    sex = record.row["patient_gender"]
    has_requested_zip = record.zip == person.query.zip
    has_other_middle_name = middle_names_conflict(person.middle, record.traits.middle)
    has_requested_middle_name = bool(person.middle and record.traits.middle) and not has_other_middle_name
    has_listed_sex = person.listed is not None and person.listed.gender == sex
    has_listed_city = person.listed is not None and person.listed.town == repair_encoding(record.original(_CITY))
    has_known_sex = sex in ("F", "M")
    return (
        has_requested_zip,
        not has_other_middle_name,
        has_listed_sex,
        has_listed_city,
        has_requested_middle_name,
        has_known_sex,
    )


def _read_requested_person(request: Request, patient_id: str) -> _RequestedPerson:
    """Return the person whom the investigator chose from a list, or else the one who was searched for."""
    criteria = Criteria.model_validate_json(request.criteria)
    listed_json = dict(json.loads(request.persons)).get(patient_id)
    listed = ListedPerson.model_validate_json(listed_json) if listed_json else None
    person = listed or criteria
    names = Names.written(person.last_name, person.first_name)
    query = PatientQuery(names, person.date_of_birth.isoformat(), person.gender or "", (criteria.zip or "")[:5])
    return _RequestedPerson(query, middle_words(person.middle_name or ""), listed)

"""Keep an investigator's report to the patient as they were when the request was approved (rule 97).

The search runs only when the investigator collects the report. A merge in between must not add another patient's records to it.
"""

from __future__ import annotations

import json
from collections.abc import Sequence

from handlers.patients.keys import KEY_DIGITS
from handlers.patients.matching import Names, PatientQuery, is_exact_match
from handlers.patients.namesakes import ParsedRecord
from handlers.patients.normalization import read_identity
from handlers.patients.persons import load_patients_with_unprojected, select_patient_records
from handlers.patients.unprojected_records import UnprojectedRecords
from messages.history import Criteria
from messages.history_report import ListedPerson
from store.contract import Row, Transaction
from store.history.requests import Request
from store.patients import patients


async def load_approved_records(tx: Transaction, request: Request, patient_id: str) -> Sequence[Row] | None:
    """Return the records that an approval covers, or None if the patient was not merged since then."""
    key = patient_id[:KEY_DIGITS]
    # The patient may be a namesake with a suffix, under a key that others were merged into.
    current_ids = set((await patients.find_patient_ids(tx, [patient_id, key])).values())
    earlier_ids: dict[str, str] = {}
    for current_id in current_ids:
        earlier_ids |= await patients.find_ids_at_approval(tx, current_id, request.request_id)
    if not earlier_ids:
        return None

    def find_earlier_id(entry: ParsedRecord) -> str:
        """Return the record's patient at the approval. It is empty for the patient into whom the others were merged."""
        return next((earlier_ids[own_id] for own_id in (entry.key, *entry.ids) if own_id in earlier_ids), "")

    query = _read_requested_person(request, patient_id)
    unprojected = UnprojectedRecords(tx)
    await unprojected.read([query.born_on])
    entries = select_patient_records([patient_id], await load_patients_with_unprojected(unprojected, {key}))
    requested = [entry for entry in entries if is_exact_match(query, read_identity(entry.row))]
    if not requested:
        return ()
    # Several of the earlier patients can have the requested name, for example if one of them lacks the sex.
    best_entry = max(requested, key=lambda entry: (entry.zip == query.zip, entry.row["patient_gender"] in ("F", "M")))
    approved_id = find_earlier_id(best_entry)
    approved_rows = {entry.record: entry.row for entry in entries if find_earlier_id(entry) == approved_id}
    first_day, last_day = request.from_on.isoformat(), request.to_on.isoformat()
    return [row for row in approved_rows.values() if first_day <= row["filled_on"] <= last_day]


def _read_requested_person(request: Request, patient_id: str) -> PatientQuery:
    """Return the person whom the investigator chose from a list, or else the one who was searched for."""
    criteria = Criteria.model_validate_json(request.criteria)
    listed = dict(json.loads(request.persons)).get(patient_id)
    person = ListedPerson.model_validate_json(listed) if listed else criteria
    names = Names.written(person.last_name, person.first_name)
    return PatientQuery(names, person.date_of_birth.isoformat(), person.gender or "", (criteria.zip or "")[:5])

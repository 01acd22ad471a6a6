"""Find the names behind patient ids. An id is a keyed hash (rule 113), so only the patient's fills can tell."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from datetime import date

from handlers.patients.keys import is_animal, split_patient_id
from handlers.patients.namesakes import parse_record
from messages.patient import IdentifyingFacts
from store.contract import Transaction
from store.fill_rows import FillPatient, read_fill_patient
from store.history import fills


async def patients_named(tx: Transaction, patient_ids: Collection[str]) -> Mapping[str, IdentifyingFacts]:
    """Return each patient as the newest active fill names them. A patient without one is left out."""
    rows = await fills.newest(tx, {split_patient_id(one)[0] for one in patient_ids})
    found: dict[str, IdentifyingFacts] = {}
    for row in sorted(rows, key=lambda row: str(row["filled_on"])):
        entry = parse_record(row)
        found |= dict.fromkeys((entry.key, *entry.ids), _facts(read_fill_patient(row)))
    # A review by facts has the part of a ZIP code that no fill needs to have. The key then decides.
    return {one: facts for one in patient_ids if (facts := found.get(one) or found.get(split_patient_id(one)[0]))}


def _facts(person: FillPatient) -> IdentifyingFacts:
    return IdentifyingFacts.model_construct(
        last_name=person.last_name,
        first_name=person.first_name,
        date_of_birth=date.fromisoformat(person.born_on),
        gender="F" if person.gender == "F" else "M" if person.gender == "M" else "U",
        zip=person.zip,
        species="02" if is_animal(person.species) else "01",
    )

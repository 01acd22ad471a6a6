"""Find the names behind patient IDs, for exports.

A patient ID is a hash that cannot be reversed, so the names come from the patient's fills (rule 113).
"""

from collections.abc import Collection, Mapping
from datetime import date
from typing import Final, Literal

from handlers.patients.keys import is_animal, split_patient_id
from handlers.patients.namesakes import parse_record
from messages.patient import IdentifyingFacts
from store.contract import Transaction
from store.fill_rows import FillPatient, read_fill_patient
from store.history import fills

_GENDERS: Final[Mapping[str, Literal["F", "M"]]] = {"F": "F", "M": "M"}
"""Every other value is exported as U, for unknown."""


async def load_patient_details(tx: Transaction, patient_ids: Collection[str]) -> Mapping[str, IdentifyingFacts]:
    """Return the details of each patient as the newest active fill has them. A patient without such a fill is left out."""
    key_by_id = {}
    for patient_id in patient_ids:
        key_by_id[patient_id], _suffix = split_patient_id(patient_id)
    rows = await fills.load_newest_by_variant(tx, set(key_by_id.values()))

    details_by_id: dict[str, IdentifyingFacts] = {}
    for row in sorted(rows, key=lambda row: str(row["filled_on"])):  # Newer fills overwrite older ones.
        record = parse_record(row)
        possible_ids = (record.key, *record.ids)  # The patient key, alone and with each suffix that fits this fill.
        details_by_id |= dict.fromkeys(possible_ids, _build_identifying_facts(read_fill_patient(row)))

    patients = {}
    for patient_id, key in key_by_id.items():
        # The suffix of a review can come from a ZIP code that a user typed, and that no fill has. The key then decides.
        if details := details_by_id.get(patient_id) or details_by_id.get(key):
            patients[patient_id] = details
    return patients


def _build_identifying_facts(patient: FillPatient) -> IdentifyingFacts:
    return IdentifyingFacts.model_construct(
        last_name=patient.last_name,
        first_name=patient.first_name,
        date_of_birth=date.fromisoformat(patient.born_on),
        gender=_GENDERS.get(patient.gender, "U"),
        zip=patient.zip,
        species="02" if is_animal(patient.species) else "01",  # These are the ASAP codes for an animal and a person.
    )

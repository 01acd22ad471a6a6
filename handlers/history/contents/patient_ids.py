"""Find all IDs under which something about a patient may have been stored.

An ID is a patient key, followed by a suffix if namesakes or animals share that key. An access or an alert keeps the ID that the
patient had at the time. Since then, the patient may have been merged or separated, or a pharmacy may have corrected the name.
"""

from collections.abc import Collection, Sequence, Set
from dataclasses import dataclass, replace

from handlers.patients.keys import extract_keys, split_patient_id
from handlers.patients.persons import load_record_set
from store.contract import Transaction
from store.patients import patients
from store.reviews import corrections
from store.reviews.corrections import Correction


@dataclass(frozen=True, slots=True)
class PatientIds:
    """The present and earlier IDs of some patients."""

    own_ids: Set[str]
    """The IDs that stand for these patients alone, whatever suffix follows them."""
    shared_ids: Set[str] = frozenset()
    """The IDs that they share with namesakes or animals. With another suffix, such an ID is somebody else's."""
    corrections: Sequence[Correction] = ()
    """The corrections that moved records to these patients from another key."""

    @property
    def all_ids(self) -> set[str]:
        """Return the own and the shared IDs."""
        return {*self.own_ids, *self.shared_ids}

    @property
    def stored_keys(self) -> set[str]:
        """Return the patients' keys, and those from before the corrections."""
        return extract_keys(self.all_ids) | {correction.former_key for correction in self.corrections}

    def matches(self, patient_id: str) -> bool:
        """Return whether an ID names one of these patients. An ID without a suffix stands for all persons who share the key."""
        if any(own_id.startswith(patient_id) or patient_id.startswith(own_id) for own_id in self.own_ids):
            return True
        return any(shared_id.startswith(patient_id) for shared_id in self.shared_ids)

    def follows_correction(self, patient_id: str, stored_at: str) -> bool:
        """Return whether a correction has moved to these patients what was stored under an ID at that time."""
        return any(correction.covers(patient_id, stored_at) for correction in self.corrections)

    def covers(self, patient_id: str, stored_at: str) -> bool:
        """Return whether something that was stored under an ID at that time is about these patients."""
        return self.matches(patient_id) or self.follows_correction(patient_id, stored_at)


async def load_patient_ids(tx: Transaction, patient_ids: Collection[str]) -> PatientIds:
    """Return all IDs of these patients, and their corrections."""
    return await add_corrections(tx, await find_equivalent_ids(tx, patient_ids))


async def find_equivalent_ids(tx: Transaction, patient_ids: Collection[str]) -> PatientIds:
    """Return all IDs that currently stand for these patients, including the IDs that were merged into theirs."""
    current_ids = set()
    for patient_id in patient_ids:
        _, current_id = await patients.resolve(tx, *split_patient_id(patient_id))
        current_ids.add(current_id)
    ids_by_patient = await patients.load_keys(tx, current_ids)
    merged_ids = {merged_id for ids in ids_by_patient.values() for merged_id in ids}
    record_set = await load_record_set(tx, patient_ids)
    own_ids = {*patient_ids, *record_set.ids}
    # The ID of a namesake or an animal resolves to one that others have too.
    has_namesakes = not current_ids.issuperset(patient_ids)
    return PatientIds(own_ids, shared_ids=merged_ids) if has_namesakes else PatientIds(own_ids | merged_ids)


async def add_corrections(tx: Transaction, ids: PatientIds) -> PatientIds:
    """Return the IDs with the corrections that lead to these patients, and not to a namesake."""
    followed = await corrections.load_followed(tx, extract_keys(ids.all_ids))
    own = [correction for correction in followed if ids.matches(correction.patient_key + correction.part)]
    return replace(ids, corrections=own)

"""Find whom a stored clinical alert concerns, by the fill that raised it (rule 29).

An alert is stored under a patient ID, which namesakes and merged patients share. Its email and its view say nothing about the
others under that ID. So when an administrator divides them, the alert stays with one, and an alert about another is news.
"""

from collections.abc import Collection, Iterable

from handlers.patients.keys import extract_keys
from handlers.patients.persons import LoadedPatient, load_patients
from store.contract import Transaction
from store.patients.alert_notices import format_fill


def find_alerted_person(people: Iterable[LoadedPatient], fill: str) -> LoadedPatient | None:
    """Return who has an alert's fill. That is unknown if it has been voided, or an earlier release stored the alert."""
    return next((person for person in people if any(format_fill(entry.row) == fill for entry in person.entries)), None)


async def load_fill_owners(tx: Transaction, patient_ids: Collection[str]) -> dict[str, str]:
    """Return the current patient ID of each fill under the keys of these IDs."""
    people = await load_patients(tx, extract_keys(patient_ids))
    return {format_fill(entry.row): person.decided_id for person in people for entry in person.entries}

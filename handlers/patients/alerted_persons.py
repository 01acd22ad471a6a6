"""Find whom a stored clinical alert concerns, by the prescription that raised it (rule 29).

An alert is stored under a patient ID, which namesakes and merged patients share. Its email and its view say nothing about the
others under that ID. So when an administrator divides them, the alert stays with one, and an alert about another is news.
"""

from collections.abc import Collection, Iterable

from handlers.patients.keys import extract_keys
from handlers.patients.persons import LoadedPatient, load_patients
from store.contract import Transaction
from store.patients import alerts
from store.patients.alert_notices import format_prescription


def find_alerted_person(people: Iterable[LoadedPatient], raised_on: str, prescription: str) -> LoadedPatient | None:
    """Return whose fill raised an alert. That is unknown if the fill has been voided, or an earlier release stored the alert."""
    by_date_filled = {
        entry.row["filled_on"]: person
        for person in people
        for entry in person.entries
        if format_prescription(entry.row) == prescription and entry.row["filled_on"] <= raised_on
    }
    return by_date_filled[max(by_date_filled)] if by_date_filled else None


async def reassign_alerts(tx: Transaction, patient_ids: Collection[str]) -> None:
    """Move the alerts under these IDs to their patients' current IDs, after a decision has changed who is who."""
    people = await load_patients(tx, extract_keys(patient_ids))

    def find_patient(raised_on: str, prescription: str) -> str | None:
        person = find_alerted_person(people, raised_on, prescription)
        return person.decided_id if person else None

    await alerts.move_alerts(tx, patient_ids, find_patient)

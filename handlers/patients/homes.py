"""Describe a patient's homes for the administrator who must know whether the records are one person's (rule 85)."""

from collections.abc import Iterable

from handlers.patients.names import repair_encoding
from handlers.patients.namesakes import ParsedRecord, select_distinct_records
from handlers.patients.persons import LoadedPatient
from messages.values.typed import format_phone


def list_homes(entries: Iterable[ParsedRecord]) -> tuple[str, ...]:
    """Return each distinct pair of address and phone number, as in "12 ELM ST APT 2 06103, 860-555-0142"."""
    return tuple(dict.fromkeys(map(_describe_home, select_distinct_records(entries))))


def list_patients_homes(patients: Iterable[LoadedPatient]) -> tuple[str, ...]:
    """Return the homes in all records of these patients, newest first."""
    return list_homes(entry for patient in patients for entry in reversed(patient.entries))


def _describe_home(entry: ParsedRecord) -> str:
    # PAT12 and PAT13 are the lines of the address, and PAT17 is the phone number.
    address = repair_encoding(f"{entry.original('PAT12')} {entry.original('PAT13')} {entry.zip}").upper()
    return ", ".join(filter(None, (" ".join(address.split()) or "No address", format_phone(entry.original("PAT17")))))

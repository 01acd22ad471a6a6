"""Find the clinical alerts that only look new because a pharmacy corrected the patient's spelling (rule 29).

For example, a prescriber has viewed the high dose of Jon Smith, whose records are then corrected to John Smith. John's alert is
no news to her, unless it may also rest on fills that Jon's alert did not count.
"""

from collections.abc import Collection, Iterable, Sequence
from datetime import date

from handlers.patients._key_changes import KeyChange, read_prescription
from handlers.patients._misspellings import load_frequencies
from handlers.patients.model import compare
from handlers.patients.namesakes import ParsedRecord, collect_name_variants
from handlers.patients.persons import load_patients
from store.contract import Transaction
from store.patients import alerts


async def find_known_alerts(tx: Transaction, key: str, changes: Sequence[KeyChange]) -> list[alerts.Continuation]:
    """Return the corrected patient's new alerts that the prescriber knew under the former key, with the same fills."""
    corrected_records = {change.after.record for change in changes}
    known_alerts = []
    for patient in await load_patients(tx, {change.after.key for change in changes}):
        if corrected_records.isdisjoint(entry.record for entry in patient.entries):
            continue
        continuations = await alerts.find_continuations(tx, [key], [patient.decided_id])
        if continuations:
            added = await _select_added_records(tx, patient.entries, changes)
            known_alerts += [
                alert for alert in continuations if not any(_may_contribute(entry, alert) for entry in added)
            ]
    return known_alerts


async def _select_added_records(
    tx: Transaction, records: Iterable[ParsedRecord], changes: Collection[KeyChange]
) -> list[ParsedRecord]:
    """Return the records that the former key's alerts did not count: those that neither moved nor matched it as "same"."""
    moved = {change.prescription for change in changes}
    others = [entry for entry in records if read_prescription(entry.row) not in moved]
    earlier = [change.before for change in changes]
    counts = await load_frequencies(tx, [*others, *earlier])
    variants = collect_name_variants(earlier)
    return [
        entry
        for entry in others
        if all(compare(entry.form, variant, counts).likeness != "same" for variant in variants)
    ]


def _may_contribute(entry: ParsedRecord, alert: alerts.Continuation) -> bool:
    """Return whether a fill's supply overlaps the days of an alert."""
    filled_on: str = entry.row["filled_on"]
    days_supply: int = entry.row["days_supply"]
    days_until_alert = (date.fromisoformat(alert.crossing.raised_on) - date.fromisoformat(filled_on)).days
    return filled_on <= alert.current.last_on and days_until_alert < days_supply

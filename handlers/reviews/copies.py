"""Count a record once although its key was spelled in two ways (rule 48).

For example, a pharmacy sends prescription 4410 under its DEA number, and again as 004410 under its NPI. Both records stay
stored, so that the fill remains if the pharmacy voids one of them. Reports, alerts and statistics use the newest.
"""

from collections.abc import Iterable

from store.fill_rows import RecordKey, normalize_prescription_number
from store.reviews.treatments import PatientRecord


def find_older_copies(records: Iterable[tuple[PatientRecord, str, str]]) -> set[RecordKey]:
    """Return the keys of the records that a newer one repeats. Each record comes with its owner and the time it was reported."""
    newest: dict[tuple[object, ...], tuple[str, RecordKey]] = {}
    older = set()
    for record, owner, reported_at in records:
        key = record.key
        _dispenser, number, filled_on, fill_number, quantity, partial_fill = key
        fill = (owner, normalize_prescription_number(number), filled_on, fill_number, quantity, partial_fill)
        content = (fill, record.patient_key, record.product_id, record.days_supply, record.prescriber)
        version = (reported_at, key)
        other = newest.setdefault(content, version)
        if other != version:
            (_, older_key), newest[content] = sorted((other, version))
            older.add(older_key)
    return older

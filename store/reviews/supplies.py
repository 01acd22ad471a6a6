"""Read dispensation records as the pharmacy sent them (rule 50).

The derived tables that list records by patient lack some fields, such as the unit and the drug schedule.
"""

from collections.abc import Collection, Mapping, Sequence

from store.contract import Row, Transaction
from store.fill_rows import KEY_COLUMNS, RecordKey


async def load_original_texts(tx: Transaction, keys: Collection[RecordKey]) -> Mapping[RecordKey, str]:
    """Return the original text of each record, by key. A record that was deleted in the meantime is left out."""
    return {key: row["original"] for key, row in (await load_submitted_rows(tx, keys)).items()}


async def load_submitted_rows(tx: Transaction, keys: Collection[RecordKey]) -> Mapping[RecordKey, Row]:
    """Return each record's row, by key. It has the original text, the patient, the prescriber and the times of reporting."""
    rows = await tx.rows("supplies.originals", keys=sorted(keys)) if keys else ()
    return {row[KEY_COLUMNS]: row for row in rows}


async def load_sales(tx: Transaction, keys: Sequence[RecordKey]) -> Mapping[int, Row]:
    """Return the rows that show some records' dates sold, by their keys' positions."""
    rows = await tx.rows("supplies.sales", keys=keys) if keys else ()
    return {row["place"]: row for row in rows}

"""Read records as they were sent, for the facts that the projection does not keep: day sold, units, schedule (rule 50)."""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping

from store.contract import Row, Transaction
from store.fill_rows import KEY_COLUMNS, RecordKey


async def originals(tx: Transaction, keys: Collection[RecordKey]) -> Mapping[RecordKey, str]:
    """Return the texts of these records. One that was deleted meanwhile is missing."""
    return {key: row["original"] for key, row in (await as_sent(tx, keys)).items()}


async def as_sent(tx: Transaction, keys: Collection[RecordKey]) -> Mapping[RecordKey, Row]:
    """Return the texts like ``originals``, with the columns of the patient and the times of reporting."""
    rows = await tx.rows("supplies.originals", keys=json.dumps(sorted(keys))) if keys else ()
    return {row[KEY_COLUMNS]: row for row in rows}

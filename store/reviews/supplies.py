"""Read records as they were sent, for the facts that the projection does not keep: day sold, units, schedule (rule 50)."""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping

from store.contract import Transaction
from store.reviews.treatments import RecordKey


async def originals(tx: Transaction, keys: Collection[RecordKey]) -> Mapping[RecordKey, str]:
    """Return the texts of these records. One that was deleted meanwhile is missing."""
    rows = await tx.rows("supplies.originals", keys=json.dumps(sorted(keys))) if keys else ()
    return {tuple(row)[:6]: row["original"] for row in rows}

"""Store how many patient keys have a name, a street or a phone, as keyed hashes (rule 82)."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

from store.contract import Transaction

Uncounted = Mapping[tuple[str, str], Sequence[str]]
"""For a patient key and one of its values: the hashes whose counts rise by one."""


async def among(tx: Transaction, hashes: Iterable[str]) -> Mapping[str, int]:
    """Return the number of patient keys for each of these hashes that any has."""
    rows = await tx.rows("value_counts.among", hashes=json.dumps(sorted(hashes)))
    return {row["value"]: row["patient_keys"] for row in rows}


async def counted(tx: Transaction, keys: Iterable[str]) -> set[tuple[str, str]]:
    """Return these patient keys with each value that was counted for them."""
    rows = await tx.rows("value_counts.counted", keys=json.dumps(sorted(keys)))
    return {(row["patient_key"], row["value"]) for row in rows}


async def add(tx: Transaction, uncounted: Uncounted) -> None:
    """Count these values. Repeating it changes nothing."""
    done = await counted(tx, {key for key, _ in uncounted})
    new = sorted(uncounted.keys() - done)
    await tx.insert_all("value_counts.note_counted", new)
    await tx.insert_all("value_counts.add", sorted(Counter(value for row in new for value in uncounted[row]).items()))

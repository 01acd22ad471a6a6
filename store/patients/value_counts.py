"""Count how many patients have each name, street or phone number (rule 82).

Patient matching gives a rare value more weight than a common one. Values are stored only as keyed hashes.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

from store.contract import Transaction

type Uncounted = Mapping[tuple[str, str], Sequence[str]]
"""For a patient key and one of its values: the hashes whose counts rise by one."""


async def load_counts(tx: Transaction, hashes: Iterable[str]) -> Mapping[str, int]:
    """Return how many patient keys have each of these hashes. Hashes that nobody has are left out."""
    rows = await tx.rows("value_counts.among", hashes=sorted(hashes))
    return {row["value"]: row["patient_keys"] for row in rows}


async def load_counted_values(tx: Transaction, keys: Iterable[str]) -> set[tuple[str, str]]:
    """Return the pairs of patient key and value that have already been counted for these keys."""
    rows = await tx.rows("value_counts.counted", keys=sorted(keys))
    return {(row["patient_key"], row["value"]) for row in rows}


async def add(tx: Transaction, uncounted: Uncounted) -> None:
    """Count the values that have not been counted for their patient key yet. Repeating the call changes nothing."""
    already_counted = await load_counted_values(tx, {patient_key for patient_key, _ in uncounted})
    new_pairs = sorted(uncounted.keys() - already_counted)
    await tx.insert_all("value_counts.note_counted", new_pairs)
    increments = Counter(value_hash for pair in new_pairs for value_hash in uncounted[pair])
    await tx.insert_all("value_counts.add", sorted(increments.items()))

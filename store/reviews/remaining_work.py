"""Count what the projection must still do for the stored records and reviews. ``catch_up.py`` counts the work on the history."""

from dataclasses import dataclass

from store.contract import Transaction
from store.fields import build_from_row


@dataclass(frozen=True, slots=True)
class RemainingWork:
    """The work of each stage, in the order of the stages. Each stage adds work to the later ones."""

    messages_to_index: int
    """The files, single records and batches of an import."""
    patients_to_compute: int
    names_to_compare: int
    messages_to_search: int
    """The messages whose records the search for duplicate patients has not read."""
    matches_to_check: int
    """The possible matches that may be merged automatically, and the automatic merges that may be undone."""


async def count_remaining_work(tx: Transaction, *, merges_automatically: bool, limit: int) -> RemainingWork:
    """Return the work of each stage. Each count stops at ``limit``."""
    (row,) = await tx.rows("remaining_work.count", merges_automatically=int(merges_automatically), limit=limit)
    return build_from_row(RemainingWork, row)

"""Store the errors and warnings for which a submission's status report has no room (rule 47).

A file may have the same warning for each of 60,000 records. Its faults are therefore stored in compressed parts, which take a
fraction of the space of its records. ``seq`` is the sequence number of the submission's message.
"""

import zlib
from collections.abc import AsyncIterator, Sequence
from itertools import batched, count
from typing import Any, Final

from pydantic_core import from_json, to_json

from messages.asap.validation_errors import Fault
from store.contract import Transaction

_PART_FAULTS: Final = 500
"""Stored parts have this size, so it must never change."""
_FASTEST_COMPRESSION: Final = 1


async def insert(tx: Transaction, seq: int, faults: Sequence[Fault]) -> None:
    """Store a submission's unlisted faults."""
    for part, batch in enumerate(batched(faults, _PART_FAULTS, strict=False)):
        packed = zlib.compress(to_json([fault.as_json() for fault in batch]), _FASTEST_COMPRESSION)
        await tx.run("unlisted_faults.insert", seq=seq, part=part, faults=packed)


async def iter_faults(tx: Transaction, seq: int, *, start: int = 0) -> AsyncIterator[dict[str, Any]]:
    """Yield a submission's unlisted faults in their JSON form, after skipping ``start`` of them."""
    first_part, skipped = divmod(start, _PART_FAULTS)
    for part in count(first_part):
        row = await tx.row("unlisted_faults.part", seq=seq, part=part)
        if row is None:
            return
        for fault in from_json(zlib.decompress(row["faults"]))[skipped:]:
            yield fault
        skipped = 0

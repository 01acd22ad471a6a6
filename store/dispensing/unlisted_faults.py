"""Store the errors and warnings for which a submission's status report has no room (rule 47).

A file may have the same warning for each of 60,000 records. Its faults are therefore stored in compressed parts, which take a
fraction of the space of its records. ``seq`` is the sequence number of the submission's message.
"""

import zlib
from collections.abc import AsyncIterator, Sequence
from itertools import batched, count
from math import ceil
from typing import Any, Final

from pydantic_core import from_json, to_json

from messages.asap.validation_errors import Fault
from store.contract import Transaction

_PART_FAULTS: Final = 500
"""No stored part is larger. Cursors count on that, so it must never change."""
_FASTEST_COMPRESSION: Final = 1


async def insert(tx: Transaction, seq: int, faults: Sequence[Fault], *, after: int = 0) -> None:
    """Store a submission's unlisted faults. If it already has some, ``after`` is the position of the last."""
    for part, batch in enumerate(batched(faults, _PART_FAULTS, strict=False), start=ceil(after / _PART_FAULTS)):
        packed = zlib.compress(to_json([fault.as_json() for fault in batch]), _FASTEST_COMPRESSION)
        await tx.run("unlisted_faults.insert", seq=seq, part=part, faults=packed)


async def iter_faults(tx: Transaction, seq: int, *, after: int = 0) -> AsyncIterator[tuple[int, dict[str, Any]]]:
    """Yield a submission's unlisted faults in their JSON form, each with its position. Those begin at 1, and may have gaps."""
    for part in count(after // _PART_FAULTS):
        row = await tx.row("unlisted_faults.part", seq=seq, part=part)
        if row is None:
            return
        for position, fault in enumerate(from_json(zlib.decompress(row["faults"])), start=part * _PART_FAULTS + 1):
            if position > after:
                yield position, fault

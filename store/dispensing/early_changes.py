"""Apply the revisions and voids that came while a failover had lost their record, and that write its key differently.

A change finds its record under another of the pharmacy's numbers, or with other leading zeros, only if that record is stored
(rule 49). Otherwise the change is stored under its own key. Once the record is recovered, the change must move to it, or a
voided fill would be back, and a revised one would be there twice.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from itertools import takewhile

from store.contract import Row, Transaction, Value
from store.dispensing.dispensation_history import Version
from store.dispensing.equivalent_keys import list_other_spellings
from store.dispensing.order import MessageStamp
from store.dispensing.record_batch import VERSION_COLUMNS, RecordBatch
from store.fill_rows import FillKey, read_fill_key


async def apply_early_changes(tx: Transaction, seq: int, *, now: datetime) -> None:
    """Move the changes that belong to the records of the recovered message ``seq``."""
    for row in await tx.rows("dispensations.brought_by", seq=seq):
        key = read_fill_key(row)
        record, *_ = await tx.rows("dispensations.said", **key._asdict())
        patient = {"last_name": record["patient_last_name"], "born_on": record["patient_born_on"]}
        for other in await list_other_spellings(tx, key._asdict(), **patient):
            other_key = key._replace(dispenser=other.dispenser, prescription_number=other.prescription_number)
            await _move_changes(tx, other_key, key, MessageStamp(record["said_at"], seq), now=now)


async def _move_changes(
    tx: Transaction, source: FillKey, target: FillKey, recovered: MessageStamp, *, now: datetime
) -> None:
    """Move the versions under ``source`` that came before any new record of its own, unless they predate the target."""
    rows = await tx.rows("dispensations.said", **source._asdict())
    versions = _sort_distinct_versions(rows)
    changes = list(takewhile(lambda version: version.status != "new", versions))
    if not changes or changes[0].said_at < recovered.at:
        return
    batch = RecordBatch(tx, now=now)
    await batch.load([source, target], seq=recovered.seq)
    for change in changes:
        await batch.place(batch.records[target], change, by_seq=recovered.seq)
    if len(changes) == len(versions):  # Nothing is left under the other key.
        batch.void(batch.records[source], MessageStamp(changes[-1].said_at, recovered.seq))
        batch.mark_moved(batch.records[source])
    await batch.save()


def _sort_distinct_versions(rows: Sequence[Row]) -> list[Version]:
    """Return the versions of a record, oldest first. The first row is the current one, which the history may have too."""
    current, *history = rows
    by_message = {(row["said_at"], row["seq"], row["status"]): row for row in (*history, current)}
    versions = [Version(row["status"], row["said_at"], row["seq"], _read_content(row)) for row in by_message.values()]
    return sorted(versions, key=lambda version: version.said)


def _read_content(row: Row) -> Mapping[str, Value]:
    content = {name: row[name] for name in VERSION_COLUMNS}
    # Only the first version decides whether a record was late (rule 40).
    return content | {"marks": ""} if content["marks"] == "late" else content

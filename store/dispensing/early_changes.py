"""Move revisions and voids to a record that a failover had lost when they arrived (rule 49).

For example, a failover loses prescription 00123, and the pharmacy then voids it as 123. A change finds its record under other
leading zeros, or under another of the pharmacy's numbers, only if that record is stored. So the void is stored under 123. Once
00123 is recovered, the void must move to it, or the voided fill would be back. A revised fill would be there twice.
"""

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
        current, *_history = await _load_version_rows(tx, key)
        recovered = MessageStamp(current["said_at"], seq)
        patient = {"last_name": current["patient_last_name"], "born_on": current["patient_born_on"]}
        for other in await list_other_spellings(tx, key._asdict(), **patient):
            other_key = key._replace(dispenser=other.dispenser, prescription_number=other.prescription_number)
            await _move_changes(tx, other_key, key, recovered, now=now)


async def _move_changes(
    tx: Transaction, source: FillKey, target: FillKey, recovered: MessageStamp, *, now: datetime
) -> None:
    versions = _sort_distinct_versions(await _load_version_rows(tx, source))
    changes = _select_movable_changes(versions, recovered)
    if not changes:
        return
    batch = RecordBatch(tx, now=now)
    await batch.load([source, target], seq=recovered.seq)
    for change in changes:
        await batch.place(batch.records[target], change, by_seq=recovered.seq)
    if len(changes) == len(versions):
        # Nothing is left under the source. The void takes it off reports, and the flag keeps that void out of exports.
        batch.void(batch.records[source], MessageStamp(changes[-1].reported_at, recovered.seq))
        batch.mark_moved(batch.records[source])
    await batch.save()


def _select_movable_changes(versions: Sequence[Version], recovered: MessageStamp) -> list[Version]:
    """Return the revisions and voids that came before any new record under their own key.

    If the first is older than the recovered record, the key was in use without that record, and keeps all its changes.
    """
    changes = list(takewhile(lambda version: version.status != "new", versions))
    return changes if changes and changes[0].reported_at >= recovered.at else []


async def _load_version_rows(tx: Transaction, key: FillKey) -> Sequence[Row]:
    """Return the current version of a record, followed by its history."""
    return await tx.rows("dispensations.said", **key._asdict())


def _sort_distinct_versions(rows: Sequence[Row]) -> list[Version]:
    """Return each version once, oldest first. The history may have the current version too."""
    current, *history = rows
    by_message = {(row["said_at"], row["seq"], row["status"]): row for row in (*history, current)}
    versions = [Version(row["status"], row["said_at"], row["seq"], _read_content(row)) for row in by_message.values()]
    return sorted(versions, key=lambda version: version.said)


def _read_content(row: Row) -> Mapping[str, Value]:
    content = {name: row[name] for name in VERSION_COLUMNS}
    # Only the first version decides whether a record was late (rule 40).
    return content | {"marks": ""} if content["marks"] == "late" else content

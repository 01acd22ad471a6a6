"""Apply the messages about one dispensation record in the order of their transactions, even if one arrives late (rule 49).

Each message contributes a version: the record as new, a revision or a void. Messages nearly always arrive in order, and
then the caller only compares two times. If one arrives late, this module replays all versions to find what the record would
contain if they had arrived in order. For example, Monday's record arrives after Tuesday's void. The replay applies the
record and then the void, so the record stays void.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final, Literal, NamedTuple

from store.contract import Transaction, Value, format_db_timestamp
from store.dispensing.equivalent_keys import read_key_columns
from store.dispensing.extracts import is_imported
from store.dispensing.order import MessageOrder, MessageStamp

# A record reports a new dispensation, corrects an earlier one, or withdraws it.
Status = Literal["new", "revise", "void"]
_AFTER_ALL_ROWS: Final = 1 << 62  # Greater than every row number.


@dataclass(frozen=True, slots=True)
class Version:
    """What one message reported about a record."""

    status: Status
    said_at: str
    """The time at which the sender created the transaction."""
    seq: int
    """The sequence number of the message."""
    content: Mapping[str, Value]
    """The record's columns, without its key."""
    no: int = _AFTER_ALL_ROWS
    """The row number in the history, which orders versions from one file. The current version and a new one come last."""

    @property
    def order(self) -> tuple[str, int, int]:
        """Return the sort key: the time of the transaction (from the file's header), the message, and the row number."""
        return self.said_at, self.seq, self.no

    @property
    def said(self) -> MessageStamp:
        """Return the time and the sequence number of the message."""
        return MessageStamp(self.said_at, self.seq)


class VersionResult(NamedTuple):
    """The result of sorting a version into a record's history."""

    was_active: bool
    """Whether the record was active just before this version."""
    is_outdated: bool = False
    """Whether a newer message overrides this version."""


@dataclass(frozen=True, slots=True)
class RecordState:
    """What a record contains after some of its versions have been applied."""

    version: Version | None = None
    """The version in effect, or None if the record does not exist yet."""
    confirmed: tuple[str, int] = ("", 0)
    """The time and the sequence number of the last message that repeated that version. The time is empty if none did."""

    @property
    def is_active(self) -> bool:
        """Return whether the record exists and is not voided."""
        return self.version is not None and self.version.status != "void"

    def after(self, version: Version) -> RecordState:
        """Return the state after one more version. A new record is a duplicate of an active one, unless that is imported."""
        if version.status == "new" and self.version and self.is_active and not is_imported(self.version.said_at):
            return RecordState(self.version, version.said)
        return RecordState(version)


def _sort_versions(versions: Sequence[Version], order: MessageOrder) -> list[Version]:
    """Return the versions in the order in which they take effect."""
    messages = {version.said for version in versions}
    change_messages = messages - {version.said for version in versions if version.status == "new"}
    ranks = {said: rank for rank, said in enumerate(order.sort_by_effect(messages, change_messages))}
    return sorted(versions, key=lambda version: (ranks[version.said], version.no))


def replay(versions: Sequence[Version], late: Version, order: MessageOrder) -> tuple[bool, RecordState]:
    """Return whether the record was active before the late version, and its state after all versions."""
    was_active = False
    state = RecordState()
    for version in _sort_versions(versions, order):
        if version is late:
            was_active = state.is_active
        state = state.after(version)
    return was_active, state


async def store_version(
    tx: Transaction, identity: Mapping[str, Value], version: Version, *, now: datetime, by_seq: int
) -> None:
    """Add a version to a record's history, without changing the record itself."""
    await tx.run(
        "dispensations.log",
        **{name: value for name, value in version.content.items() if name not in identity},
        **identity,
        state="voided" if version.status == "void" else "active",
        status=version.status,
        said_at=version.said_at,
        seq=version.seq,
        by_seq=by_seq,
        superseded_at=format_db_timestamp(now),
    )


async def insert_in_order(
    tx: Transaction,
    identity: Mapping[str, Value],
    late: Version,
    *,
    now: datetime,
    by_seq: int,
    only_if_active: bool = False,
) -> bool:
    """Sort a version into a record's history like ``place_version``. Return whether the record was active just before it."""
    return (await place_version(tx, identity, late, now=now, by_seq=by_seq, only_if_active=only_if_active)).was_active


async def update_record(tx: Transaction, identity: Mapping[str, Value], state: RecordState) -> None:
    """Change the record to this state. The caller has already copied its current version into the history."""
    version = state.version
    assert version is not None
    if version.status == "void":
        await tx.run("dispensations.void", **identity, said_at=version.said_at, seq=version.seq)
        return
    # The record keeps the day on which it was first received. ``basis`` stores whether it was sent as new or as a revision.
    content = {name: value for name, value in version.content.items() if name not in identity and name != "received_on"}
    confirmed_at, confirmed_seq = state.confirmed
    await tx.run(
        "dispensations.replace",
        **identity,
        **content,
        said_at=version.said_at,
        basis=version.status,
        confirmed_at=confirmed_at,
        confirmed_seq=confirmed_seq,
        seq=version.seq,
    )


async def place_version(
    tx: Transaction,
    identity: Mapping[str, Value],
    late_version: Version,
    *,
    now: datetime,
    by_seq: int,
    only_if_active: bool = False,
) -> VersionResult:
    """Sort a version that may have arrived late into a record's history, and correct the record if necessary."""
    from store.dispensing.record_batch import RecordBatch  # noqa: PLC0415 - It imports this module.

    batch = RecordBatch(tx, now=now)
    key = read_key_columns(identity)
    await batch.load([key], seq=late_version.seq)
    result = await batch.place(batch.records[key], late_version, by_seq=by_seq, only_if_active=only_if_active)
    await batch.save()
    return result

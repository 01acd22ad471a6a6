"""Apply the messages about one dispensation record in the order of their transactions, even if one arrives late (rule 49).

Each message contributes a version: the record as new, a revision or a void. Messages nearly always arrive in order, and
then the caller only compares two times. If one arrives late, this module replays all versions to find what the record would
contain if they had arrived in order. For example, Monday's record arrives after Tuesday's void. The replay applies the
record and then the void, so the record stays void.

An ``identity`` is the record's key, as a mapping from column name to value. ``by_seq`` is the message that is recorded as
having superseded a version.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final, Literal, NamedTuple

from store.contract import Row, Transaction, Value, format_db_timestamp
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


async def place_version(
    tx: Transaction,
    identity: Mapping[str, Value],
    late_version: Version,
    *,
    now: datetime,
    by_seq: int,
    only_if_active: bool = False,
) -> VersionResult:
    """Sort a version that may have arrived late into a record's history, and correct the record if necessary.

    The result lets the sender get the same counts as without the delay. With ``only_if_active``, the version is not stored
    unless the record was active just before it.
    """
    history = await _load_history(tx, identity, late_version.content)
    # A repetition is not in the history yet. It needs its own version now, because the late one may fall before it.
    new_versions = [*history.list_repetitions(), late_version]
    versions = [history.current, *history.earlier, *new_versions]
    message_order = await MessageOrder.among(tx, {version.seq for version in versions})  # Loads when each was received.
    was_active, state = _replay(_sort_versions(versions, message_order), late_version)
    assert state.version is not None
    if only_if_active and not was_active:
        return VersionResult(was_active=False, is_outdated=state.is_active and state.version is not late_version)

    is_current_replaced = state.version is not history.current
    if is_current_replaced:  # Copy it into the history first, because row numbers order the versions from one file.
        await tx.run("dispensations.keep", **identity, by_seq=by_seq, superseded_at=format_db_timestamp(now))
    for version in new_versions:
        await store_version(tx, identity, version, now=now, by_seq=by_seq)
    if is_current_replaced or state.confirmed != history.confirmed:
        await update_record(tx, identity, state)

    is_other_message_in_effect = state.version.seq != late_version.seq
    agrees_on_void = late_version.status == "void" and not state.is_active
    return VersionResult(was_active, is_outdated=is_other_message_in_effect and not agrees_on_void)


@dataclass(frozen=True, slots=True)
class _History:
    """The stored versions of one record."""

    current: Version
    earlier: Sequence[Version]
    confirmed: MessageStamp
    """The last message that repeated the current version as a new record. Its time is empty if none has."""

    def list_repetitions(self) -> list[Version]:
        """Return that repetition as a version, if there is one."""
        said_at, seq = self.confirmed
        return [Version("new", said_at=said_at, seq=seq, content=self.current.content)] if said_at else []


async def _load_history(tx: Transaction, identity: Mapping[str, Value], columns: Mapping[str, Value]) -> _History:
    current_row, *earlier_rows = await tx.rows("dispensations.said", **identity)
    return _History(
        current=_read_version(current_row, columns),
        earlier=[_read_version(row, columns) for row in earlier_rows],
        confirmed=MessageStamp(current_row["confirmed_at"], current_row["confirmed_seq"]),
    )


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


def _sort_versions(versions: Sequence[Version], order: MessageOrder) -> list[Version]:
    """Return the versions in the order in which they take effect."""
    messages = {version.said for version in versions}
    change_messages = messages - {version.said for version in versions if version.status == "new"}
    ranks = {said: rank for rank, said in enumerate(order.sort_by_effect(messages, change_messages))}
    return sorted(versions, key=lambda version: (ranks[version.said], version.no))


def _replay(versions: Sequence[Version], late: Version) -> tuple[bool, RecordState]:
    """Return whether the record was active before the late version, and its state after all versions."""
    was_active = False
    state = RecordState()
    for version in versions:
        if version is late:
            was_active = state.is_active
        state = state.after(version)
    return was_active, state


def _read_version(row: Row, columns: Mapping[str, Value]) -> Version:
    content = {name: row[name] for name in columns}
    row_number = row["no"] or _AFTER_ALL_ROWS  # The query gives the current version the number 0.
    return Version(row["status"], row["said_at"], row["seq"], content, row_number)

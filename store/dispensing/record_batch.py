"""Change stored records in memory, and write all changes with a few statements (rules 48 to 50).

A batch locks and loads some records, and applies any number of versions to each. ``save`` then writes every record once, and
adds the superseded versions to the history. Nothing else may change these records in between.

A version's ``by_seq`` is the message that is recorded as having superseded it.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from operator import itemgetter
from typing import Final

from store.contract import Conflict, Transaction, Value, format_db_timestamp
from store.dispensing.dispensation_history import RecordState, Status, Version, VersionResult, replay
from store.dispensing.order import MessageOrder, MessageStamp
from store.fill_rows import PATIENT_COLUMN_NAMES, FillKey, RecordKey
from store.messaging import receipts
from store.messaging.receipts import Receipt

BATCH_RECORDS: Final = 5000
"""The records in one batch. Larger batches need more memory, but are not faster."""
VERSION_COLUMNS: Final[tuple[str, ...]] = (
    "received_on",
    "written_on",
    "days_supply",
    "product_id",
    "prescriber_dea",
    "prescriber_npi",
    *PATIENT_COLUMN_NAMES,
    "payment_type",
    "original",
    "warnings",
    "marks",
    "ingredients",
)
"""The columns in which the versions of one record can differ."""

_get_version_values = itemgetter(*VERSION_COLUMNS)
_KEY_LENGTH: Final = len(FillKey._fields)
_CONTENT_END: Final = _KEY_LENGTH + len(VERSION_COLUMNS)
_UNCONFIRMED: Final = MessageStamp("", 0)
_FIRST_UNSAVED_ROW: Final = 1 << 61  # The versions that a batch adds come after all stored ones.


@dataclass(slots=True)
class StoredRecord:
    """A record as it will be saved."""

    key: RecordKey
    content: Mapping[str, Value]
    """The values of ``VERSION_COLUMNS``."""
    is_active: bool
    basis: Status
    """Whether its content was sent as new or as a revision."""
    said: MessageStamp
    """The message that brought the current version."""
    revision: int = 1
    confirmed: MessageStamp = _UNCONFIRMED
    """The last message that repeated the current version as a new record."""

    @property
    def last_message(self) -> MessageStamp:
        """Return the last message that contained the record, even if it only repeated it."""
        return self.confirmed if self.confirmed.at else self.said

    @property
    def version(self) -> Version:
        """Return the current version."""
        return Version(self.basis if self.is_active else "void", *self.said, self.content)

    @property
    def repetition(self) -> Version | None:
        """Return the last repetition as a version, or None if there was none."""
        return Version("new", *self.confirmed, self.content) if self.confirmed.at else None


@dataclass(slots=True)
class _Unsaved:
    """What a batch has changed since it was last saved."""

    inserted: dict[RecordKey, StoredRecord] = field(default_factory=dict)
    changed: dict[RecordKey, StoredRecord] = field(default_factory=dict)
    confirmed: dict[RecordKey, StoredRecord] = field(default_factory=dict)
    versions: dict[RecordKey, list[Version]] = field(default_factory=dict)
    """The additions to each record's history."""
    version_rows: list[tuple[Value, ...]] = field(default_factory=list)
    """The same as rows of the table, in the order in which they were added."""


class RecordBatch:
    """Some stored records, with the changes that are not saved yet."""

    def __init__(self, tx: Transaction, *, now: datetime) -> None:
        self._tx = tx
        self._superseded_at = format_db_timestamp(now)
        self.records: dict[RecordKey, StoredRecord] = {}
        self._unsaved = _Unsaved()
        self._stored_versions: dict[RecordKey, list[Version]] = {}
        self._receipts: dict[int, Receipt] = {}
        self._seqs_asked_for: set[int] = set()
        self._order = MessageOrder(self._receipts)
        self._follows: dict[tuple[MessageStamp, MessageStamp], bool] = {}

    async def load(self, keys: Iterable[RecordKey], *, seq: int) -> None:
        """Lock and load the stored records with these keys, which the message ``seq`` is about to change."""
        missing_keys = [key for key in dict.fromkeys(keys) if key not in self.records]
        if not missing_keys:
            return
        seqs = {seq}
        for row in await self._tx.rows("dispensations.current", identities=missing_keys):
            values = tuple(row)
            state, basis, revision, reported_at, said_seq, confirmed_at, confirmed_seq = values[_CONTENT_END:]
            key = _read_key(values)
            said, confirmed = MessageStamp(reported_at, said_seq), MessageStamp(confirmed_at, confirmed_seq)
            record = StoredRecord(key, _read_content(values), state == "active", basis, said, revision, confirmed)
            self.records[key] = record
            seqs.add(record.last_message.seq)
        await self._load_receipts(seqs)

    async def load_histories(self, records: Collection[StoredRecord]) -> None:
        """Load the earlier versions of these records. This only saves statements, because they are also loaded on demand."""
        missing = {record.key: record for record in records if record.key not in self._stored_versions}
        if not missing:
            return
        self._stored_versions |= {key: [] for key in missing}
        seqs = {said.seq for record in missing.values() for said in (record.said, record.last_message)}
        for row in await self._tx.rows("dispensations.earlier_versions", identities=list(missing)):
            values = tuple(row)
            status, reported_at, seq, row_number = values[_CONTENT_END:]
            self._stored_versions[_read_key(values)].append(
                Version(status, reported_at, seq, _read_content(values), row_number)
            )
            seqs.add(seq)
        await self._load_receipts(seqs)

    async def _load_receipts(self, seqs: set[int]) -> None:
        if missing_seqs := seqs - self._seqs_asked_for:
            self._receipts.update(await receipts.load_receipts(self._tx, missing_seqs))
            self._seqs_asked_for |= missing_seqs

    async def list_earlier_versions(self, record: StoredRecord) -> list[Version]:
        """Return a record's history, including the versions that are not saved yet."""
        await self.load_histories([record])
        return [*self._stored_versions[record.key], *self._unsaved.versions.get(record.key, ())]

    def is_in_order(self, record: StoredRecord, message: MessageStamp) -> bool:
        """Return whether a message certainly takes effect after all versions of a record (rule 49)."""
        pair = (message, record.last_message)
        if pair not in self._follows:  # Most records share the same pair of messages.
            self._follows[pair] = self._order.surely_follows(*pair)
        return self._follows[pair]

    def has_changed(self, key: RecordKey) -> bool:
        """Return whether the batch has added this record, or has given it another version, and has not saved that."""
        return key in self._unsaved.inserted or key in self._unsaved.changed

    def insert(self, key: RecordKey, version: Version) -> None:
        """Add a record that is not stored yet."""
        basis: Status = "revise" if version.status == "revise" else "new"
        record = StoredRecord(key, version.content, version.status != "void", basis, version.said)
        self.records[key] = self._unsaved.inserted[key] = record
        self._stored_versions[key] = []

    def copy(self, record: StoredRecord, key: RecordKey) -> None:
        """Add a record's current version under a key that is not stored yet."""
        self.records[key] = self._unsaved.inserted[key] = replace(record, key=key, basis="new", confirmed=_UNCONFIRMED)
        self._stored_versions[key] = []

    def supersede(self, record: StoredRecord, version: Version) -> None:
        """Make a version the current one. The caller has checked that it comes after all others."""
        self._add_version(record.key, record.version, by_seq=version.seq, revision=record.revision)
        self.keep_repetition(record)
        self._set_state(record, RecordState(version))

    def void(self, record: StoredRecord, message: MessageStamp) -> None:
        """Void a record. The caller has checked that the message comes after all of its versions."""
        self.supersede(record, Version("void", *message, record.content))

    def mark_moved(self, record: StoredRecord) -> None:
        """Flag a voided record that lives on under another key. An export leaves it out, or its void would hit the living one."""
        record.content = {**record.content, "marks": "moved"}
        self._unsaved.changed[record.key] = record

    def keep_duplicate(self, record: StoredRecord, version: Version) -> None:
        """Add a version to the history that does not change the record."""
        self._add_version(record.key, version, by_seq=record.said.seq)

    def keep_repetition(self, record: StoredRecord) -> None:
        """Add a record's last repetition to its history, because a late version may belong before it."""
        if repetition := record.repetition:
            self.keep_duplicate(record, repetition)

    def confirm(self, record: StoredRecord, message: MessageStamp) -> None:
        """Store that a message has repeated a record, so that an older void no longer affects it (rule 48)."""
        record.confirmed = message
        self._unsaved.confirmed[record.key] = record

    async def place(
        self, record: StoredRecord, late_version: Version, *, by_seq: int, only_if_active: bool = False
    ) -> VersionResult:
        """Sort a version that may have arrived late into a record's history, and correct the record if necessary.

        The result lets the sender get the same counts as without the delay. With ``only_if_active``, the version is not stored
        unless the record was active just before it.
        """
        current = record.version
        # A repetition is not in the history yet. It needs its own version now, because the late one may fall before it.
        new_versions = [*filter(None, [record.repetition]), late_version]
        versions = [current, *await self.list_earlier_versions(record), *new_versions]
        await self._load_receipts({version.seq for version in versions})
        was_active, state = replay(versions, late_version, self._order)
        assert state.version is not None
        if only_if_active and not was_active:
            return VersionResult(was_active=False, is_outdated=state.is_active and state.version is not late_version)

        self._store_replay(record, state, current, new_versions, by_seq=by_seq)
        if was_active is None:
            return VersionResult(was_active=False)
        is_other_message_in_effect = state.version.seq != late_version.seq
        agrees_on_void = late_version.status == "void" and not state.is_active
        return VersionResult(was_active, is_outdated=is_other_message_in_effect and not agrees_on_void)

    def _store_replay(
        self,
        record: StoredRecord,
        state: RecordState,
        current: Version,
        new_versions: Iterable[Version],
        *,
        by_seq: int,
    ) -> None:
        """Add the new versions to the history, and give the record the state that results from all of its versions."""
        is_current_replaced = state.version is not current
        if is_current_replaced:  # It enters the history first, because row numbers order the versions from one file.
            self._add_version(record.key, current, by_seq=by_seq, revision=record.revision)
        for version in new_versions:
            self._add_version(record.key, version, by_seq=by_seq)
        if is_current_replaced or state.confirmed != record.confirmed:
            self._set_state(record, state)

    def _set_state(self, record: StoredRecord, state: RecordState) -> None:
        version = state.version
        assert version is not None
        if version.status != "void":  # A voided record keeps its content.
            # The record also keeps the day on which it was first received.
            kept = {"received_on": record.content["received_on"], "marks": _choose_marks(record, version)}
            record.content = {**version.content, **kept}
            record.basis = version.status
        record.is_active = state.is_active
        record.said = version.said
        record.confirmed = MessageStamp(*state.confirmed)
        record.revision += 1
        self._unsaved.changed[record.key] = record

    def _add_version(self, key: RecordKey, version: Version, *, by_seq: int, revision: int = 0) -> None:
        """Add a version to the history. Its ``revision`` is 0 if it is not the current one."""
        status, reported_at, seq = version.status, version.reported_at, version.seq
        row_number = _FIRST_UNSAVED_ROW + len(self._unsaved.version_rows)
        self._unsaved.versions.setdefault(key, []).append(
            Version(status, reported_at, seq, version.content, row_number)
        )
        state = "voided" if status == "void" else "active"
        is_counted = 1  # The audit trail counts this row. Earlier releases added versions that it did not count.
        details = (revision, state, status, reported_at, seq, by_seq, self._superseded_at, is_counted)
        self._unsaved.version_rows.append((*key, *_get_version_values(version.content), *details))

    async def save(self) -> None:
        """Write the changes since the last call.

        Raises:
            Conflict: Another transaction has stored one of the new records in the meantime.
        """
        unsaved = self._unsaved
        new_rows = [_build_row(record) for record in unsaved.inserted.values()]
        if await self._tx.insert_all("dispensations.insert_version", new_rows) < len(new_rows):
            raise Conflict("Another transaction stored this record first.")
        await self._tx.insert_all("dispensations.add_to_history", unsaved.version_rows)
        changed_rows = [_build_row(record) for key, record in unsaved.changed.items() if key not in unsaved.inserted]
        await self._tx.insert_all("dispensations.put_version", changed_rows)
        # A repetition changes no indexed column, so it is much cheaper to write by itself.
        repeated = [(*key, *record.confirmed) for key, record in unsaved.confirmed.items() if not self.has_changed(key)]
        if repeated:
            await self._tx.run("dispensations.confirm", identities=repeated)
        self._unsaved = _Unsaved()
        self._stored_versions.clear()


def _choose_marks(record: StoredRecord, version: Version) -> Value:
    """Return a record's flags after a new version. A revision does not remove the flag ``late`` (rule 40)."""
    is_late = record.is_active and record.content["marks"] in ("late", "late returned")
    stays_late = is_late and version.status == "revise" and not version.content["marks"]
    return record.content["marks"] if stays_late else version.content["marks"]


def _read_key(values: tuple[Value, ...]) -> RecordKey:
    return values[:_KEY_LENGTH]  # type: ignore[return-value]  # Both queries begin with the key.


def _read_content(values: tuple[Value, ...]) -> dict[str, Value]:
    return dict(zip(VERSION_COLUMNS, values[_KEY_LENGTH:_CONTENT_END], strict=True))


def _build_row(record: StoredRecord) -> tuple[Value, ...]:
    state = "active" if record.is_active else "voided"
    details = (state, record.basis, record.revision, *record.said, *record.confirmed)
    return (*record.key, *_get_version_values(record.content), *details)

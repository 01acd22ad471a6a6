"""Find out from the change records of lost commits which messages, operator actions and withdrawals they had."""

import json
from collections import Counter, defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from messages.envelope import Key
from store.contract import parse_timestamp
from store.messaging.inbox import State
from store.operations.audit import AuditEntry
from store.recovery import changes
from workers.recovery.record_format import ChangeRecord, LineReader
from workers.recovery.withdrawals import AccessChanges


@dataclass(frozen=True, slots=True)
class LostMessage:
    """A message as the lost commits knew it."""

    kind: str
    digest: str
    received_at: datetime
    state: State | None
    """Its outcome, or None if it was still in the backlog."""

    @property
    def was_pending(self) -> bool:
        """Return whether it had no final outcome yet, so that its sender has received neither a reply nor an email."""
        return self.state in (None, "waiting")

    @property
    def was_rejected(self) -> bool:
        """Return whether its sender was told that it had failed. A rejected submission has still opened errors."""
        return not self.was_pending and self.state != "done"


@dataclass(slots=True)
class LostWork:
    """Collects the contents of lost commits. Add their change records in the order of the journal."""

    tables: Mapping[str, changes.Table]
    messages: dict[Key, LostMessage] = field(default_factory=dict)
    operator_actions: Counter[str] = field(default_factory=Counter)
    record_numbers: dict[str, int] = field(default_factory=dict)
    """The number of each change record, by its ID."""
    _unfinished: dict[str, LineReader] = field(default_factory=dict)
    """The reader of each record whose rows continue in the next one, by the record's ID."""
    access: AccessChanges = field(default_factory=AccessChanges)
    audit_entries: dict[Key, tuple[AuditEntry, datetime]] = field(default_factory=dict)
    """The entry for the outcome of each message, without its changes, and its time."""
    link_accounts: dict[str, str] = field(default_factory=dict)
    """The account of each emailed link or change request, by its ID."""
    rejected_records: Counter[Key] = field(default_factory=Counter)
    """How many records of each submission were rejected."""
    accepted_for: defaultdict[Key, set[str]] = field(default_factory=lambda: defaultdict(set))
    """The numbers of the dispensers whose records or zero reports each submission has stored."""
    _keys_by_seq: dict[int, Key] = field(default_factory=dict)

    def add(self, record: ChangeRecord, offset: int = 0) -> None:
        """Take the next lost change record, which is at this stream offset. A record may come more than once."""
        if record.note_id in self.record_numbers:
            return
        reader = self._unfinished.pop(record.after, None) or LineReader()
        self.access.offset = offset
        for row in changes.parse_lines(self.tables, reader.read(record)):
            self.access.add(row)
            if not row.is_deleted:
                self._add_row(row.table.name, row.values)
        self.record_numbers[record.note_id] = record.no
        if not record.is_last:
            self._unfinished[record.note_id] = reader

    def _add_row(self, table: str, row: Mapping[str, Any]) -> None:
        match table:
            case "inbox":
                self._add_message(row, row["state"])
                self._keys_by_seq[row["seq"]] = row["sender"], row["message_id"]
            case "backlog":
                self._add_message(row, state=None)
            case "submissions" if key := self._find_lost_message(row):
                self.rejected_records[key] = count_rejected_records(json.loads(row["report"]))
            case "dispensations" | "zero_reports" if key := self._find_lost_message(row):
                self.accepted_for[key].add(row["dispenser"])
            case "operator_acts":
                self.operator_actions[f"{row['act']} ({row['object']})"] += 1
            case "audit" if row["message_id"]:
                self._add_audit_entry(row)
            case _:
                self._add_link(row)

    def _find_lost_message(self, row: Mapping[str, Any]) -> Key | None:
        """Return the message that has written a row, if it was lost. Its inbox row must have been added before."""
        return self._keys_by_seq.get(row["seq"])

    def _add_audit_entry(self, row: Mapping[str, Any]) -> None:
        entry = AuditEntry(**{name: row[name] for name in AuditEntry._fields if name != "changes"})
        self.audit_entries.setdefault((entry.actor, entry.message_id), (entry, parse_timestamp(row["acted_at"])))

    def _add_link(self, row: Mapping[str, Any]) -> None:
        """Remember the account of a password reset or a change request, whichever table names both."""
        link_id = row.get("reset_id") or row.get("change_id")
        if link_id and row.get("account_id"):
            self.link_accounts[link_id] = row["account_id"]

    def _add_message(self, row: Mapping[str, Any], state: State | None) -> None:
        key = row["sender"], row["message_id"]
        known = self.messages.get(key)
        if known is None:
            self.messages[key] = LostMessage(row["kind"], row["digest"], parse_timestamp(row["received_at"]), state)
        elif state is not None:  # A duplicate can enter the backlog after the message has had its outcome.
            self.messages[key] = LostMessage(known.kind, known.digest, known.received_at, state)


def count_rejected_records(report: Mapping[str, Any]) -> int:
    """Return how many records a file status report rejects."""
    return sum(pharmacy["with_errors"] for pharmacy in report.get("pharmacies", ()))

"""Find out from the change records of lost commits which messages and operator actions they contained."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from messages.envelope import Key
from store.contract import parse_timestamp
from store.messaging.inbox import State
from store.recovery import changes
from workers.recovery.change_records import ChangeRecord, LineReader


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
        """Return whether its sender was told that it had no effect."""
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

    def add(self, record: ChangeRecord) -> None:
        """Take the next lost change record. A record may come more than once."""
        if record.note_id in self.record_numbers:
            return
        reader = self._unfinished.pop(record.after, None) or LineReader()
        for line in reader.read(record):
            self._add_change(line)
        self.record_numbers[record.note_id] = record.no
        if not record.is_last:
            self._unfinished[record.note_id] = reader

    def _add_change(self, line: str) -> None:
        if row := changes.parse_written_row(self.tables["inbox"], line):
            self._add_message(row, row["state"])
        elif row := changes.parse_written_row(self.tables["backlog"], line):
            self._add_message(row, state=None)
        elif row := changes.parse_written_row(self.tables["operator_acts"], line):
            self.operator_actions[row["act"]] += 1

    def _add_message(self, row: Mapping[str, Any], state: State | None) -> None:
        key = row["sender"], row["message_id"]
        known = self.messages.get(key)
        if known is None:
            self.messages[key] = LostMessage(row["kind"], row["digest"], parse_timestamp(row["received_at"]), state)
        elif state is not None:  # A duplicate can enter the backlog after the message has had its outcome.
            self.messages[key] = LostMessage(known.kind, known.digest, known.received_at, state)

"""Collect the signs that the journal cannot bring a backup fully up to date, and describe them for the operator."""

from collections import deque
from dataclasses import dataclass, field
from datetime import datetime, tzinfo

from messages.values.date_display import format_datetime
from store.recovery.journal import JournalHead, RecoveryFinding
from workers.recovery.record_format import ChangeRecord

_DUPLICATE_WINDOW = 10_000
"""How many records back a duplicate can be. Only records that were just unconfirmed are published again."""


@dataclass(slots=True)
class ChainGaps:
    """The entries of the journal that are not the backup's newest change record, and do not descend from it."""

    backup: JournalHead
    unreadable_count: int = 0
    """How many records none of the keys could decrypt."""
    skipped_at_end: int = 0
    """How many entries were skipped after the last descendant. An earlier one that was a change record would leave strays."""
    _strays: dict[str, datetime] = field(default_factory=dict)
    """The times of records that have higher numbers than the backup's. They show a gap."""
    _foreign: dict[str, datetime] = field(default_factory=dict)
    """The times of records that arrived after the backup's, have lower numbers, and are not duplicates.

    Another database wrote them.
    """
    _earlier: deque[str] = field(default_factory=lambda: deque(maxlen=_DUPLICATE_WINDOW))
    """The IDs of the last change records before the backup's."""

    def add(self, record: ChangeRecord, *, is_past_backup: bool) -> None:
        """Take a record that does not descend from the backup."""
        if record.no > self.backup.note_no:
            self._strays[record.note_id] = record.noted_at
        elif not is_past_backup:
            self._earlier.append(record.note_id)
        elif record.after in self._foreign or record.note_id not in self._earlier:
            self._foreign[record.note_id] = record.noted_at

    def reach_backup(self) -> None:
        """Forget the signs so far, because whatever comes before the backup's record is older than the backup."""
        self.unreadable_count = 0
        self.skipped_at_end = 0
        self._strays.clear()

    def forget_until(self, until: datetime) -> None:
        """Forget the records that were made up to this time."""
        self._strays = {record_id: made_at for record_id, made_at in self._strays.items() if made_at > until}
        self._foreign = {record_id: made_at for record_id, made_at in self._foreign.items() if made_at > until}

    def has_strays(self, after: datetime | None, until: datetime) -> bool:
        """Return whether change records with higher numbers, which do not follow the backup's, were made in this period."""
        return any((after is None or after < noted_at) and noted_at <= until for noted_at in self._strays.values())

    def describe(self, restored_until: datetime | None, zone: tzinfo, *, reaches_backup: bool) -> list[RecoveryFinding]:
        """Return a finding for each reason why restoring the records up to the given time does not restore everything."""
        findings = [
            self._describe_gap(_format_time(restored_until, zone), zone, reaches_backup=reaches_backup),
            self._describe_unreadable(),
            self._describe_foreign(zone),
        ]
        return [finding for finding in findings if finding]

    def _describe_gap(self, since: str, zone: tzinfo, *, reaches_backup: bool) -> RecoveryFinding | None:
        if not self.backup.note_id:
            text = "The backup was made before the journal contained change records, so later changes cannot be restored exactly."
            return RecoveryFinding("no_notes", text)
        if self._strays:
            until = _format_time(min(self._strays.values()), zone)
            text = (
                f"The change records from {since} to {until} are missing, or the database was upgraded or moved to "
                f"PostgreSQL during that time. Changes made after {since} cannot be restored exactly."
            )
            return RecoveryFinding("gap", text)
        if not reaches_backup:
            text = f"The journal does not go back as far as the backup. Changes made after {since} are unknown."
            return RecoveryFinding("gap", text)
        if self.skipped_at_end:
            text = (
                f"Journal entries after the last change record that RabbitMQ cannot deliver: {self.skipped_at_end:,}. "
                f"Unless they are messages that were sent with AMQP 1.0, changes made after {since} are missing."
            )
            return RecoveryFinding("gap", text)
        return None

    def _describe_unreadable(self) -> RecoveryFinding | None:
        if not self.unreadable_count:
            return None
        text = (
            f"Change records that no key in PMP_SEALING_KEYS can decrypt: {self.unreadable_count:,}. "
            "Add the missing key and restore again."
        )
        return RecoveryFinding("unreadable_notes", text)

    def _describe_foreign(self, zone: tzinfo) -> RecoveryFinding | None:
        times = self._foreign.values()
        if not times:
            return None
        period = f"from {_format_time(min(times), zone)} to {_format_time(max(times), zone)}"
        text = f"Another database used this virtual host {period}. Its changes were not restored."
        return RecoveryFinding("other_database", text)


def _format_time(timestamp: datetime | None, zone: tzinfo) -> str:
    return "the backup" if timestamp is None else format_datetime(timestamp, zone, seconds=True)

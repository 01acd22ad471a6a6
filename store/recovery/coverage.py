"""Store whether the last backup and the journal together are enough to recover everything.

A format is a schema version, counted in migrations: change records apply only to a backup of the same format. Format 0
means that no changes are being captured.
"""

from dataclasses import dataclass
from datetime import datetime

from store.contract import Transaction, parse_optional_timestamp
from store.recovery import journal
from store.recovery.journal import JournalHead


@dataclass(frozen=True, slots=True)
class Checkpoint:
    """A checkpoint: an empty message in the journal, which later checks must find again."""

    message_id: str
    offset: int
    """A stream offset. The checkpoint and all later change records are at this offset or after it."""
    note_no: int
    """The change records up to this number precede the checkpoint."""


@dataclass(frozen=True, slots=True)
class Backup:
    """The last backup to which the current change records apply."""

    made_at: datetime
    offset: int | None
    """The stream offset from which a recovery of this backup must read, if known."""
    is_outgrown: bool
    """Whether the journal has reached its size limit and dropped the messages at that offset."""


@dataclass(frozen=True, slots=True)
class Coverage:
    """What the checks of the journal and the backups have left in the store."""

    head: JournalHead
    """The database's newest change record."""
    mark: Checkpoint | None
    """The checkpoint that the last check left in the journal, if any."""
    backup: Backup | None
    backup_note_no: int
    """The number of the newest change record that the last backup contains."""
    lost_note_no: int
    """The number of the newest change record that the journal has lost, or 0."""
    is_given_up: bool
    """Whether an operator has chosen to run without a journal."""
    backups_due_since: datetime | None
    """Since when `pmp backup` is expected, or None until a worker has run with the current format."""
    is_postgres: bool = False

    @property
    def has_journal(self) -> bool:
        """Return whether the site writes its changes to a journal."""
        return self.head.format > 0 and not self.is_given_up

    @property
    def has_gap(self) -> bool:
        """Return whether the journal has lost a change record that the last backup lacks."""
        return self.lost_note_no > self.backup_note_no


async def read(tx: Transaction) -> Coverage:
    """Return the current state."""
    head = await journal.head(tx)
    (row,) = await tx.rows("coverage.read")
    checkpoint = None
    if row["mark_id"]:
        checkpoint = Checkpoint(message_id=row["mark_id"], offset=row["mark_offset"], note_no=row["mark_note_no"])
    backup = None
    made_at = parse_optional_timestamp(row["backup_at"])
    if made_at and row["backup_format"] == head.format:
        backup = Backup(made_at, row["backup_offset"], bool(row["is_backup_outgrown"]))
    # ``watched_since`` is the time of the first check under the format ``watched_format``.
    is_current_format_checked = head.format == row["watched_format"]
    return Coverage(
        head=head,
        mark=checkpoint,
        backup=backup,
        backup_note_no=row["backup_note_no"],
        lost_note_no=row["lost_note_no"],
        is_given_up=bool(row["is_given_up"]),
        backups_due_since=parse_optional_timestamp(row["watched_since"]) if is_current_format_checked else None,
        is_postgres=bool(row["is_postgres"]),
    )


async def read_if_present(tx: Transaction) -> Coverage | None:
    """Return the current state, or None for the store of a release that kept none."""
    return await read(tx) if await tx.row("age.has_table", name="journal_coverage") else None


async def newest_confirmed(tx: Transaction) -> int:
    """Return the number of the newest change record that no process would publish again."""
    newest = (await journal.head(tx)).note_no
    # A record stays in the database until the journal has confirmed it.
    [(oldest_kept,)] = await tx.rows("coverage.oldest_kept_note")
    return newest if oldest_kept is None else min(newest, int(oldest_kept) - 1)


async def move_checkpoint(
    tx: Transaction, checked: Checkpoint | None, to: Checkpoint, *, format_: int, now: datetime
) -> None:
    """Replace the checkpoint that was checked, unless another process has done so."""
    await tx.run(
        "coverage.move_mark",
        checked_id=checked.message_id if checked else "",
        mark_id=to.message_id,
        mark_offset=to.offset,
        note_no=to.note_no,
        format=format_,
        now=now,
    )


async def watch_without_journal(tx: Transaction, now: datetime) -> None:
    """Expect backups from now on at a site without a journal, unless they are expected already."""
    await tx.run("coverage.watch_without_journal", now=now)


async def clear_checkpoint(tx: Transaction) -> None:
    """Let the next check begin at the end of the journal."""
    await tx.run("coverage.forget_mark")


async def record_loss(tx: Transaction, note_no: int) -> None:
    """Store that the journal has lost this change record, so only a backup that contains it can be recovered.

    This also clears the checkpoint.
    """
    await tx.run("coverage.record_loss", note_no=note_no)


async def record_backup(tx: Transaction, before: Coverage, made_at: datetime) -> None:
    """Store that a backup is complete. ``before`` is the state when it began."""
    await tx.run(
        "coverage.record_backup",
        made_at=made_at,
        note_no=before.head.note_no,
        format=before.head.format,
        mark_offset=before.mark.offset if before.mark else None,
    )


async def record_outgrown(tx: Transaction, backup_offset: int) -> None:
    """Store that the journal has dropped what followed the backup, unless there is a newer one."""
    await tx.run("coverage.record_outgrown", backup_offset=backup_offset)


async def give_up(tx: Transaction) -> None:
    """Store that the site wants no journal. This lasts until a process finds one."""
    await tx.run("coverage.give_up")

"""Explain why the last backup and the journal would not be enough to recover everything, or why a recovery is due."""

from datetime import datetime, timedelta, tzinfo
from typing import Final, NamedTuple

from handlers.program.dates import format_age
from messages.values.date_display import format_datetime
from store.recovery.comparison import LostCommit
from store.recovery.coverage import Coverage

_JOURNAL_RETENTION = timedelta(days=7)
_FIRST_BACKUP_GRACE = timedelta(days=2)
"""A nightly backup gets two chances after the first start, and after an upgrade."""
_FIRST_POSTGRES_BACKUP_GRACE = timedelta(days=7)
"""Another tool makes these backups, and often another team, which must first arrange to record them."""
_BACK_UP = "Create a new backup now."
_OLD_BACKUP_DETAIL = (
    f"Without a newer backup, a recovery would be incomplete. {_BACK_UP} If another tool makes the backups, run "
    "`pmp backup --taken` after each one. If your provider monitors them, set PMP_PROGRAMME__BACKUPS_MONITORED_ELSEWHERE=true."
)


class Risk(NamedTuple):
    """A risk to recovery: the name of its operator alert, what is wrong, and what to do about it."""

    name: str
    text: str
    detail: str


DELETED: Final = Risk(
    "journal_incomplete",
    "The journal was deleted, so changes made after a backup cannot be recovered",
    "Re-create the journal, restart all processes, and create a new backup. "
    "To run without a journal instead, run `pmp backup --give-up-journal`.",
)


def describe_lost_commits(first_lost: LostCommit, zone: tzinfo) -> Risk:
    """Return the alert for a database that lacks commits that the journal has."""
    since = format_datetime(first_lost.committed_at, zone, seconds=True)
    return Risk(
        "commits_lost",
        "The database has lost commits",
        f"The journal has changes that the database lacks, the first from {since}. Accepted messages may be missing, "
        "and revoked accounts may work again. Make sure that only one database server accepts writes, stop all "
        "processes, and run `pmp recover`.",
    )


def find_worst_risk(coverage: Coverage, now: datetime, *, watches_backups: bool = True) -> Risk | None:
    """Return the worst risk. One is enough, because each ends with a new backup."""
    if coverage.has_gap and not coverage.is_given_up:
        if not coverage.has_journal:
            return DELETED
        detail = f"RabbitMQ lost power, or the journal was deleted and re-created. {_BACK_UP}"
        return Risk("journal_incomplete", "The journal is missing change records from after the last backup", detail)
    text = _explain_old_backup(coverage, now) if watches_backups else None
    return Risk("backup_too_old", text, _OLD_BACKUP_DETAIL) if text else None


def _explain_old_backup(coverage: Coverage, now: datetime) -> str | None:
    since = coverage.backups_due_since
    backup = coverage.backup
    if since is None:  # No worker has run yet.
        return None
    # A time far in the future comes from a wrong clock, and must not silence the alert.
    if backup is None:
        grace = _FIRST_POSTGRES_BACKUP_GRACE if coverage.is_postgres else _FIRST_BACKUP_GRACE
        is_late = abs(now - since) > grace
        period = " since the journal was enabled or since the last upgrade" if coverage.has_journal else ""
        return f"No backup has been recorded{period}" if is_late else None
    if backup.is_outgrown:
        return "The journal has reached its size limit and dropped changes made after the last backup"
    if backup.made_at - now > _JOURNAL_RETENTION:
        return "The last backup is dated in the future, so its age is unknown"
    if now - backup.made_at > _JOURNAL_RETENTION:
        text = f"The last backup is {format_age(backup.made_at, now)} old"
        reach = f", but the journal keeps changes for only {_JOURNAL_RETENTION.days} days"
        return text + reach if coverage.has_journal else text
    return None

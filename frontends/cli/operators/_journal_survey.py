"""Read the journal with a progress bar, as both `pmp recover` and its dry run do first."""

from contextlib import suppress
from datetime import datetime
from typing import Final

from frontends.cli.app import require_broker_url
from frontends.cli.output import ProgressBar, progress_bar
from frontends.command_support.errors import WrongUse
from frontends.command_support.terminal import print_stderr
from messages.errors import BrokerAway
from store.contract import Store
from store.recovery import identity
from store.recovery.journal import RecoveryFinding
from workers.factory import now
from workers.recovery.journal import JournalSurvey
from workers.recovery.journal_checkpoints import NoJournal, open_checkpoints
from workers.settings import Settings

PROGRESS_STEPS: Final = 10_000
UNKNOWN_BRANCH: Final = (
    "--branch: No branch with this ID continues this database, so nothing was recovered. "
    "Check the ID, and restore the backup again if you have recovered or used it."
)
NO_JOURNAL: Final = RecoveryFinding(
    "no_journal", "There is no journal. Messages received after the backup are lost unless their senders resend them."
)


async def find_database_start(store: Store) -> datetime | None:
    """Return when this database took over the broker. Older messages in the journal belong to a previous database."""
    began_at = (await store.read(identity.get)).began_at
    return min(began_at, now()) if began_at else None


async def widen_to_database_start(store: Store, begins_at: datetime | None) -> datetime | None:
    """Return a time that skips none of this database's messages, for a recovery that ends the alert about their loss.

    No later time is known to be safe. A binding is missing before a check notices it, and the message of a lost commit may
    have waited in its queue for days.
    """
    database_start = await find_database_start(store)
    if begins_at is None or (database_start is not None and begins_at <= database_start):
        return begins_at
    print_stderr("warning: --since is ignored, because the missing messages may be older.")
    return database_start


async def survey_journal(
    settings: Settings, survey: JournalSurvey, begins_at: datetime | None, branch: str, *, quiet: bool
) -> bool:
    """Run the survey. Return False if there is no journal.

    ``begins_at`` is the time from which the journal is read. ``branch`` is empty unless the operator has chosen one of
    several databases that continued the backup.

    Raises:
        WrongUse: the journal does not have the requested branch.
    """
    url = require_broker_url(settings)
    end_offset = await _find_end_offset(url)
    with progress_bar("Reading the journal", PROGRESS_STEPS if end_offset else None, quiet=quiet) as bar:

        def show_progress(offsets_read: range) -> None:
            total = max(end_offset - offsets_read.start, len(offsets_read), 1)  # The journal may have grown meanwhile.
            show_share(bar, len(offsets_read) / total)

        has_journal = await survey.run(url, settings.machine, begins_at, show_progress)
    if branch and not survey.chain.has_record(branch):
        raise WrongUse(UNKNOWN_BRANCH)
    return has_journal


async def _find_end_offset(url: str) -> int:
    """Return where the journal ends, or 0 if that is unknown. Only the bar needs this, so the survey reports any errors."""
    end_offset = 0
    with suppress(NoJournal, BrokerAway):
        async with open_checkpoints(url) as checkpoints:
            await checkpoints.publish()  # Unlike reading, this tells a missing journal from an unavailable one.
            end_offset = await checkpoints.find_end()
    return end_offset


def show_share(bar: ProgressBar, share: float) -> None:
    """Move a bar of ``PROGRESS_STEPS`` steps to a share from 0 to 1."""
    bar.move_to(int(share * PROGRESS_STEPS))

"""Read the journal with a progress bar, as both `pmp recover` and its dry run do first."""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime
from typing import Final

from messages.errors import BrokerAway
from store.recovery.journal import RecoveryFinding
from workers.cli.app import require_broker_url
from workers.cli.output import ProgressBar, progress_bar
from workers.command_support.errors import WrongUse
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


async def survey_journal(
    settings: Settings, survey: JournalSurvey, begins_at: datetime | None, branch: str, *, quiet: bool
) -> bool:
    """Run the survey. Return False if there is no journal.

    Raises:
        WrongUse: the journal does not have the requested branch.
    """
    url = require_broker_url(settings)
    end_offset = 0
    # Only the bar needs the end. The survey tries more nodes, and reports errors.
    with suppress(NoJournal, BrokerAway):
        async with open_checkpoints(url) as checkpoints:
            await checkpoints.publish()
            end_offset = await checkpoints.find_end()

    def show_progress(offsets: range) -> None:
        show_share(bar, len(offsets) / max(end_offset - offsets.start, len(offsets), 1))

    with progress_bar("Reading the journal", PROGRESS_STEPS if end_offset else None, quiet=quiet) as bar:
        has_journal = await survey.run(url, settings.machine, begins_at, show_progress)
    if branch and not survey.chain.has_record(branch):
        raise WrongUse(UNKNOWN_BRANCH)
    return has_journal


def show_share(bar: ProgressBar, share: float) -> None:
    """Move a bar of ``PROGRESS_STEPS`` steps to a share from 0 to 1."""
    bar.move_to(int(share * PROGRESS_STEPS))

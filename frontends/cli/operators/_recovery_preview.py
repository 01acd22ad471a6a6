"""`pmp recover --dry-run`: show what a recovery would do.

Nothing here may write to the database, not even an audit entry, because the recovery would then report a changed backup.

If several databases have continued the same backup, the change records of each one form a branch of the journal.
"""

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from frontends.cli.app import require_broker_url
from frontends.cli.operators._journal_survey import NO_JOURNAL, UNKNOWN_BRANCH, survey_journal, widen_to_database_start
from frontends.cli.output import display_zone, print_json, print_line, print_wrapped
from frontends.command_support.errors import WrongUse
from handlers.program.dates import format_count
from messages.values.date_display import format_datetime
from store.contract import Store
from store.recovery import comparison, unrouted
from store.recovery.journal import RecoveryFinding
from workers.recovery.journal import JournalSurvey
from workers.recovery.journal_checkpoints import NoJournal, open_checkpoints
from workers.recovery.lost_commit_check import find_lost_record_from
from workers.recovery.recovery_chain import BranchSummary, RecoveryChain
from workers.settings import Settings
from workers.startup.process import build_processor


@dataclass(frozen=True, slots=True)
class _Preview:
    has_journal: bool
    journal_messages: int
    missing_messages: int
    has_continued: bool
    """Whether the database has lost commits and has been used since. No change records can then be applied to it."""
    branches: Sequence[BranchSummary] = ()
    findings: Sequence[RecoveryFinding] = ()


async def preview_recovery(
    settings: Settings, store: Store, begins_at: datetime | None, branch: str, *, json: bool
) -> None:
    """Print what `pmp recover` would do with these options."""
    preview = await _build_preview(settings, store, begins_at, branch, quiet=json)
    if json:
        print_json(_build_json(preview))
    else:
        _print_preview(preview)


async def _build_preview(
    settings: Settings, store: Store, begins_at: datetime | None, branch: str, *, quiet: bool
) -> _Preview:
    has_continued = await _has_continued_after_loss(settings, store)
    if has_continued and branch:  # No branch's change records fit such a database.
        raise WrongUse(UNKNOWN_BRANCH)
    if has_continued or await store.read(unrouted.is_recovery_due):
        begins_at = await widen_to_database_start(store, begins_at)
    with ThreadPoolExecutor(1) as threads, await RecoveryChain.after(store, settings.private_keys()) as chain:
        survey = JournalSurvey(build_processor(settings, store, threads), chain)
        has_journal = await survey_journal(settings, survey, begins_at, branch, quiet=quiet)
        preview = _Preview(
            has_journal=has_journal,
            journal_messages=survey.read,
            missing_messages=len(survey.new),
            has_continued=has_continued,
        )
        if not has_journal:
            return replace(preview, findings=[NO_JOURNAL])
        if has_continued:
            return preview
        branches, findings = await chain.preview(through=branch, zone=UTC if quiet else settings.programme.zone)
        return replace(preview, branches=branches, findings=findings)


async def _has_continued_after_loss(settings: Settings, store: Store) -> bool:
    """Compare the journal with the database as the recovery does, but without storing the result."""
    compared = await store.read(comparison.read_if_present)
    if compared is None or compared.next_offset is None:
        return False
    if compared.first_lost:
        return await store.read(comparison.has_continued)
    return await _has_continued_after_unrecorded_loss(settings, store, compared.next_offset)


async def _has_continued_after_unrecorded_loss(settings: Settings, store: Store, start_offset: int) -> bool:
    """Look for a lost commit that no worker has noticed, and return whether a later commit has taken its number."""
    lost = None
    with suppress(NoJournal):
        async with open_checkpoints(require_broker_url(settings)) as checkpoints:
            lost = await find_lost_record_from(store, checkpoints, settings.private_keys(), start_offset)
    return lost is not None and await store.read(lambda tx: comparison.has_used_number(tx, lost.no))


def _build_json(preview: _Preview) -> dict[str, object]:
    return {
        "dry_run": True,
        "journal": preview.has_journal,
        "read": preview.journal_messages,
        "new": preview.missing_messages,
        "has_continued": preview.has_continued,
        "branches": preview.branches,
        "findings": preview.findings,
    }


def _print_preview(preview: _Preview) -> None:
    if preview.has_journal:
        messages = format_count(preview.journal_messages, "message")
        print_line(f"{messages} in the journal. Missing from the database: {preview.missing_messages:,}.")
    if preview.has_continued:
        print_wrapped(
            "The database has been used since it lost commits, so the missing messages would be processed again. "
            "If a process was running while you restored a backup, restore it again, and repeat this command."
        )
    elif not preview.branches:
        print_line("There are no change records to restore.")
    for branch in preview.branches:
        _print_branch(branch)
    if preview.findings:
        print_line("The recovery would be INCOMPLETE:")
    for finding in preview.findings:
        print_wrapped(f"- {finding.text}")
    print_line("Nothing was changed. The recovery also checks the backup and the queues, and can find more.")
    if sum(not branch.is_idle for branch in preview.branches) > 1:
        print_wrapped("Run `pmp recover --branch ID` for the lost database. A forgotten worker's branch wrote last.")


def _print_branch(branch: BranchSummary) -> None:
    fate = "would be restored" if branch.is_chosen else "would not be restored"
    print_line(f"Branch {branch.id} {'is idle, and ' if branch.is_idle else ''}{fate}.")
    messages = format_count(branch.messages, "message")
    entries = format_count(branch.audit_entries, "audit entry", "audit entries")
    ended_at = format_datetime(branch.last_written_at, display_zone.get(), seconds=True)
    print_wrapped(
        f"It has {messages} and {entries} since the backup, and last wrote on {ended_at}.", indent="  ", rest="  "
    )

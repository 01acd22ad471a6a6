"""Find out what the database has lost, and recover it from the journal.

The journal has each message, and a change record with the rows that each commit wrote. A restored backup first gets the change
records. If that leaves a problem (a ``RecoveryFinding``), the remaining messages are processed again.
"""

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from enum import Enum, auto
from functools import partial

from frontends.cli.app import (
    require_broker_url,
)
from frontends.cli.operators._journal_survey import (
    NO_JOURNAL,
    PROGRESS_STEPS,
    UNKNOWN_BRANCH,
    show_share,
    survey_journal,
    widen_to_database_start,
)
from frontends.cli.operators._reprocessing import (
    AUDIT_REASON,
    find_interrupted_start,
    reprocess_messages,
    store_findings,
)
from frontends.cli.output import (
    progress_bar,
)
from frontends.command_support.errors import WrongUse
from handlers.operations.operator_alerts import PROCESS_GONE_AFTER
from messages.errors import Misconfigured
from store.accounts import sessions
from store.contract import Store, Transaction
from store.engines import age
from store.messaging import outbox
from store.operations import flow
from store.operations.audit import record_operator_action
from store.recovery import comparison, journal, unrouted
from store.recovery.comparison import Comparison
from store.recovery.journal import RecoveryFinding
from workers.broker.queue_depths import depths
from workers.consumer.processor import Processor
from workers.factory import build_operator, now, use_patient_secret
from workers.recovery.change_records import ChangeRecordWriter
from workers.recovery.journal import JournalSurvey
from workers.recovery.journal_checkpoints import NoJournal, open_checkpoints
from workers.recovery.journal_publisher import JournalPublisher
from workers.recovery.lost_commit_check import find_lost_commit
from workers.recovery.lost_commit_recovery import LostCommitRecovery, audit_lost_requests
from workers.recovery.recovery_chain import RecoveryChain
from workers.settings import Settings
from workers.startup.process import build_processor


class Cause(Enum):
    """Why the database lacked something that the journal has."""

    BACKUP = auto()
    """It is a restored backup, or has not been used since it lost commits. The change records still fit."""
    LOST_COMMITS = auto()
    """It has continued without some commits, as after a failover. Their messages must be processed again."""
    UNROUTED = auto()
    """It has lost nothing, but a queue or a binding was missing, so that only the journal got some messages."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RecoveryOptions:
    """What the operator has asked for."""

    begins_at: datetime | None
    """The time from which the journal is read. None reads all of it."""
    branch: str
    """The operator's choice, if several databases have continued the same backup. Otherwise it is empty."""
    quiet: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Recovery:
    """The result of a recovery."""

    cause: Cause
    has_journal: bool
    journal_messages: int
    """The number of messages that were read from the journal."""
    missing_messages: int
    """How many of them the backup lacked."""
    restored_records: int
    queued_messages: int
    """How many messages still wait in their queues, where the workers will find them."""
    held_emails: int
    findings: Sequence[RecoveryFinding]
    skipped_entries: int = 0
    """How many entries of the journal RabbitMQ could not deliver."""
    needs_second_run: bool = False
    """Whether messages that no queue got are still only in the journal."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _AppliedRecords:
    """The result of applying the change records to a backup."""

    has_journal: bool
    chain: RecoveryChain
    """The change records that come after the newest one in the backup."""
    survey: JournalSurvey
    """The journal's messages, and those that the backup lacked."""
    findings: Sequence[RecoveryFinding]


async def run_recovery(settings: Settings, store: Store, options: RecoveryOptions) -> Recovery:
    """Choose the procedure that fits the loss, and run it.

    Raises:
        Misconfigured: A process is running.
        WrongUse: The requested branch does not continue this database.
    """
    before = await store.read(comparison.read_if_present)
    if before is not None and before.next_offset is not None:  # Otherwise there is no comparison to continue.
        await _compare_with_journal(settings, store)
        compared = await store.read(comparison.read)
        has_continued = await store.read(comparison.has_continued)
        if has_continued or before.first_lost:  # Otherwise this is a backup, whose processes only appear to run.
            await _refuse_running_processes(store)
        if has_continued:
            return await _recover_lost_commits(settings, store, compared, options)
    if await store.read(unrouted.is_recovery_due):
        return await _recover_unrouted(settings, store, options)
    return await _restore_backup(settings, store, options)


async def _compare_with_journal(settings: Settings, store: Store) -> None:
    """Continue the workers' comparison to the end of the journal, and store the first lost commit."""
    with suppress(NoJournal):
        async with open_checkpoints(require_broker_url(settings)) as checkpoints:
            await checkpoints.publish()  # Unlike reading, this tells a missing journal from an unavailable one.
            await find_lost_commit(store, checkpoints, settings.private_keys())


async def _refuse_running_processes(store: Store) -> None:
    processes = await store.read(lambda tx: flow.list_processes(tx, since=now() - PROCESS_GONE_AFTER))
    if running := sorted(process.machine for process in processes if not process.is_stopped):
        raise Misconfigured(
            f"Stop all processes first, so that the recovery cannot undo their work. Still running: {', '.join(running)}. "
            f"A process that crashed counts as running for {PROCESS_GONE_AFTER.total_seconds():.0f} seconds."
        )


async def _recover_lost_commits(
    settings: Settings, store: Store, compared: Comparison, options: RecoveryOptions
) -> Recovery:
    """Process the messages of the lost commits again, and end the alert."""
    if options.branch:  # A branch consists of change records, which no longer fit this database.
        raise WrongUse(UNKNOWN_BRANCH)
    assert compared.first_lost is not None and compared.next_offset is not None
    url = require_broker_url(settings)
    keys = settings.private_keys()
    await store.read(age.refuse_older_store)
    await use_patient_secret(store)
    begins_at = await widen_to_database_start(store, options.begins_at)
    publisher = JournalPublisher(url)
    writer = ChangeRecordWriter(store, keys, clock=now, send=publisher.send)
    try:
        await writer.flush()  # The recovery must see all later work, also that of the operators' last commands.
        with ThreadPoolExecutor(1) as threads, progress_bar("Recovering the lost commits", quiet=options.quiet):
            processor = replace(build_processor(settings, store, threads), journal=writer)
            commits = LostCommitRecovery(processor, url, settings.machine, keys, start_offset=compared.next_offset)
            findings = await commits.run(compared.first_lost, begins_at)
        await store.write(lambda tx: _record_recovered_commits(tx, settings, findings))
        # A process refuses to start while the journal's newest change records are not those of its database.
        await writer.flush()
    finally:
        await publisher.close()
    await store.write(lambda tx: comparison.restart(tx, commits.end_offset))
    return Recovery(
        cause=Cause.LOST_COMMITS,
        has_journal=commits.end_offset is not None,
        journal_messages=commits.read_count,
        missing_messages=commits.missing_count,
        restored_records=0,
        queued_messages=0,
        # These include the emails of an interrupted run.
        held_emails=len(await store.read(lambda tx: outbox.list_numbers(tx, ["held"], channel="mail"))),
        findings=await store.read(journal.open_findings),
        needs_second_run=await store.read(unrouted.is_recovery_due),
    )


async def _record_recovered_commits(tx: Transaction, settings: Settings, findings: Sequence[RecoveryFinding]) -> None:
    await sessions.end_all(tx)  # The lost commits may have ended sessions.
    for finding in findings:
        await journal.add_finding(tx, finding, now())
    await record_operator_action(
        tx, "commits recovered", "recovery", operator=build_operator(settings), reason=AUDIT_REASON, now=now()
    )


async def _recover_unrouted(settings: Settings, store: Store, options: RecoveryOptions) -> Recovery:
    """Process the messages that only the journal got, and end their alert."""
    await _refuse_running_processes(store)
    begins_at = await widen_to_database_start(store, options.begins_at)
    recovery = await _restore_backup(settings, store, replace(options, begins_at=begins_at))
    await store.write(lambda tx: unrouted.record_recovery(tx, now()))
    is_backup = recovery.restored_records > 0  # The backup may have been made while the alert was active.
    return recovery if is_backup else replace(recovery, cause=Cause.UNROUTED)


async def _restore_backup(settings: Settings, store: Store, options: RecoveryOptions) -> Recovery:
    """Apply the change records, and process messages again if the records were not enough."""
    with ThreadPoolExecutor(1) as threads:
        processor = build_processor(settings, store, threads)
        applied = await _apply_change_records(settings, processor, options)  # Nothing may write before this.
        with progress_bar("Checking the messages", quiet=options.quiet):
            unfinished_count, findings = await _check_messages(settings, store, applied)
            await store.migrate()  # The backup may be older than the last upgrade.
            await store_findings(store, findings)
            await store.write(lambda tx: comparison.restart(tx, next_offset=None))
            must_reprocess = bool(findings or await find_interrupted_start(store))
            if must_reprocess:
                held_count = await reprocess_messages(settings, processor, options.begins_at)
                await audit_lost_requests(processor, applied.chain.other_work)
            else:
                held_count = await store.write(outbox.hold_mails)
    await store.write(sessions.end_all)  # The backup may have sign-in sessions that ended later.
    return Recovery(
        cause=Cause.BACKUP,
        has_journal=applied.has_journal,
        journal_messages=applied.survey.read,
        missing_messages=len(applied.survey.new),
        restored_records=applied.chain.restored,
        queued_messages=0 if must_reprocess else unfinished_count,
        held_emails=held_count,
        findings=await store.read(journal.open_findings),  # These include those of an interrupted run.
        skipped_entries=applied.survey.skipped,
    )


async def _apply_change_records(settings: Settings, processor: Processor, options: RecoveryOptions) -> _AppliedRecords:
    with await RecoveryChain.after(processor.store, settings.private_keys()) as chain:
        survey = JournalSurvey(processor, chain)
        has_journal = await survey_journal(settings, survey, options.begins_at, options.branch, quiet=options.quiet)
        with progress_bar("Restoring the changes", PROGRESS_STEPS, quiet=options.quiet) as bar:
            restore = partial(chain.restore, through=options.branch, zone=settings.programme.zone)
            findings = await restore(partial(show_share, bar)) if has_journal else [NO_JOURNAL]
    return _AppliedRecords(has_journal=has_journal, chain=chain, survey=survey, findings=findings)


async def _check_messages(
    settings: Settings, store: Store, applied: _AppliedRecords
) -> tuple[int, Sequence[RecoveryFinding]]:
    """Return how many messages still have no outcome, and the findings. Such a message is lost unless it is in a queue."""
    if applied.findings:  # All these messages will be processed again, so they need no check.
        return 0, applied.findings
    unfinished_count = await applied.survey.without_outcome()
    lost_count = await applied.survey.lost() if unfinished_count else 0
    if unfinished_count > lost_count and await store.read(unrouted.is_recovery_due):
        # A queue's length does not show which messages it has, and senders resend those that got no reply.
        text = f"Messages that were in the journal, but not in the database, and perhaps in no queue: {unfinished_count:,}."
        return unfinished_count, [RecoveryFinding("unnoted_messages", text)]
    if not lost_count:
        return unfinished_count, []
    if not applied.chain.restored and await _is_any_queue_read(settings):
        await _refuse_running_processes(store)  # A binding may have been missing too briefly for an alert.
    text = f"Messages that were in the journal, but not in the database or any queue: {lost_count:,}."
    return unfinished_count, [RecoveryFinding("unnoted_messages", text)]


async def _is_any_queue_read(settings: Settings) -> bool:
    return any(queue.consumers for queue in await depths(require_broker_url(settings), management=None))

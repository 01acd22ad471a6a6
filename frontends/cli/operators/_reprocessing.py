"""Process the journal's messages again, when its change records were not enough for a recovery.

The sending of emails is paused meanwhile. All unsent emails are then held for an operator, because they may have been sent
before the loss.
"""

from collections.abc import Sequence
from datetime import datetime
from typing import Final

from frontends.cli.app import (
    require_broker_url,
)
from store.contract import Store, Transaction
from store.messaging import outbox
from store.operations import paused, unprocessed
from store.recovery import journal
from store.recovery.journal import RecoveryFinding
from workers.backlog.sender_batches import SenderBatches
from workers.consumer.deferred import DeferredProcessor
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Quarantine
from workers.factory import build_operator, now, use_patient_secret
from workers.recovery.journal_replay import Replay
from workers.scheduler.scheduler import Scheduler
from workers.settings import Settings

AUDIT_REASON: Final = "pmp recover"
"""The reason that a recovery gives for its actions. It also tells the recovery's pause from an operator's."""


async def reprocess_messages(settings: Settings, processor: Processor, begins_at: datetime | None) -> int:
    """Process the backlog, the messages without a change record, and today's scheduled jobs. Hold and count all emails."""
    store = processor.store
    operator = build_operator(settings)
    await use_patient_secret(store)  # This loads the secret with which patient keys are hashed.
    earlier_pauses = await store.read(paused.pauses)
    interrupted_at = await find_interrupted_start(store)
    await store.write(lambda tx: paused.pause(tx, "mail", operator=operator, reason=AUDIT_REASON, now=now()))
    await _finish_backlog(processor)
    url = require_broker_url(settings)
    replay = Replay(processor, url, settings.machine, is_careful=bool(interrupted_at), resumes_from=interrupted_at)
    await replay.run(begins_at)
    deferred_processor = DeferredProcessor(processor, settings.lease_seconds)
    while await deferred_processor.run_once():  # The replayed messages may include what these were waiting for.
        pass
    await store_findings(store, await replay.findings())
    await _run_due_jobs(settings, processor)
    held_count = await store.write(outbox.hold_mails)
    was_paused_by_operator = any(pause.part == "mail" and pause.why != AUDIT_REASON for pause in earlier_pauses)
    if not was_paused_by_operator:
        await store.write(lambda tx: paused.resume(tx, "mail", operator=operator, reason=AUDIT_REASON, now=now()))
    return held_count


async def find_interrupted_start(store: Store) -> datetime | None:
    """Return when an earlier recovery paused the sending of emails, if it never resumed it."""
    pauses = await store.read(paused.pauses)
    return next((pause.since_at for pause in pauses if pause.part == "mail" and pause.why == AUDIT_REASON), None)


async def _finish_backlog(processor: Processor) -> None:
    """Process the submissions that were stored but not handled yet. They came before their senders' other messages."""
    for queue in sorted({sender.queue for sender in await processor.store.read(unprocessed.summarize_by_sender)}):
        # ``Quarantine`` runs each attempt, and keeps a message that times out from affecting the others.
        sender_batches = SenderBatches(Quarantine(processor), queue, messages_max=1)
        while await sender_batches.run_once():
            pass


async def _run_due_jobs(settings: Settings, processor: Processor) -> None:
    # The alert job would report the stopped processes, and its true emails would be held with the others. It can wait.
    scheduler = Scheduler(
        processor.store, processor.programme, clock=now, machine=settings.machine, paused=lambda: {"operators_on_call"}
    )
    # Jobs about missing submissions normally wait until the workers have read the queues, and no worker has since the
    # backup. A job that waited would run after the emails are held, and send its emails a second time.
    await scheduler.run_due(waits_for_reports=False)


async def store_findings(store: Store, findings: Sequence[RecoveryFinding]) -> None:
    """Store what could not be recovered, which raises an operator alert."""

    async def add_findings(tx: Transaction) -> None:
        for finding in findings:
            await journal.add_finding(tx, finding, now())

    await store.write(add_findings)

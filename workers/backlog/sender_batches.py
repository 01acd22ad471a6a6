"""Process the backlog of one queue: each sender's messages in order, and the senders round-robin.

A leased batch has one sender's oldest messages: either one large file, or as many messages as fit into
``BATCH_BYTES_MAX``.
"""

import asyncio
import threading
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, nullcontext, suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import partial
from typing import Final, cast

import structlog
from tenacity import RetryCallState, stop_when_event_set

from messages.errors import StoreAway
from store.contract import Transaction
from store.messaging import backlog
from store.messaging.backlog import BATCH_BYTES_MAX, Head, SenderBatch
from workers.consumer.attempt import Attempt
from workers.consumer.quarantine import Quarantine
from workers.consumer.stalls import Progress
from workers.infrastructure.lease_renewal import keep_lease
from workers.infrastructure.retry import retrying
from workers.infrastructure.service_loop import WakeSignal

log = structlog.get_logger("pmp.turns")

LEASE_SECONDS: Final = 20.0
"""The lease's duration. After a crash, the sender's backlog waits this long. A live worker renews the lease until it is done."""


@dataclass(slots=True)
class SenderBatches:
    """Leases and processes batches. A process holds one large file at a time, and other senders' small ones can overtake it."""

    quarantine: Quarantine
    """Processes the messages of a batch."""
    queue: str
    messages_max: int
    """The maximum number of messages in a batch."""
    lease_seconds: float = LEASE_SECONDS
    wake: Callable[[], None] = lambda: None
    """Called when a large batch begins."""
    halted: asyncio.Event = field(default_factory=asyncio.Event)
    """Set while the process stops, or an operator has paused the queue."""
    large_job: AbstractAsyncContextManager[None] = field(default_factory=nullcontext, kw_only=True)
    """Entered for a large batch, before its time limit begins."""
    due_signal: WakeSignal | None = field(default=None, kw_only=True)
    """Is sent while the backlog has messages. Without it, the backlog is polled every second."""
    progress: Progress = field(default_factory=Progress, init=False)
    _may_be_overtaken: bool = field(default=False, init=False)
    """Whether a large batch is running, beside which small ones may run."""
    _was_busy: bool = field(default=False, init=False)
    """Whether the last call processed a batch. If so, the next call tries to lease one without checking first."""

    def attach(self, has_work: WakeSignal, *, halted: asyncio.Event) -> Progress:
        """Connect to the consumer that runs the batches. Return the progress, which the check for stalled queues reads."""
        self.wake = has_work.send
        self.halted = halted
        return self.progress

    async def run_once(self) -> int:
        """Process the batch of the sender who was served longest ago. Return the number of its messages.

        Raises:
            StoreAway: no batch could be leased, or the queue was halted during an outage.
        """
        was_busy = self._was_busy
        self._was_busy = False
        if self.halted.is_set():
            return 0
        if not was_busy and not await self._has_batch():
            return 0
        batch = await self._lease()
        if batch is None:
            return 0
        # Nothing runs beside a message that may have crashed the previous process.
        self._may_be_overtaken = _is_large(batch) and batch.attempts == 1
        if self._may_be_overtaken:
            # The other loop can now process small batches with ``run_small_batch``.
            self.wake()
        try:
            await self._hold_and_process(batch)
        finally:
            self._may_be_overtaken = False
        self._was_busy = True
        return len(batch.messages)

    async def run_small_batch(self) -> int:
        """Process a small batch while ``run_once`` works on a large one. Return the number of its messages."""
        if not self._may_be_overtaken or not await self._has_batch(only_small=True):
            return 0
        if (batch := await self._lease(only_small=True)) is None:
            return 0
        await self._hold_and_process(batch)
        return len(batch.messages)

    async def _has_batch(self, *, only_small: bool = False) -> bool:
        """Check for work without taking the write lock, because the backlog is usually empty."""
        return bool(
            await self.quarantine.processor.store.read(partial(self._list_unleased_senders, only_small=only_small))
        )

    async def _list_unleased_senders(self, tx: Transaction, *, only_small: bool) -> list[str]:
        """Return the senders that no process is working on. The one who was served longest ago comes first."""
        now = self.quarantine.processor.clock()
        heads = await backlog.list_heads(tx, self.queue)  # A head is a sender's oldest message.
        if only_small:
            heads = [head for head in heads if _is_small(head)]
        return [head.sender for head in heads if head.is_free(now)]

    async def _lease(self, *, only_small: bool = False) -> SenderBatch | None:
        processor = self.quarantine.processor

        async def lease_first_available(tx: Transaction) -> SenderBatch | None:
            for sender in await self._list_unleased_senders(tx, only_small=only_small):
                batch = await backlog.lease(
                    tx,
                    self.queue,
                    sender,
                    now=processor.clock(),
                    leased_until=self._lease_ends_at(),
                    limit=self.messages_max,
                    to_local_date=processor.programme.policy.local_date,
                )
                if batch is not None:
                    return batch
            return None

        return None if self.halted.is_set() else await processor.store.write(lease_first_available)

    def _lease_ends_at(self) -> datetime:
        return self.quarantine.processor.clock() + timedelta(seconds=self.lease_seconds)

    async def _hold_and_process(self, batch: SenderBatch) -> None:
        """Process a batch while renewing its lease. A shutdown gives it back, so neither that nor an outage costs an attempt."""
        store = self.quarantine.processor.store
        try:
            async with (
                keep_lease(store, self.lease_seconds, lambda tx: backlog.renew(tx, batch, self._lease_ends_at())),
                self.large_job if _is_large(batch) else nullcontext(),
            ):
                await self._process_with_retries(batch)
        except StoreAway, asyncio.CancelledError:
            with suppress(StoreAway):
                await store.write(lambda tx: backlog.release(tx, batch))
            raise
        finally:
            self.progress.advance()  # This tells the check for stalled queues that the backlog is moving.

    async def _process_with_retries(self, batch: SenderBatch) -> None:
        """Retry with backoff until the database is available or the queue is halted."""
        with suppress(StoreAway):  # Setting up the retries takes time, and keeps the bodies in memory for longer.
            await self._process(batch)
            return
        stop = stop_when_event_set(cast("threading.Event", self.halted))
        await retrying(StoreAway, stop=stop, on_failure=self._log_outage)(self._process, batch)

    async def _process(self, batch: SenderBatch) -> None:
        messages = list(batch.messages.values())
        envelopes = [message.envelope for message in messages]
        await self.quarantine.run(
            Attempt(envelopes, received_at=messages[0].received_at, number=batch.attempts, turn=batch)
        )

    def _log_outage(self, state: RetryCallState) -> None:
        if state.outcome is not None and (error := state.outcome.exception()) is not None:
            self.progress.fail(error)
            log.warning("store_away", queue=self.queue, reason=str(error))


def _is_large(batch: SenderBatch) -> bool:
    return batch.unpacked_bytes > BATCH_BYTES_MAX


def _is_small(head: Head) -> bool:
    """Return whether the message is small and has never been tried, so that it may run beside a large one."""
    return head.unpacked_bytes <= BATCH_BYTES_MAX and not head.attempts

"""Process the backlog of one queue: each sender's messages in their order, and the senders in turns."""

from __future__ import annotations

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
from store.messaging.backlog import TURN_BYTES, Head, Turn
from workers.consumer.attempt import Attempt
from workers.consumer.quarantine import Quarantine
from workers.consumer.stalls import Progress
from workers.infrastructure.retry import retrying

log = structlog.get_logger("pmp.turns")

LEASE_SECONDS: Final = 20.0
"""So long a sender waits after its worker has died. A live worker renews the lease, however long the file takes."""
_RENEWALS_A_LEASE = 4


@dataclass(slots=True)
class Turns:
    """Leases and processes turns. A process holds one large file at a time, and small turns of other senders pass it."""

    quarantine: Quarantine
    queue: str
    messages_max: int
    lease_seconds: float = LEASE_SECONDS
    wake: Callable[[], None] = lambda: None
    """Called when a large turn begins."""
    halted: asyncio.Event = field(default_factory=asyncio.Event)
    """Set while the process stops, or an operator has paused the queue."""
    large_job: AbstractAsyncContextManager[None] = field(default_factory=nullcontext, kw_only=True)
    """Entered for a large turn, before its time limit begins."""
    progress: Progress = field(default_factory=Progress, init=False)
    _may_be_passed: bool = field(default=False, init=False)
    _was_busy: bool = field(default=False, init=False)

    async def run_once(self) -> int:
        """Process the turn of the sender who was served longest ago. Return the number of its messages.

        Raises:
            StoreAway: no turn could be leased, or the queue was halted during an outage.
        """
        was_busy, self._was_busy = self._was_busy, False
        if self.halted.is_set() or not (was_busy or await self._has_turn()):
            return 0
        if (turn := await self._lease()) is None:
            return 0
        # Nothing runs beside a message that may have ended the last process.
        self._may_be_passed = turn.unpacked_bytes > TURN_BYTES and turn.attempts == 1
        if self._may_be_passed:
            self.wake()
        try:
            await self._hold_and_process(turn)
        finally:
            self._may_be_passed = False
        self._was_busy = True
        return len(turn.messages)

    async def pass_once(self) -> int:
        """Process a small turn while ``run_once`` works on a large one. Return the number of its messages."""
        if not self._may_be_passed or not await self._has_turn(only_small=True):
            return 0
        if (turn := await self._lease(only_small=True)) is None:
            return 0
        await self._hold_and_process(turn)
        return len(turn.messages)

    async def _has_turn(self, *, only_small: bool = False) -> bool:
        """Look without the write lock, because mostly nothing waits."""
        return bool(await self.quarantine.processor.store.read(partial(self._free_senders, only_small=only_small)))

    async def _free_senders(self, tx: Transaction, *, only_small: bool) -> list[str]:
        now, heads = self.quarantine.processor.clock(), await backlog.heads(tx, self.queue)
        return [one.sender for one in heads if one.is_free(now) and (not only_small or _is_small(one))]

    async def _lease(self, *, only_small: bool = False) -> Turn | None:
        processor = self.quarantine.processor

        async def unit(tx: Transaction) -> Turn | None:
            for sender in await self._free_senders(tx, only_small=only_small):
                turn = await backlog.lease(
                    tx,
                    self.queue,
                    sender,
                    now=processor.clock(),
                    leased_until=self._lease_ends_at(),
                    most=self.messages_max,
                    day_of=processor.programme.policy.local_date,
                )
                if turn is not None:
                    return turn
            return None

        return None if self.halted.is_set() else await processor.store.write(unit)

    def _lease_ends_at(self) -> datetime:
        return self.quarantine.processor.clock() + timedelta(seconds=self.lease_seconds)

    async def _hold_and_process(self, turn: Turn) -> None:
        """Keep the lease until the turn is done, and give it back at a stop. So neither that nor an outage costs an attempt."""
        stop = stop_when_event_set(cast("threading.Event", self.halted))
        renewing = asyncio.create_task(self._renew(turn))
        try:
            async with self.large_job if turn.unpacked_bytes > TURN_BYTES else nullcontext():
                # Setting up the retries takes time, and keeps the bodies in memory for longer.
                with suppress(StoreAway):
                    await self._process(turn)
                    return
                await retrying(StoreAway, stop=stop, on_failure=self._log_outage)(self._process, turn)
        except (StoreAway, asyncio.CancelledError):
            with suppress(StoreAway):
                await self.quarantine.processor.store.write(lambda tx: backlog.give_back(tx, turn))
            raise
        finally:
            self.progress.advance()
            renewing.cancel()
            await asyncio.wait([renewing])

    async def _renew(self, turn: Turn) -> None:
        while True:
            await asyncio.sleep(self.lease_seconds / _RENEWALS_A_LEASE)
            with suppress(StoreAway):
                await self.quarantine.processor.store.write(lambda tx: backlog.renew(tx, turn, self._lease_ends_at()))

    async def _process(self, turn: Turn) -> None:
        messages = list(turn.messages.values())
        envelopes = [one.envelope for one in messages]
        await self.quarantine.run(Attempt(envelopes, messages[0].received_at, turn.attempts, turn=turn))

    def _log_outage(self, state: RetryCallState) -> None:
        if state.outcome is not None and (error := state.outcome.exception()) is not None:
            self.progress.fail(error)
            log.warning("store_away", queue=self.queue, reason=str(error))


def _is_small(head: Head) -> bool:
    return head.unpacked_bytes <= TURN_BYTES and not head.attempts

"""Process the backlog of one queue until the process stops."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial

from workers.backlog.sender_batches import SenderBatches
from workers.consumer.queue_consumer import Consumer
from workers.infrastructure.service_loop import FailureTracker, WakeSignal, run_together, run_until_stopped


class BacklogWorker(Consumer):
    """Processes the backlog of a queue that another process consumes. A pause or stop waits for the current batches."""

    def __init__(self, turns: SenderBatches, failures: FailureTracker) -> None:
        super().__init__(turns.queue)
        self._turns = turns
        self._failures = failures
        self.has_work = WakeSignal()
        turns.wake = self.has_work.send
        turns.halted = self._halted
        self.turns = turns.progress
        self.consuming.set()

    async def run(self) -> None:
        """Process the backlog until stopped."""
        await process_backlog(self._turns, self._turns.run_once, self.has_work, self._stopping, self._failures)


async def process_backlog(
    turns: SenderBatches,
    next_turn: Callable[[], Awaitable[int]],
    has_work: WakeSignal,
    stopping: asyncio.Event,
    failures: FailureTracker,
) -> None:
    """Run two loops until the process stops. One processes batches, and the other lets small batches overtake a large one.

    Raises:
        StoreUnusable: the database is damaged.
    """
    serve = partial(run_until_stopped, stopping=stopping, failures=failures, wake_signal=has_work)
    await run_together(
        serve(f"backlog of {turns.queue}", next_turn), serve(f"small turns of {turns.queue}", turns.run_small_batch)
    )

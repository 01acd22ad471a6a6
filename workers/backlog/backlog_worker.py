"""Process the backlog of one queue until the process stops."""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from typing import override

from workers.backlog.sender_batches import SenderBatches
from workers.consumer.queue_consumer import Consumer
from workers.infrastructure.service_loop import FailureTracker, WakeSignal, run_together, run_until_stopped


class BacklogWorker(Consumer):
    """Processes the backlog of a queue that another process consumes. A pause or stop waits for the current batches."""

    def __init__(self, turns: SenderBatches, failures: FailureTracker) -> None:
        self._batches = turns
        super().__init__(self._batches.queue)
        self._failures = failures
        self.has_work = WakeSignal()
        """Send this when messages have entered the backlog."""
        self.turns = self._batches.attach(self.has_work, halted=self._halted)
        self.consuming.set()  # There is no subscription to wait for.

    @override
    async def run(self) -> None:
        """Process the backlog until stopped."""
        await process_backlog(self._batches, self._batches.run_once, self.has_work, self._stopping, self._failures)


async def process_backlog(
    batches: SenderBatches,
    run_batch: Callable[[], Awaitable[int]],
    has_work: WakeSignal,
    stopping: asyncio.Event,
    failures: FailureTracker,
) -> None:
    """Run two loops until the process stops. One processes batches, and the other lets small batches overtake a large one.

    The first loop calls ``run_batch``. That is ``batches.run_once``, or a wrapper that lets more urgent work go first.

    Raises:
        StoreUnusable: the database is damaged.
    """
    serve = partial(
        run_until_stopped, stopping=stopping, failures=failures, wake_signal=has_work, due_signal=batches.due_signal
    )
    main_loop = serve(f"backlog of {batches.queue}", run_batch)
    overtaking_loop = serve(f"small turns of {batches.queue}", batches.run_small_batch)
    await run_together(main_loop, overtaking_loop)

"""The work that nobody waits for: a worker's files, imports and backlog, and a scheduler's sweeps and projection."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from typing import TypeVar

from store.contract import Store, Transaction
from store.engines.long_reads import long_reads
from workers.backlog.backlog_worker import BacklogWorker
from workers.consumer.queue_consumer import Consumer, until_consuming
from workers.infrastructure.clock_check import ClockCheck
from workers.scheduler.nightly_integrity_check import NightlyProof
from workers.scheduler.projection import TreatmentsProjection
from workers.scheduler.scheduler import Scheduler
from workers.startup.consumers import BULK_QUEUES, RECORDS, Consumers
from workers.startup.process import THREADS, Process

_T = TypeVar("_T")


class BulkWork:
    """The bulk work of some roles, in this process. ``BulkProcess`` runs it in another one.

    Large files, imports and the steps of the projection run one at a time. Side by side they would only share the interpreter,
    and hold the database's locks for longer.
    """

    def __init__(self, process: Process, roles: Collection[str]) -> None:
        self._process, self._roles, self._large_job = process, roles, asyncio.Lock()
        self.consumers: Sequence[Consumer] = ()
        self.wake_backlog: Callable[[], None] = lambda: None
        """Tells that lists of records have entered the backlog."""
        if "worker" in roles:
            threads = process.stack.enter_context(ThreadPoolExecutor(THREADS, thread_name_prefix="prepare-bulk"))
            processor = replace(process.processor, threads=threads)
            build = Consumers(process.settings, processor, process.watchdog, self._large_job, process.failures.machine)
            lists = BacklogWorker(build.turns(RECORDS), process.failures)
            self.consumers, self.wake_backlog = [*build.bulk(), lists], lists.has_work.send

    def start(self) -> None:
        """Start the scheduler's services. ``Process.begin`` starts the consumers."""
        if "scheduler" not in self._roles:
            return
        process = self._process
        machine = process.failures.machine
        store, programme, clock = process.processor.store, process.processor.programme, process.processor.clock
        scheduler = Scheduler(store, programme, clock, machine, process.processor.wake, lambda: process.pauses.parts)
        scheduler.is_clock_wrong = ClockCheck(process.failures).is_wrong
        projection = TreatmentsProjection(_LockedStore(store, self._large_job), programme, clock, machine)
        proof = NightlyProof(store, programme.policy, clock, machine, process.stopping)
        with long_reads():
            process.start(scheduler.run(process.stopping))
            process.serve("treatments", projection.run_once, on_new_work=True)
            process.serve("proof", proof.run_once, poll_seconds=60.0)

    async def until_ready(self) -> None:
        """Return when the queues are consumed."""
        await until_consuming(self.consumers)

    def consuming(self) -> Mapping[str, bool]:
        """Tell for each bulk queue whether RabbitMQ delivers from it."""
        return {each.queue: each.consuming.is_set() for each in self.consumers if each.queue in BULK_QUEUES}


@dataclass(frozen=True, slots=True)
class _LockedStore:
    """A store whose every transaction holds a lock."""

    store: Store
    lock: asyncio.Lock

    async def write(self, unit: Callable[[Transaction], Awaitable[_T]]) -> _T:
        async with self.lock:
            return await self.store.write(unit)

    async def read(self, unit: Callable[[Transaction], Awaitable[_T]]) -> _T:
        async with self.lock:
            return await self.store.read(unit)

    async def migrate(self) -> Sequence[str]:
        return await self.store.migrate()

    async def close(self) -> None:
        await self.store.close()

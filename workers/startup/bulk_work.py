"""Assemble the bulk work: background work for which no user is waiting.

For the worker role, that is pharmacies' files, imports, their retries and replays, and the backlog of single dispensation
messages that were set aside in the database. For the scheduler role, it is the scheduled jobs, the nightly integrity check, and
the treatments projection, which derives patients' treatments and clinical alerts from the dispensation records.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace

from store.contract import Store, Transaction
from store.engines.long_reads import long_reads
from workers.backlog.backlog_worker import BacklogWorker
from workers.consumer.deferred import DeferredProcessor, select_bulk_kinds
from workers.consumer.queue_consumer import Consumer, until_consuming
from workers.infrastructure.clock_check import ClockCheck
from workers.projection.projection import TreatmentsProjection
from workers.scheduler.nightly_integrity_check import NightlyIntegrityCheck
from workers.startup.consumers import BULK_QUEUES, RECORDS_QUEUE, ConsumerBuilder
from workers.startup.process import THREADS, Process


class BulkWork:
    """The bulk work of some roles, in this process. ``BulkProcess`` runs it in another one.

    Large files, imports and the steps of the projection run one at a time. Side by side they would only share the interpreter,
    and hold the database's locks for longer.
    """

    def __init__(self, process: Process, roles: Collection[str]) -> None:
        self._process = process
        self._roles = roles
        self._large_job_lock = asyncio.Lock()
        self.consumers: Sequence[Consumer] = ()
        self.wake_backlog: Callable[[], None] = lambda: None
        """Call this when dispensation messages have entered the backlog."""
        self._retries: DeferredProcessor | None = None
        """Only a worker has consumers and retries."""
        if "worker" in roles:
            self._build_consumers()

    def _build_consumers(self) -> None:
        process = self._process
        threads = process.stack.enter_context(ThreadPoolExecutor(THREADS, thread_name_prefix="prepare-bulk"))
        builder = ConsumerBuilder(
            process.settings,
            replace(process.processor, threads=threads),
            process.watchdog,
            large_job=self._large_job_lock,
            machine=process.failures.machine,
            backlog_signal=process.due_work.signals["backlog"],
        )
        backlog_worker = BacklogWorker(builder.turns(RECORDS_QUEUE), process.failures)
        self.consumers = [*builder.bulk(), backlog_worker]
        self.wake_backlog = backlog_worker.has_work.send
        self._retries = DeferredProcessor(
            builder.processor,
            process.settings.lease_seconds,
            process.watchdog.limit,
            kinds=select_bulk_kinds(is_wanted=True),
            large_job=self._large_job_lock,
            messages_max=1,  # A shutdown or a pause takes effect after each file.
        )

    def start(self) -> None:
        """Start the retries and the scheduler's services. ``Process.begin`` starts the consumers."""
        process = self._process
        if self._retries is not None:
            retry_files = process.pauses.unless_paused("waiting", self._retries.run_once)
            process.serve("waiting_files", retry_files, when_due="deferred")
        if "scheduler" in self._roles:
            self._start_scheduler_services()

    def _start_scheduler_services(self) -> None:
        process = self._process
        machine = process.failures.machine
        store = process.processor.store
        programme = process.processor.programme
        clock = process.processor.clock
        clock_check = ClockCheck(process.failures)
        is_clock_wrong = clock_check.is_wrong
        scheduler = replace(
            process.build_scheduler(), is_clock_wrong=is_clock_wrong, alert_clock=clock_check.read_earlier_clock
        )
        projection = TreatmentsProjection(_LockedStore(store, self._large_job_lock), programme, clock, machine)
        integrity_check = NightlyIntegrityCheck(
            store, programme.policy, clock, machine, process.stopping, is_clock_wrong=is_clock_wrong
        )
        process.start(scheduler.run(process.stopping))
        with long_reads():  # The tasks that start in this block count as long readers.
            process.serve("treatments", projection.run_once, on_new_work=True, when_due="projection")
            process.serve("proof", integrity_check.run_once, poll_seconds=60.0)

    async def until_ready(self) -> None:
        """Return when the queues are consumed."""
        await until_consuming(self.consumers)

    def consuming(self) -> Mapping[str, bool]:
        """Return for each bulk queue whether RabbitMQ delivers from it."""
        bulk_consumers = [consumer for consumer in self.consumers if consumer.queue in BULK_QUEUES]
        return {consumer.queue: consumer.consuming.is_set() for consumer in bulk_consumers}


@dataclass(frozen=True, slots=True)
class _LockedStore:
    """A store whose every transaction holds a lock."""

    store: Store
    lock: asyncio.Lock

    async def write[T](self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        async with self.lock:
            return await self.store.write(unit)

    async def read[T](self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        async with self.lock:
            return await self.store.read(unit)

    async def migrate(self) -> Sequence[str]:
        return await self.store.migrate()

    async def close(self) -> None:
        await self.store.close()

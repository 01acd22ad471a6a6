"""Open what all parts of a process share, and run its tasks until it stops."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, aclosing, asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial

import structlog

from handlers.registry import handlers
from handlers.sweeps import sweeps
from messages.codec import Limits
from messages.errors import Transient
from store.contract import Store
from store.operations import audit
from workers.broker.intake import CHECK_SECONDS
from workers.consumer.pauses import LOOK_SECONDS, Pauses
from workers.consumer.processor import Processor
from workers.consumer.queue_consumer import Consumer
from workers.consumer.stalls import StallCheck
from workers.factory import management_of, now, open_store, programme_of, use_patient_secret
from workers.infrastructure.process import Watchdog, migrated
from workers.infrastructure.service_loop import Failures, WakeSignal, run_until_stopped
from workers.infrastructure.signals import stop_signals
from workers.recovery.change_records import NoteWriter
from workers.recovery.journal_publisher import JournalNotes
from workers.recovery.ownership import Ownership
from workers.relay.private_replies import PrivateAnswers
from workers.settings import Settings

log = structlog.get_logger("pmp")

THREADS = 2
"""For preparing messages. Hashing a password needs much memory, and so does parsing a file."""


@dataclass(slots=True)
class Process:
    """The shared state of a process, and the consumers and services that it runs. Create it with ``open_process``."""

    settings: Settings
    processor: Processor
    notes: NoteWriter
    watchdog: Watchdog
    failures: Failures
    pauses: Pauses
    new_work: WakeSignal
    stopping: asyncio.Event
    stack: AsyncExitStack
    consumers: list[Consumer] = field(default_factory=list)
    _tasks: list[asyncio.Task[None]] = field(default_factory=list)

    def start(self, work: Coroutine[None, None, None]) -> None:
        """Run work that ends when the process stops. If it ends earlier, the process stops."""
        self._tasks.append(asyncio.create_task(work))

    def start_until_exit(self, work: Coroutine[None, None, None]) -> asyncio.Task[None]:
        """Run work that no stop waits for. It is cancelled after all other tasks. If it fails, the process stops."""

        def stop_if_failed(task: asyncio.Task[None]) -> None:
            if not task.cancelled() and task.exception() is not None:
                self._tasks.append(task)
                self.stopping.set()

        task = asyncio.create_task(work)
        task.add_done_callback(stop_if_failed)
        self.stack.push_async_callback(asyncio.wait, [task])
        self.stack.callback(task.cancel)
        return task

    def serve(
        self, name: str, run_once: Callable[[], Awaitable[int]], *, on_new_work: bool = False, poll_seconds: float = 1.0
    ) -> None:
        """Start a service loop (``run_until_stopped``)."""
        loop = partial(run_until_stopped, stopping=self.stopping, failures=self.failures, poll_seconds=poll_seconds)
        self.start(loop(name, run_once, wake_signal=self.new_work if on_new_work else None))

    async def begin(self, consumers: Iterable[Consumer]) -> None:
        """Start the consumers, unless they are paused, and the services of every process."""
        self.pauses.consumers = self.consumers = list(consumers)
        with suppress(Transient):  # then the first commit asks again
            await self.notes.flush()
        await self.pauses.run_once()
        for consumer in self.consumers:
            self.start(consumer.run())
        self.serve("pauses", self.pauses.run_once, poll_seconds=LOOK_SECONDS)
        if self.consumers:
            stalls = StallCheck(self.consumers, self.failures, management=management_of(self.settings))
            self.serve("stalls", stalls.run_once, poll_seconds=CHECK_SECONDS)
        if self.notes.is_on is not False:
            self.serve("journal", self.notes.run_once)

    async def until_done(self, drain_seconds: float) -> None:
        """Wait until the process must stop. Then let the tasks finish within the deadline. A task that fails stops all."""
        stop = asyncio.create_task(self.stopping.wait())
        try:
            await asyncio.wait([stop, *self._tasks], return_when=asyncio.FIRST_COMPLETED)
            self.stopping.set()
            for consumer in self.consumers:
                consumer.stop()
            _, late = await asyncio.wait(self._tasks, timeout=drain_seconds)
            for task in late:
                log.warning("drain_deadline_passed")
                task.cancel()
            for result in await asyncio.gather(*self._tasks, return_exceptions=True):
                if isinstance(result, BaseException) and not isinstance(result, asyncio.CancelledError):
                    raise result
        finally:
            stop.cancel()


@asynccontextmanager
async def open_process(settings: Settings, *, machine: str | None = None) -> AsyncIterator[Process]:
    """Open the store, the journal and the threads. SIGTERM and SIGINT set ``stopping``.

    ``machine`` is the name under which failures are stored, if it is not this process's own.

    Raises:
        Misconfigured: a kind has no handler, the store cannot be used, or the virtual host is another store's.
        BrokerAway: the store is new, and the broker cannot tell whether it may be.
    """
    handlers(), sweeps()
    settings.programme.holidays.get(now().date())  # computes the table of the year now, not in a transaction
    opening, prepare = partial(open_store, settings), partial(_prepare, settings)
    async with AsyncExitStack() as stack:
        store = await stack.enter_async_context(migrated(opening, settings.store_patience_seconds, prepare))
        threads = stack.enter_context(ThreadPoolExecutor(THREADS, thread_name_prefix="prepare"))
        answers = PrivateAnswers(settings.amqp_url.get_secret_value(), legacy=settings.legacy_publishers)
        stack.push_async_callback(answers.close)
        notes, new_work = await stack.enter_async_context(_note_writer(settings, store)), WakeSignal()
        processor = processor_of(settings, store, threads)
        yield Process(
            settings=settings,
            processor=replace(processor, wake=new_work.send, send_privately=answers.send, notes=notes),
            notes=notes,
            watchdog=stack.enter_context(Watchdog(settings.handler_seconds)),
            failures=Failures(store, now, machine or settings.machine),
            pauses=Pauses(store, ()),
            new_work=new_work,
            stopping=stack.enter_context(stop_signals(asyncio.Event())),
            stack=stack,
        )


def processor_of(settings: Settings, store: Store, threads: ThreadPoolExecutor) -> Processor:
    """Return the processor of messages."""
    return Processor(
        store=store,
        programme=programme_of(settings),
        clock=now,
        threads=threads,
        limits=Limits(json_bytes_max=settings.json_bytes_max, file_bytes_max=settings.file_bytes_max),
    )


async def _prepare(settings: Settings, store: Store) -> None:
    if url := settings.amqp_url.get_secret_value():
        async with aclosing(Ownership(store, url)) as ownership:
            await ownership.claim_at_start()
    await _load_secrets(settings, store)


async def _load_secrets(settings: Settings, store: Store) -> None:
    await use_patient_secret(store)
    keys = settings.keys_of_audit()
    if keys.first_id:
        await store.write(lambda tx: audit.begin_key(tx, now=now(), keys=keys))


@asynccontextmanager
async def _note_writer(settings: Settings, store: Store) -> AsyncIterator[NoteWriter]:
    url = settings.amqp_url.get_secret_value()
    journal = JournalNotes(url)
    try:
        writer = NoteWriter(store, settings.private_keys(), now, journal.send, is_on=None if url else False)
        yield writer
        with suppress(Transient):  # the next process publishes it
            if writer.is_on:
                await writer.run_once()
    finally:
        await journal.close()

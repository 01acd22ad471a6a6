"""Run the roles of a process: worker, relay, scheduler and web."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Collection, Coroutine, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import replace
from functools import partial
from typing import Literal

import structlog

from handlers.links import with_links_opened
from handlers.registry import handlers
from handlers.sweeps import sweeps
from messages.codec import Limits
from messages.errors import Misconfigured, Transient
from messages.message import families
from notifier.render import Renderer
from store.background import foreground
from store.contract import Store
from store.messaging.dead_letters import Reason
from store.messaging.recipients import RecipientRules
from store.operations import audit
from store.precedence import bulk_work
from workers.broker.connection import kind_of, refuse_wrong_login, to_envelope
from workers.broker.delivery_buffer import Delivered
from workers.broker.doctor import Examination, examine, refuse_to_start
from workers.broker.intake import CHECK_SECONDS, IntakeCheck
from workers.broker.journal_notes import JournalNotes
from workers.broker.topology import DEAD, FILES, LOGINS, UNROUTED, plan, queues_of
from workers.consuming.attempt import Attempt, Dead
from workers.consuming.deferred import DeferredProcessor
from workers.consuming.journal import refuse_unrecovered_backup
from workers.consuming.notes import NotedStore, NoteWriter
from workers.consuming.pauses import LOOK_SECONDS, Pauses
from workers.consuming.preparing_threads import PreparingThreads
from workers.consuming.processor import Processor
from workers.consuming.quarantine import Delivery, Quarantine, deliveries_of
from workers.consuming.queue_consumer import ConsumerSettings, Handle, QueueConsumer
from workers.consuming.reception import Reception
from workers.consuming.report_consumer import ReportConsumer
from workers.consuming.turns import LEASE_SECONDS, Turns
from workers.factory import management_of, now, open_store, programme_of, renderer_of, transport_of, use_patient_secret
from workers.key_uses import warn_of_missing_keys
from workers.runtime.heartbeat import BEAT_SECONDS, Heartbeat
from workers.runtime.process import Watchdog, migrated
from workers.runtime.service_loop import Failures, WakeSignal, run_until_stopped, wait_for_any
from workers.runtime.signals import stop_signals
from workers.runtime.systemd import notify, show_life
from workers.scheduling.nightly_proof import NightlyProof
from workers.scheduling.projection import TreatmentsProjection
from workers.scheduling.scheduler import Scheduler
from workers.sending.mail import MailSender
from workers.sending.private_answers import PrivateAnswers
from workers.sending.publish import OutboxPublisher
from workers.settings import Settings
from workers.web.role import web_services

log = structlog.get_logger("pmp")

Role = Literal["worker", "relay", "scheduler", "web"]
ROLES: tuple[Role, ...] = ("worker", "relay", "scheduler", "web")
_Serve = Callable[..., Coroutine[None, None, None]]
"""``run_until_stopped`` with the signals of this process."""
_BULK = frozenset({FILES, "pmp.import"})
_REPORTS = frozenset({FILES, "pmp.dispensation"})
"""The queues whose senders take turns."""
_STORED_AT_ONCE_BYTES = 4 * 1024 * 1024
"""Files go into the backlog in larger batches than they are processed in, so that the queue is emptied first."""
_SLOW = frozenset({FILES, LOGINS, "pmp.account", "pmp.registration", "pmp.history"})
_SLOW_PREFETCH = 16
"""For files, passwords and histories: eight in one transaction. A password takes 0.1 s to hash, on a busy machine 1 s. So answers
come soon, and no batch reaches the time limit."""
_SLOW_BYTES = 8 * 1024 * 1024
"""A file may have 15 MiB. Above this limit further bodies wait on the disk."""


async def run(settings: Settings, roles: Sequence[Role] = ROLES, *, on_ready: Callable[[], None] | None = None) -> None:
    """Run the roles until SIGTERM or SIGINT. Then finish the messages at hand within the drain deadline.

    ``on_ready`` is called when all roles work. For a worker that is when it consumes every queue.

    Raises:
        Misconfigured: a setting, a handler, a template or the broker's topology is wrong. No message was consumed.
    """
    handlers(), sweeps()  # fails if a kind has no handler
    renderer = _checked(renderer_of(settings)) if "relay" in roles else None
    settings.programme.holidays.get(now().date())  # computes the table of the year now, not in a transaction
    async with AsyncExitStack() as stack:
        store = await stack.enter_async_context(
            migrated(
                partial(open_store, settings),
                settings.store_patience_seconds,
                partial(_load_secrets, settings),
                warn_if_new=True,
            )
        )
        threads = stack.enter_context(PreparingThreads())
        wake_signal, stopping = WakeSignal(), asyncio.Event()
        private_answers = PrivateAnswers(settings.amqp_url.get_secret_value(), legacy=settings.legacy_publishers)
        stack.push_async_callback(private_answers.close)
        notes = await stack.enter_async_context(_note_writer(settings, store))
        processor = replace(
            processor_of(settings, store, threads),
            wake=wake_signal.send,
            send_privately=private_answers.send,
            notes=notes,
        )
        stack.enter_context(stop_signals(stopping))
        if "worker" in roles or "relay" in roles:
            await refuse_wrong_login(settings.amqp_url.get_secret_value())
        if url := settings.amqp_url.get_secret_value():
            await refuse_unrecovered_backup(processor, url, settings.machine, settings.private_keys())
        watchdog = stack.enter_context(Watchdog(settings.handler_seconds))
        failures = Failures(store, now, settings.machine)
        serve = partial(run_until_stopped, wake_signal=wake_signal, stopping=stopping, failures=failures)
        consumers = await _worker_consumers(settings, processor, watchdog) if "worker" in roles else []
        with suppress(Transient):  # then the first commit asks again
            await notes.flush()
        pauses = Pauses(store, consumers)
        await pauses.run_once()
        tasks = [asyncio.create_task(consumer.run(), name="consumer") for consumer in consumers]
        tasks.append(asyncio.create_task(serve("pauses", pauses.run_once, wake_signal=None, poll_seconds=LOOK_SECONDS)))
        if "worker" in roles:
            tasks.append(asyncio.create_task(_check_intake(settings, failures, serve, stopping)))
        if notes.is_on is not False:
            tasks.append(asyncio.create_task(serve("journal", notes.run_once, wake_signal=None)))
        if renderer is not None:
            tasks += await _relay_tasks(settings, processor, renderer, watchdog, serve, stack, pauses)
        if "scheduler" in roles:
            with bulk_work(reads_long=True):
                tasks += _scheduler_tasks(settings, processor, serve, stopping, pauses)

        def consuming() -> Mapping[str, bool]:
            return {one.queue: one.consuming.is_set() for one in consumers}

        services = await stack.enter_async_context(web_services(settings, roles, processor, consuming, stopping))
        tasks += [asyncio.create_task(service) for service in services]
        heartbeat = Heartbeat(store, now, settings.machine, roles, consuming)
        stack.push_async_callback(heartbeat.finish)
        beating = serve("heartbeat", heartbeat.run_once, wake_signal=None, poll_seconds=BEAT_SECONDS)
        tasks.append(asyncio.create_task(beating))
        tasks.append(asyncio.create_task(show_life(stopping)))
        ready = asyncio.create_task(report_ready(roles, consumers, on_ready))
        stack.callback(ready.cancel)
        await _until_done(tasks, consumers, stopping, settings.drain_seconds)


async def _load_secrets(settings: Settings, store: Store) -> None:
    await use_patient_secret(store)
    await warn_of_missing_keys(store, settings)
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


def processor_of(settings: Settings, store: Store, threads: ThreadPoolExecutor) -> Processor:
    """Return the processor of messages."""
    return Processor(
        store=store,
        programme=programme_of(settings),
        clock=now,
        threads=threads,
        limits=Limits(json_bytes_max=settings.json_bytes_max, file_bytes_max=settings.file_bytes_max),
    )


async def refuse_bad_topology(settings: Settings) -> None:
    """Refuse to start on a broker that would lose messages."""
    findings = await examine(
        plan(),
        settings.amqp_url.get_secret_value(),
        management_of(settings),
        Examination(
            handler_budget_seconds=settings.handler_seconds,
            body_bytes_max=0,  # a large test message would cost 30 MiB of memory at each start
            probe_permissions=False,
        ),
    )
    refuse_to_start(findings)


def consumers_of(settings: Settings, processor: Processor, watchdog: Watchdog) -> list[QueueConsumer]:
    """Return a consumer for each queue, also for dead letters of the broker and for unrouted messages."""
    url = settings.amqp_url.get_secret_value()
    queues = sorted({queue for family in families() for queue in queues_of(family)})

    quarantine = Quarantine(processor, limit=watchdog.limit)

    async def process_as_bulk(deliveries: Sequence[Delivery]) -> None:
        with bulk_work():
            await quarantine.process(deliveries)

    async def process_in_foreground(deliveries: Sequence[Delivery]) -> None:
        with foreground():
            await quarantine.process(deliveries)

    def consumer_of(limits: ConsumerSettings) -> QueueConsumer:
        queue = limits.queue
        process = process_as_bulk if queue in _BULK else process_in_foreground
        if queue not in _REPORTS:
            return QueueConsumer(url, limits, lambda batch: process(deliveries_of(batch)), failures)
        turns = Turns(quarantine, queue, limits.batch_max, min(settings.lease_seconds, LEASE_SECONDS))
        if queue == FILES:
            limits = replace(limits, batch_bytes=_STORED_AT_ONCE_BYTES)
        reception = Reception(processor, queue, process)
        return ReportConsumer(url, limits, reception, turns, failures, reads_alone=queue == FILES)

    def store_as(dead: Dead) -> Handle:
        async def handle_dead(batch: Sequence[Delivered]) -> None:
            envelopes = [to_envelope(one) for one in batch]
            await processor.finish(Attempt(envelopes, processor.clock(), is_counted=True), dead)

        return handle_dead

    failures = Failures(processor.store, processor.clock, settings.machine)
    limited = ConsumerSettings(
        "", settings.prefetch, body_bytes_max=lambda said, key: processor.limits.body_bytes_max(kind_of(said, key))
    )
    slow = replace(limited, prefetch=_SLOW_PREFETCH, held_bytes=_SLOW_BYTES)
    consumers = [consumer_of(replace(slow if queue in _SLOW else limited, queue=queue)) for queue in queues]
    given_up = Reason("delivery_limit", "The worker stopped too often while it handled this message.")
    text = "No queue accepts messages of this kind (property type, routing key)."
    unrouted = Reason("unknown_kind", text, "type", is_senders_mistake=True)
    for queue, dead in ((DEAD, Dead(given_up, origin="broker")), (UNROUTED, Dead(unrouted, origin="unrouted"))):
        consumers.append(QueueConsumer(url, replace(limited, queue=queue, prefetch=50), store_as(dead), failures))
    return consumers


def _checked(renderer: Renderer) -> Renderer:
    renderer.check()
    return renderer


async def _worker_consumers(settings: Settings, processor: Processor, watchdog: Watchdog) -> list[QueueConsumer]:
    if not processor.programme.publishers:
        raise Misconfigured("Nobody may send messages. Set PMP_PUBLISHERS to the broker users and their kinds.")
    await refuse_bad_topology(settings)
    return consumers_of(settings, processor, watchdog)


async def _check_intake(settings: Settings, failures: Failures, serve: _Serve, stopping: asyncio.Event) -> None:
    await wait_for_any(stopping, seconds=CHECK_SECONDS)  # the start has just examined the broker
    check = IntakeCheck(settings.amqp_url.get_secret_value(), management_of(settings), failures)
    try:
        await serve("intake", check.run_once, wake_signal=None, poll_seconds=CHECK_SECONDS)
    finally:
        await check.close()


def _scheduler_tasks(
    settings: Settings, processor: Processor, serve: _Serve, stopping: asyncio.Event, pauses: Pauses
) -> list[asyncio.Task[None]]:
    store, programme = processor.store, processor.programme
    scheduler = Scheduler(store, programme, now, settings.machine, processor.wake, lambda: pauses.parts)
    projection = TreatmentsProjection(store, programme, now, settings.machine)
    proof = NightlyProof(store, settings.programme, now, settings.machine, stopping)
    return [
        asyncio.create_task(scheduler.run(stopping)),
        asyncio.create_task(serve("treatments", projection.run_once)),
        asyncio.create_task(serve("proof", proof.run_once, wake_signal=None, poll_seconds=60.0)),
    ]


async def _relay_tasks(
    settings: Settings,
    processor: Processor,
    renderer: Renderer,
    watchdog: Watchdog,
    serve: _Serve,
    stack: AsyncExitStack,
    pauses: Pauses,
) -> list[asyncio.Task[None]]:
    store = processor.store
    transport = await stack.enter_async_context(transport_of(settings))
    mail = MailSender(
        store, renderer, transport, now, settings.machine, settings.lease_seconds,
        RecipientRules(settings.programme.mails_per_recipient_hour, renderer.urgent),
        partial(with_links_opened, vault=processor.programme.vault),
        connections=settings.smtp_connections, policy=settings.programme,
    )  # fmt: skip
    publish = OutboxPublisher(
        store if processor.notes is None else NotedStore(processor.notes), settings.amqp_url.get_secret_value(), now,
        leased_by=settings.machine, lease_seconds=settings.lease_seconds, legacy=settings.legacy_publishers,
    )  # fmt: skip
    stack.push_async_callback(publish.close)
    waiting = DeferredProcessor(processor, settings.lease_seconds, watchdog.limit)
    services = {"mail": mail.run_once, "publish": publish.run_once, "waiting": waiting.run_once}
    return [
        asyncio.create_task(serve(name, pauses.unless_paused(name, run_once))) for name, run_once in services.items()
    ]


async def report_ready(
    roles: Collection[Role], consumers: Sequence[QueueConsumer], on_ready: Callable[[], None] | None
) -> None:
    """Report that the process is ready when every consumer consumes."""
    for consumer in consumers:
        if not consumer.is_paused:
            await consumer.consuming.wait()
    log.info("started", role=" ".join(roles), event_loop=type(asyncio.get_running_loop()).__module__.partition(".")[0])
    notify("READY=1")
    if on_ready is not None:
        on_ready()


async def _until_done(
    tasks: Sequence[asyncio.Task[None]],
    consumers: Sequence[QueueConsumer],
    stopping: asyncio.Event,
    drain_seconds: float,
) -> None:
    """Wait until the process must stop. Then let the tasks finish within the deadline. A task that fails stops all."""
    stop = asyncio.create_task(stopping.wait())
    try:
        await asyncio.wait([stop, *tasks], return_when=asyncio.FIRST_COMPLETED)
        stopping.set()
        for consumer in consumers:
            consumer.stop()
        _, late = await asyncio.wait(tasks, timeout=drain_seconds) if tasks else (set(), set())
        for task in late:
            log.warning("drain_deadline_passed")
            task.cancel()
        for result in await asyncio.gather(*tasks, return_exceptions=True):
            if isinstance(result, BaseException) and not isinstance(result, asyncio.CancelledError):
                raise result
    finally:
        stop.cancel()

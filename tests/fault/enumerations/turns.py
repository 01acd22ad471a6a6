"""Cancel or stop a component at its first turn of the event loop, then at its second, and so on.

Each function below prepares some work, and returns a coroutine in which its component starts, does the work and stops.
"""

import asyncio
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, suppress
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

from handlers.sweeps import sweeps
from messages.codec import encode
from messages.envelope import Envelope
from notifier.smtp import SmtpSettings, SmtpTransport
from store.operations import paused
from tests.fault.enumerations import harness
from tests.fault.enumerations.harness import locate, problems
from tests.helpers.databases import create_tables
from tests.helpers.mail_sink import MailSink
from tests.helpers.people import example_renderer
from tests.helpers.site import example_ticket
from workers import factory
from workers.broker.connection import open_connection
from workers.broker.reader_lock import ReaderLock
from workers.broker.topology import FILES
from workers.broker.wake import WakeListener, publish_wake_signals
from workers.client import Publisher
from workers.consumer.attempt import Attempt
from workers.consumer.queue_consumer import ConsumerSettings, QueueConsumer
from workers.infrastructure.process import Watchdog
from workers.infrastructure.service_loop import FailureTracker, run_together, run_until_stopped
from workers.projection.projection import TreatmentsProjection
from workers.recovery.change_records import ChangeRecordWriter
from workers.recovery.journal_publisher import JournalPublisher
from workers.relay.mail import MailSender
from workers.relay.publish import OutboxPublisher
from workers.scheduler import scheduler as scheduler_module
from workers.settings import load_settings
from workers.startup.consumers import ConsumerBuilder
from workers.startup.due_work import DueWork
from workers.startup.login_check import LoginCheck
from workers.startup.process import build_processor

_GUARDS_SECONDS = 2.5
"""In this time, a consumer's periodic checks run once."""


class Stage:
    """What the components need. It outlives them."""

    async def open(self, stack):
        self.settings = load_settings()
        self.url = self.settings.amqp_url.get_secret_value()
        self.store = await stack.enter_async_context(factory.open_store(self.settings, connections=1))
        await factory.use_patient_secret(self.store)
        self.processor = build_processor(self.settings, self.store, ThreadPoolExecutor())
        self.sink = await stack.enter_async_context(MailSink())
        quiet_url = f"{self.url}?heartbeat=0"  # The task of a heartbeat would look like a leftover.
        self.portal = await stack.enter_async_context(Publisher(quiet_url, app_id="portal"))
        self.connection = await open_connection(quiet_url, name="test")
        self.channel = await self.connection.channel()

    def begin(self, turn):
        self.turn = turn
        self.failures = FailureTracker(self.store, factory.now, "test:1")
        self.stopping = asyncio.Event()
        self.stop = self.stopping.set
        self.is_interrupted = False

    def stop_after(self, seconds):
        """Stop the component later, unless it was canceled, because the stop would hide a lost cancellation."""
        turn = self.turn
        asyncio.get_running_loop().call_later(seconds, lambda: self.is_interrupted or self.turn != turn or self.stop())

    async def serve(self, run_once, close=None):
        self.stop_after(0.5)
        try:
            await run_until_stopped("test", run_once, stopping=self.stopping, failures=self.failures)
        finally:
            if close:
                await close()

    async def fill_outbox(self):
        """Leave only the email and the event of a new ticket in the outbox."""
        await self.store.write(lambda tx: tx.execute("DELETE FROM outbox"))
        ticket = example_ticket(f"t{self.turn}")
        body, _ = encode(ticket)
        envelope = Envelope(message_id=ticket.ticket_id, kind=ticket.kind, sender=self.portal.user, body=body)
        await self.processor.process(Attempt([envelope], factory.now()))


def _consume_tickets(stage):
    async def handle(_batch):
        await stage.store.write(paused.pauses)
        stage.stop_after(_GUARDS_SECONDS)

    settings = ConsumerSettings("pmp.ticket", is_ordered=True, is_sampled=True)
    consumer = QueueConsumer(stage.url, settings, handle, stage.failures)
    stage.stop = consumer.stop
    return consumer.run()


async def reader(stage):
    await (await stage.channel.get_queue("pmp.ticket")).purge()
    await stage.portal.publish(example_ticket("t"))
    return _consume_tickets(stage)


class _CheckedConsumer(QueueConsumer):
    """Reports an acknowledgment before the commit, and a stop that leaves a message which had arrived."""

    committed_tags: set[int]

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self._acknowledge, self._lanes._acknowledge = self._lanes._acknowledge, self._check_and_acknowledge

    async def _check_and_acknowledge(self, batch, raw_channel):
        async def basic_ack(tag, *, multiple):
            tags = range(1, tag + 1) if multiple else [tag]
            if not self.committed_tags.issuperset(tags):
                problems.append(f"Of {list(tags)}, only {self.committed_tags} were committed when acknowledged.")
            await raw_channel.basic_ack(tag, multiple=multiple)

        await self._acknowledge(batch, SimpleNamespace(basic_ack=basic_ack))

    async def _consume(self, connection, buffer):
        await super()._consume(connection, buffer)
        if buffer.released < buffer.taken:
            problems.append(f"Only {buffer.released} of {buffer.taken} messages were acknowledged.")


async def slow_reader(stage):
    """Two slow messages run, a third waits for them, and a quick one overtakes all."""
    await (await stage.channel.get_queue("pmp.ticket")).purge()
    for name in ("slow-1", "slow-2", "slow-3", "quick"):
        await stage.portal.publish(example_ticket("t"), message_id=name)

    def is_slow(delivery):
        return delivery.properties["message_id"].startswith("slow")

    async def handle(batch):
        await asyncio.sleep(0.1 if is_slow(batch[0]) else 0)
        consumer.committed_tags.update(delivery.tag for delivery in batch)
        stage.stop_after(0.5)

    consumer = _CheckedConsumer(stage.url, ConsumerSettings("pmp.ticket", is_slow=is_slow), handle, stage.failures)
    consumer.committed_tags = set()
    stage.stop = consumer.stop
    return consumer.run()


async def standby(stage):
    assert await ReaderLock(stage.connection, stage.url, "pmp.ticket").acquire()
    stage.stop_after(0.5)
    return _consume_tickets(stage)


async def file_consumer(stage):
    builder = ConsumerBuilder(stage.settings, stage.processor, Watchdog(harness.STOP_SECONDS))
    consumer = builder.build_submission_consumer(FILES, builder.turns(FILES))
    stage.stop = consumer.stop
    stage.stop_after(0.5)
    return consumer.run()


async def relay(stage):
    await stage.fill_outbox()
    publisher = OutboxPublisher(stage.store, stage.url, factory.now, leased_by="test:1", lease_seconds=120)
    return stage.serve(publisher.run_once, publisher.close)


async def mail_sender(stage):
    async def work():
        async with SmtpTransport(SmtpSettings(stage.sink.host, stage.sink.port)) as transport:
            sender = MailSender(
                store=stage.store,
                renderer=example_renderer(),
                transport=transport,
                clock=factory.now,
                leased_by="test:1",
                lease_seconds=120,
            )
            await stage.serve(sender.run_once)

    await stage.fill_outbox()
    return work()


async def scheduler(stage):
    """Run one small job of each kind of schedule, on a new day each time."""
    scheduler_module.sweeps = lambda: {name: sweeps()[name] for name in ("ticket_targets", "suspensions_ended")}
    now = datetime(2026, 6, 15, 23, tzinfo=UTC) + timedelta(weeks=stage.turn)
    stage.stop_after(0.5)
    return scheduler_module.Scheduler(stage.store, stage.processor.programme, lambda: now, "test:1").run(stage.stopping)


async def projection(stage):
    await stage.fill_outbox()
    return stage.serve(TreatmentsProjection(stage.store, stage.processor.programme, factory.now, "test:1").run_once)


async def due_work(stage):
    """One loop finds the new message, and wakes a second one that rests."""

    async def rest():
        return 0

    await stage.fill_outbox()
    finder = DueWork(ChangeRecordWriter(stage.store, keys={}, clock=factory.now, send=None), "test:1")

    async def work():
        resting = run_until_stopped(
            "resting", rest, stopping=stage.stopping, failures=stage.failures, due_signal=finder.signals["outbox"]
        )
        await run_together(resting, stage.serve(finder.run_once))

    return work()


async def wake_listener(stage):
    listener = WakeListener(stage.url, lambda: None)
    return stage.serve(listener.run_once, listener.close)


async def wake_signals(stage):
    async def work():
        has_new_work = asyncio.Event()
        has_new_work.set()
        with suppress(TimeoutError):  # Only a cancellation stops it.
            async with asyncio.timeout(None) as deadline:
                stage.stop = lambda: deadline.reschedule(0)
                stage.stop_after(0.5)
                await publish_wake_signals(stage.url, has_new_work)

    return work()


async def login_check(stage):
    return stage.serve(LoginCheck(stage.settings, stage.failures, []).run_once)


async def journal_publisher(stage):
    publisher = JournalPublisher(stage.url)

    async def run_once():
        assert await publisher.send(b"")
        assert await publisher.send(b"record")

    return stage.serve(run_once, publisher.close)


async def client(stage):
    async def work():
        async with Publisher(stage.url, app_id="test") as publisher:
            await publisher.publish(example_ticket("t"))

    return work()


async def _use_store(settings):
    async with factory.open_store(settings) as store:
        await store.read(paused.pauses)
        await store.write(paused.pauses)


async def postgres_store(stage):
    return _use_store(stage.settings)


async def sqlite_store(stage):
    file = stage.settings.mail_folder.parent / "pmp.db"
    if not file.exists():
        create_tables(file)
    return _use_store(load_settings(store=str(file)))


async def _interrupt_at(stage, component, how):
    """Run one case. Return False if the component had already ended by that turn."""
    loop = asyncio.get_running_loop()
    await stage.store.read(paused.pauses)  # This opens the shared connection, if it has expired.
    work = await component(stage)
    earlier_tasks, earlier_wires = asyncio.all_tasks(), set(loop.wires)
    earlier_threads = set(threading.enumerate())
    task, turns, interrupted = asyncio.create_task(work), itertools.count(), loop.create_future()

    def on_turn():
        if next(turns) == stage.turn and not task.done():
            stage.is_interrupted = True
            interrupted.set_result(locate(task))
            (task.cancel if how == "cancel" else stage.stop)()

    # SQLite works in threads, for which the clock does not wait.
    loop.on_turn, loop.skip_seconds = on_turn, None if component is sqlite_store else 0
    await asyncio.wait([task, interrupted], return_when=asyncio.FIRST_COMPLETED)
    loop.on_turn = lambda: None
    await asyncio.wait([task], timeout=harness.STOP_SECONDS)
    if not task.done():
        problems.append(f"It runs on in {locate(task)}.")
    elif not task.cancelled() and task.exception():
        problems.append(f"It raised {task.exception()!r}.")
    elif task.cancelled() != (stage.is_interrupted and how == "cancel"):
        problems.append("It was canceled unasked." if task.cancelled() else "The cancellation was lost.")
    loop.skip_seconds = 0
    async with stage.store._pool.acquire(timeout=1) as shared:  # The component must have given it back.
        await harness.clear_leftovers(earlier_tasks, earlier_wires | {shared._transport})
    for thread in set(threading.enumerate()) - earlier_threads:
        thread.join(harness.STOP_SECONDS)
        if thread.is_alive():
            problems.append(f"The thread {thread.name} is left.")
    if problems and stage.is_interrupted:
        problems.append(f"It was interrupted in {interrupted.result()}.")
    return stage.is_interrupted


async def _enumerate(component, how):
    stage, stack = Stage(), AsyncExitStack()
    await stage.open(stack)
    for turn in itertools.count():
        stage.begin(turn)
        was_interrupted = await _interrupt_at(stage, component, how)
        harness.finish_case(f"turn {turn}")
        if not was_interrupted:
            break
    return turn


def main(words):
    name, how = words
    harness.run(_enumerate(globals()[name], how))

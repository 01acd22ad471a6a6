"""Run the parts of a site in one process, on a real RabbitMQ and a real mail server. The story sets the clock.

A portal publishes messages, and people read their mailboxes. Each day, the sweeps run at noon.
"""

import asyncio
from collections.abc import AsyncIterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field, replace
from datetime import UTC, date, datetime, time, timedelta
from functools import partial

from handlers.context import ProgramSettings
from handlers.secrets import Vault
from handlers.secrets.links import decrypt_links
from messages.codec import Limits
from store.contract import Store
from store.messaging.recipients import RecipientRules
from store.operations import audit, unprocessed
from store.operations.waiting import waiting_since
from tests.helpers.clock import Clock
from tests.helpers.consumers import build_consumers
from tests.helpers.contexts import QUICK_HASHER
from tests.helpers.idle import until_idle
from tests.helpers.mail_sink import MailSink
from tests.helpers.site import SubprocessSite, until
from tests.stories.mails import ReadMail, opened
from tests.stories.portal import Portal
from workers import factory
from workers.broker.channel import PublishingChannel
from workers.broker.topology import FILES
from workers.consumer.deferred import DeferredProcessor
from workers.consumer.processor import Processor
from workers.consumer.sampler import QueueSampler
from workers.infrastructure.process import Watchdog
from workers.infrastructure.service_loop import FailureTracker, WakeSignal, run_until_stopped
from workers.projection.projection import TreatmentsProjection
from workers.relay.mail import MailSender
from workers.relay.private_replies import PrivateAnswers
from workers.relay.publish import OutboxPublisher
from workers.scheduler.scheduler import Scheduler
from workers.settings import load_settings
from workers.startup.consumers import RECORDS_QUEUE

_NOON = time(12)


@dataclass(slots=True)
class RunningSystem:
    """A running site."""

    site: SubprocessSite
    store: Store
    sink: MailSink
    clock: Clock
    programme: ProgramSettings
    scheduler: Scheduler
    projection: TreatmentsProjection
    wake_signal: WakeSignal
    portal: Portal
    senders: Mapping[str, Portal]
    """Further broker users by name."""
    sampler: QueueSampler
    """It runs only when a story calls it, because most stories' clocks jump."""
    _read: dict[str, int] = field(default_factory=dict)

    @property
    def today(self) -> date:
        """Return the story's day in the programme's time zone."""
        return self.programme.policy.local_date(self.clock())

    async def comes(self, moment: datetime) -> None:
        """Set the clock. Run everything that is due, and send its emails."""
        assert moment >= self.clock.now, "time does not run backwards"
        await self.settled()  # what is on its way still goes by the hour at which it left
        self.clock.now = moment.astimezone(UTC)
        await self.scheduler.run_due(waits_for_reports=False)  # no report is on its way, but the clock has jumped
        self.wake_signal.send()
        await self.settled()

    async def minutes_pass(self, minutes: int) -> None:
        """Set the clock forward by some minutes."""
        await self.comes(self.clock() + timedelta(minutes=minutes))

    async def day_comes(self, day: date, at: time = _NOON) -> None:
        """Set the clock to this day and hour in the programme's time zone. Skip the days between."""
        await self.comes(datetime.combine(day, at, tzinfo=self.programme.policy.zone))

    async def days_pass_until(self, day: date) -> None:
        """Let each day pass up to this one. The sweeps run at noon."""
        while self.today < day:
            await self.day_comes(self.today + timedelta(days=1))

    async def settled(self) -> None:
        """Wait until everything that is due was sent or handled."""
        await until_idle(self.site.counted, due_by=self.clock(), apart_from={"projection"})

    async def queues_are_read_to_today(self) -> None:
        """Wait until the workers have noticed the new day. Until then, a submission might still be waiting in RabbitMQ."""
        midnight = self.programme.policy.day_begins(self.today)
        async with asyncio.timeout(60):
            # A queue that has no checkpoint yet counts as processed, but its first checkpoint may be of an earlier day.
            while not (await self.store.read(unprocessed.load_watermarks)).keys() >= {RECORDS_QUEUE, FILES}:
                await asyncio.sleep(0.05)
            while ((await self.store.read(waiting_since)).since or midnight) < midnight:
                await asyncio.sleep(0.05)

    async def counts_treatments(self) -> None:
        """Compute treatments and reviews from all records so far."""
        async with asyncio.timeout(20):
            while not await self.projection.is_done():
                await self.projection.run_once()

    async def reads(self, *addresses: str) -> list[ReadMail]:
        """Return the emails that came to these addresses since the last call."""
        await self.settled()
        found = []
        for address in addresses:
            mine = [mail for mail in self.sink.mails if mail.recipient == address]
            found += [opened(mail) for mail in mine[self._read.get(address, 0) :]]
            self._read[address] = len(mine)
        return found

    async def reads_one(self, address: str, subject: str) -> ReadMail:
        """Return the only new email. Its subject must contain this text."""
        mails = await self.reads(address)
        assert len(mails) == 1, [mail.subject for mail in mails]
        assert subject.casefold() in mails[0].subject.casefold(), mails[0].subject
        return mails[0]

    async def is_in_order(self) -> None:
        """Check with `pmp reconcile` and `pmp audit verify` that nothing is lost. There must be no dead letter."""
        await self.settled()
        assert self.site.counted.rows("SELECT code, text FROM dead_letters WHERE state = 'open'") == []
        for ended in await asyncio.gather(self.site.pmp("reconcile"), self.site.pmp("audit", "verify")):
            assert ended[0] == 0, ended[1]


@asynccontextmanager
async def run_system(
    site: SubprocessSite, begins_at: datetime, sink: MailSink, senders: Mapping[str, str]
) -> AsyncIterator[RunningSystem]:
    """Run the parts of the site until the block ends. The settings come from the environment.

    Args:
        senders: the addresses under which further broker users connect.
    """
    settings, clock, wake_signal, stopping = (
        load_settings(),
        Clock(begins_at.astimezone(UTC)),
        WakeSignal(),
        asyncio.Event(),
    )
    programme = replace(factory.build_programme(settings), vault=Vault(settings.private_keys(), hasher=QUICK_HASHER))
    async with AsyncExitStack() as stack:
        store = await stack.enter_async_context(factory.open_store(settings))
        await store.migrate()
        await store.write(lambda tx: audit.begin_key(tx, now=clock(), keys=settings.keys_of_audit()))
        threads = stack.enter_context(ThreadPoolExecutor(2))
        watchdog = stack.enter_context(Watchdog(settings.handler_seconds))
        private_answers = PrivateAnswers(site.amqp_url)
        stack.push_async_callback(private_answers.close)
        processor = Processor(store, programme, clock, threads, Limits(), wake_signal.send, private_answers.send)
        consumers = build_consumers(settings, processor, watchdog)
        transport = await stack.enter_async_context(factory.build_transport(settings))
        renderer = factory.build_renderer(settings)
        rules = RecipientRules(settings.programme.mails_per_recipient_hour, renderer.urgent)
        links = partial(decrypt_links, vault=programme.vault)
        mail = MailSender(store, renderer, transport, clock, "story", settings.lease_seconds, rules, links)
        publish = OutboxPublisher(store, site.amqp_url, clock, leased_by="story", lease_seconds=settings.lease_seconds)
        stack.push_async_callback(publish.close)
        waiting = DeferredProcessor(processor, settings.lease_seconds, watchdog.limit)
        living = partial(
            run_until_stopped,
            wake_signal=wake_signal,
            stopping=stopping,
            failures=FailureTracker(store, clock, "story"),
        )
        tasks_by_name = {"mail": mail.run_once, "publish": publish.run_once, "waiting": waiting.run_once}
        loops = [living(name, run_once) for name, run_once in tasks_by_name.items()]
        tasks = [asyncio.create_task(one) for one in (*loops, *(consumer.run() for consumer in consumers))]
        await until(lambda: all(consumer.consuming.is_set() for consumer in consumers), "every queue is consumed")
        channel = PublishingChannel(site.amqp_url, name="story samples", confirms=False)
        stack.push_async_callback(channel.close)
        sampler = QueueSampler(consumers, store, clock, channel)
        scheduler = Scheduler(store, programme, clock, "story", wake_signal.send)
        projection = TreatmentsProjection(store, programme, clock, "story")
        key = programme.vault.sealing_key
        portal = await stack.enter_async_context(Portal(site.amqp_url, key, clock))
        others = {user: await stack.enter_async_context(Portal(url, key, clock)) for user, url in senders.items()}
        try:
            yield RunningSystem(
                site, store, sink, clock, programme, scheduler, projection, wake_signal, portal, others, sampler
            )
        finally:
            stopping.set()
            for consumer in consumers:
                consumer.stop()
            await asyncio.gather(*tasks)

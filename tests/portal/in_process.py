"""The real portal in front of the real handlers, without broker or browser."""

import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, asynccontextmanager, closing
from dataclasses import dataclass, replace
from functools import cache, partial

import httpx2

from frontends.local import sample_site
from frontends.local.example_drugs import start_with_examples
from frontends.portal.app import portal_app
from frontends.portal.cookies import SESSION_COOKIE, cookie_name
from frontends.portal.routing import sent_kinds
from frontends.portal.site import Site
from frontends.servers.portal import portal_settings
from handlers.secrets import Vault
from handlers.secrets.links import decrypt_links
from messages.answer import Answer
from messages.codec import Limits
from messages.envelope import Envelope
from messages.errors import BrokerAway
from messages.message import GROUPS
from notifier.folder import FolderTransport
from tests.helpers.contexts import QUICK_HASHER
from tests.helpers.databases import sqlite_store
from tests.helpers.idle import run_until_idle
from tests.helpers.looking import connect
from tests.helpers.site import SEALING_KEY, Counted
from tests.portal.people import People, Person, RunningClock
from tests.portal.reader import Reader
from workers import factory
from workers.client import Publisher
from workers.consumer.attempt import Attempt
from workers.consumer.deferred import DeferredProcessor
from workers.consumer.processor import Processor
from workers.projection.projection import TreatmentsProjection
from workers.relay.mail import MailSender
from workers.scheduler.scheduler import Scheduler
from workers.settings import load_settings

URL = "https://portal.example.org"


class DirectPublisher(Publisher):
    """Hand each message to the processor, and its answer back."""

    def __init__(self, user, processor, counted):
        super().__init__(f"amqp://{user}@unused/", app_id=user)
        self._processor, self._counted = replace(processor, send_privately=self._deliver), counted
        self.is_away = False
        self.kinds = []

    async def publish_body(
        self, kind, body, *, content_type, message_id, content_encoding=None, file_name="", reply_to=None
    ):
        if self.is_away:
            raise BrokerAway("RabbitMQ does not answer.")
        self.kinds.append(kind)
        now = self._processor.clock()
        last = self._counted.number("SELECT coalesce(max(no), 0) FROM outbox")
        envelope = Envelope(
            message_id,
            kind,
            self.user,
            body,
            content_type,
            content_encoding or "",
            now,
            reply_to=reply_to or "",
            file_name=file_name,
        )
        await self._processor.process(Attempt([envelope], now))
        for (answer,) in self._counted.rows("SELECT facts FROM outbox WHERE channel = 'answer' AND no > ?", last):
            if json.loads(answer).get("message_id") == message_id:
                await self._deliver(envelope, answer)

    async def _deliver(self, envelope, answer):
        for waiting in self._answers.get(envelope.own_id, ()):
            waiting.put_nowait(Answer.model_validate_json(answer))


@dataclass(kw_only=True)
class Portal(People):
    app: object
    broker: DirectPublisher
    """The portal's connection. Set ``is_away``, or read which ``kinds`` it sent."""
    processor: Processor
    counted: Counted
    clock: RunningClock
    mail_sender: MailSender
    stack: AsyncExitStack
    tries = 1

    @property
    def store(self):
        return self.processor.store

    def use_roles(self, roles):
        """Continue as the workers do after a restart with these roles."""
        for processor in (self.processor, self.broker._processor, self.site.publisher._processor):
            processor.programme = replace(processor.programme, roles=roles)

    async def deliver(self):
        await run_until_idle(DeferredProcessor(self.processor, 120), self.mail_sender)

    async def catch_up(self):
        """Compute treatments, reviews and proposals from the records, and run the sweeps that are due."""
        projection = TreatmentsProjection(self.store, self.processor.programme, self.clock, "test")
        await run_until_idle(projection)
        await Scheduler(self.store, self.processor.programme, self.clock, "test").run_due()

    async def add_samples(self):
        """Add what a new private site begins with. Return its users by name."""
        programme, publisher, logins = (
            self.processor.programme,
            self.site.publisher,
            self.mail_folder.with_name("logins"),
        )
        await start_with_examples(self.store, programme.policy.ndc_digits, self.clock())
        await sample_site.add_sample_users(self.store, programme, self.clock(), logins)
        await sample_site.send_sample_fills(publisher, (publisher.user, "portal"), self.today)
        await self.catch_up()
        passwords = await sample_site.load_sample_logins(self.store, logins)
        return {
            name: Person("", sample_site.sample_user_address(name), "", {}, password)
            for name, password in passwords.items()
        }

    async def browser(self, person=None):
        """Return a new browser, in which this person is signed in."""
        client = httpx2.AsyncClient(
            transport=httpx2.ASGITransport(self.app),
            base_url=self.site.settings.url,
            headers={"sec-fetch-site": "same-origin"},
            follow_redirects=True,
        )
        if person is not None:
            name = cookie_name(SESSION_COOKIE, self.site.settings)
            client.cookies.set(name, await self.cookie_of(person), domain=client.base_url.host)
        return Reader(await self.stack.enter_async_context(client))


@cache
def _renderer(url):
    return factory.build_renderer(load_settings(portal_url=url))


@asynccontextmanager
async def portal_in(folder, store_url=None, **changed):
    """Provide a portal, on SQLite unless ``store_url`` names a store.

    ``changed`` are settings, such as ``programme={"second_factor_required": True}``.
    """
    settings = load_settings(**{
        "portal_url": URL, "sealing_keys": {"k1": SEALING_KEY}, "portal_documents": folder / "documents",
        "portal_forms_per_minute": 1000,
        "publishers": {"portal": sent_kinds(has_ehr="portal_ehrs" in changed), "test": ("*",)},
        "speaks_for": {"portal": GROUPS, "test": GROUPS},
    } | changed | {"programme": {"second_factor_required": False} | changed.get("programme", {})})  # fmt: skip
    vault = Vault(settings.private_keys(), hasher=QUICK_HASHER)
    programme, clock = replace(factory.build_programme(settings), vault=vault), RunningClock()
    async with AsyncExitStack() as stack:
        opening = factory.open_store(load_settings(store=store_url)) if store_url else sqlite_store(folder / "pmp.db")
        store = await stack.enter_async_context(opening)
        await factory.use_patient_secret(store)
        path = store_url or folder / "pmp.db"
        counted = Counted(path, stack.enter_context(closing(connect(path))))
        processor = Processor(store, programme, clock, stack.enter_context(ThreadPoolExecutor(1)), Limits())
        site = Site(portal_settings(settings), DirectPublisher("portal", processor, counted), clock)
        mail_sender = MailSender(
            store,
            _renderer(settings.portal_url),
            FolderTransport(folder / "mail"),
            clock,
            "test",
            120,
            open_links=partial(decrypt_links, vault=vault),
        )
        yield Portal(
            replace(site, publisher=DirectPublisher("test", processor, counted)), folder / "mail", app=portal_app(site),
            broker=site.publisher, processor=processor, counted=counted, clock=clock, mail_sender=mail_sender, stack=stack,
        )  # fmt: skip

"""Run one site in this process: the real handlers, projection, jobs and mail relay, without RabbitMQ."""

import json
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, nullcontext, redirect_stderr, redirect_stdout
from dataclasses import replace
from datetime import datetime, timedelta
from functools import cache, partial
from io import StringIO
from itertools import count
from pathlib import Path
from typing import Any
from unittest.mock import patch

import structlog
import time_machine

from handlers.secrets import Vault
from handlers.secrets.links import decrypt_links
from messages.answer import Answer
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.codec import Limits
from messages.envelope import Envelope
from messages.list import ListRequested
from messages.message import GROUPS, Message
from notifier.render import Mail, Renderer
from store.contract import Store, Transaction, is_postgres
from store.messaging import outbox
from store.messaging.recipients import RecipientRules
from tests.helpers.clock import Clock
from tests.helpers.contexts import QUICK_HASHER
from tests.helpers.databases import change
from tests.helpers.idle import run_until_idle
from tests.helpers.mail_server import MailServer
from tests.helpers.site import SEALING_KEY
from tests.simulation.place import POLICY
from tests.simulation.story.script import CHIEF, DEPUTY, moment
from workers import bootstrap, factory
from workers.broker.topology import plan_topology
from workers.client import Publisher
from workers.consumer.attempt import Attempt
from workers.consumer.deferred import DeferredProcessor
from workers.consumer.processor import Processor
from workers.infrastructure.heartbeat import Heartbeat
from workers.projection.projection import TreatmentsProjection
from workers.relay.mail import MailSender
from workers.scheduler.scheduler import Scheduler
from workers.settings import Settings, load_settings

PORTAL, GATEWAY, VENDOR = "portal", "gateway", "vendor"
_MACHINE = "correction"
_ANSWER_KEY = make_key()


class StepFailed(Exception):
    """A message or command did not have the result that the story needs."""


@cache
def _settings() -> Settings:
    return load_settings(
        sealing_keys={"k1": SEALING_KEY},
        publishers={PORTAL: ("*", "import.*"), GATEWAY: ("dispensation.*",), VENDOR: ("dispensation.*",)},
        speaks_for={PORTAL: GROUPS},
        administrators=(CHIEF, DEPUTY),
        programme={**POLICY, "alert_prescribers": 3, "alert_dispensers": 2, "merge_same_patients": True},
    )


@cache
def _renderer() -> Renderer:
    return factory.build_renderer(_settings())


class _Connection(Publisher):
    """A client whose messages go straight to the site's processor."""

    def __init__(self, user: str, site: InProcessSite) -> None:
        super().__init__(f"amqp://{user}@unused/", app_id=user)
        self._site = site

    async def publish_body(
        self, kind, body, *, content_type, message_id, content_encoding=None, file_name="", reply_to=None
    ):
        envelope = Envelope(
            message_id, kind, self.user, body, content_type, content_encoding or "", self._site.clock.now,
            reply_to=reply_to or "", file_name=file_name,
        )  # fmt: skip
        for answer in await self._site.process(envelope):
            for waiting in self._answers.get(answer.message_id, ()):
                waiting.put_nowait(answer)


class InProcessSite:
    """One site, whose clock the story sets. ``folder`` is for the files that operators pass to commands."""

    def __init__(self, store: Store, threads: ThreadPoolExecutor, folder: Path) -> None:
        self.store, self.folder = store, folder
        self.clock = clock = Clock(moment(-1, "00:00"))
        vault = Vault(_settings().private_keys(), hasher=QUICK_HASHER)
        self.programme = programme = replace(factory.build_programme(_settings()), vault=vault)
        self.emails: list[tuple[datetime, Mail]] = []
        self.review_outcomes: dict[datetime, bool] = {}
        """The time of each search that the story makes for a prescriber, and whether it returned a report."""
        self._replies: list[str] = []
        self._request_numbers = count(1)
        self._processor = Processor(store, programme, clock, threads, Limits(), send_privately=self._keep_reply)
        self._projection = TreatmentsProjection(store, programme, clock, _MACHINE)
        self._scheduler = Scheduler(store, programme, clock, _MACHINE)
        mail_server = MailServer(on_receipt=lambda mail: self.emails.append((clock.now, mail)))
        self._mail = MailSender(
            store, _renderer(), mail_server, clock, _MACHINE, 120,
            RecipientRules(programme.policy.mails_per_recipient_hour, _renderer().urgent),
            partial(decrypt_links, vault=programme.vault), policy=programme.policy,
        )  # fmt: skip

    def new_request_id(self) -> str:
        return f"Q{next(self._request_numbers)}"

    async def send(self, message: Message, *, sender: str = PORTAL, status: str = "accepted") -> Mapping[str, Any]:
        """Send a message, and return the result in its reply.

        Raises:
            StepFailed: the reply has another status.
        """
        answer = await self.try_to_send(message, sender=sender)
        if answer.status != status:
            raise StepFailed(f"{message.kind} at {self.clock.now} should be {status}: {answer}")
        return answer.result or {}

    async def try_to_send(self, message: Message, *, sender: str = PORTAL) -> Answer:
        """Send a message, and return its reply, whatever the status is."""
        return await _Connection(sender, self).ask(message, timeout_seconds=600)

    async def ask(self, kind: type[Message], **fields: Any) -> dict[str, Any]:
        """Send a message whose reply is encrypted. Return the decrypted reply, or the error code of a rejection."""
        message = kind.model_validate(fields | {"answer_key": public_part(_ANSWER_KEY)})
        answer = await self.try_to_send(message)
        if answer.status != "accepted":
            return {"rejected": answer.code}
        if answer.result.get("outcome") == "deferred":  # This reply has no patient data, and is not encrypted.
            return dict(answer.result)
        return json.loads(open_sealed(answer.result["sealed"], _ANSWER_KEY))

    async def read_list(self, name: str, **reader: str) -> list[dict[str, Any]]:
        """Return the rows of all pages of a list."""
        page = await self.ask(ListRequested, list=name, **reader)
        if "rejected" in page:
            return [page]
        later_rows = await self.read_list(name, **reader | {"after": page["next"]}) if page.get("next") else []
        return page["items"] + later_rows

    async def run_import(self, command: Callable[..., Awaitable[int]], *files: Path, **flags: Any) -> dict[str, Any]:
        """Run a command of `pmp import`, and return its JSON output together with its ``exit_code``."""
        with (
            time_machine.travel(self.clock.now, tick=False),
            patch("frontends.cli.importing.commands.load_site_settings", _settings),
            patch("frontends.cli.importing.run.require_broker_url"),
            patch("frontends.cli.importing.run.Publisher", return_value=nullcontext(_Connection(PORTAL, self))),
            redirect_stdout(StringIO()) as output,
            redirect_stderr(StringIO()),
        ):
            exit_code = await command(*files, **flags)
        return json.loads(output.getvalue()) | {"exit_code": exit_code}

    async def process(self, envelope: Envelope) -> list[Answer]:
        """Process a message as a worker does, and return the replies that the worker or the relay would publish."""
        await self._processor.process(Attempt([envelope], self.clock.now))
        replies, self._replies = self._replies, []
        replies = replies or await self.store.write(partial(self._publish, channel="answer"))
        return [Answer.model_validate_json(reply) for reply in replies]

    async def project(self) -> None:
        """Bring the projection up to date, including its search for possible patient matches."""
        await run_until_idle(self._projection)

    async def project_without_matching(self) -> None:
        """Bring the projection up to date as on a busy site, where the search for possible patient matches is behind."""
        with patch.object(TreatmentsProjection, "_search_for_duplicate_patients", return_value=False):
            await self.project()

    async def run_jobs(self) -> None:
        """Run the scheduled jobs that are due, and send everything that waits in the outbox."""
        await self._scheduler.run_due()
        await run_until_idle(DeferredProcessor(self._processor, 120), self._mail)
        await self.store.write(partial(self._publish, channel="event"))

    async def write_heartbeat(self) -> None:
        """Tell the monitoring that this process has all roles, and consumes all queues."""
        queues = {queue.name: True for queue in plan_topology().queues}
        await Heartbeat(self.store, self.clock, _MACHINE, bootstrap.ROLES, lambda: queues).run_once()

    async def _keep_reply(self, _: Envelope, reply: str) -> None:
        self._replies.append(reply)

    async def _publish(self, tx: Transaction, channel: outbox.Channel) -> list[str]:
        now = self.clock.now
        until = now + timedelta(minutes=1)
        leased = await outbox.lease(tx, channel, now=now, leased_until=until, leased_by=_MACHINE, limit=500)
        await outbox.mark_confirmed(tx, [message.no for message in leased], _MACHINE, now)
        return [message.facts_json for message in leased]


@asynccontextmanager
async def open_site(
    store_url: str, folder: Path, kind: type[InProcessSite] = InProcessSite
) -> AsyncIterator[InProcessSite]:
    """Provide a site on a database that has all tables and no rows. It logs only errors."""
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger("error"))
    async with factory.open_store(load_settings(store=store_url)) as store:
        if not is_postgres(store_url):
            await change(store, "PRAGMA synchronous=OFF")
        await factory.use_patient_secret(store)
        with ThreadPoolExecutor(1) as threads:
            yield kind(store, threads, folder)

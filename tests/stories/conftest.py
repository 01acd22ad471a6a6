"""Provide a site for each story, on the RabbitMQ of the test run."""

import json
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from datetime import datetime
from pathlib import Path
from typing import Protocol

import pytest

from frontends.local.rabbitmq import Broker
from handlers.program.publishers import Publishers
from messages.message import GROUPS
from tests.helpers.broker_users import broker_user
from tests.helpers.mail_sink import MailSink
from tests.helpers.site import site_on
from tests.stories.mails import PORTAL
from tests.stories.system import RunningSystem, run_system


class Settle(Protocol):
    """Opens a site whose story begins at a moment.

    ``senders`` are further broker users and the kinds that each may send (rule 61); ``settings`` are further variables.
    """

    async def __call__(
        self, begins_at: datetime, *, senders: Mapping[str, Sequence[str]] | None = None, **settings: str
    ) -> RunningSystem: ...


@pytest.fixture
async def settle(
    rabbitmq: Broker, amqp_url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[Settle]:
    """Provide a function that starts a site on SQLite. The site stops at the end of the test."""
    async with _settling(rabbitmq, amqp_url, tmp_path, monkeypatch, store=None) as settle:
        yield settle


@pytest.fixture
async def settle_on_postgres(
    rabbitmq: Broker, amqp_url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, fresh_postgres_url: str
) -> AsyncIterator[Settle]:
    """Provide a function that starts a site on PostgreSQL."""
    async with _settling(rabbitmq, amqp_url, tmp_path, monkeypatch, store=fresh_postgres_url) as settle:
        yield settle


@asynccontextmanager
async def _settling(
    broker: Broker, amqp_url: str, folder: Path, monkeypatch: pytest.MonkeyPatch, *, store: str | None
) -> AsyncIterator[Settle]:
    async with AsyncExitStack() as stack:

        async def settled(
            begins_at: datetime, *, senders: Mapping[str, Sequence[str]] | None = None, **settings: str
        ) -> RunningSystem:
            sink = await stack.enter_async_context(MailSink())
            site = site_on(broker, amqp_url, folder, store)
            table = {**site.publishers, **{user: tuple(kinds) for user, kinds in (senders or {}).items()}}
            site.more |= {
                "PMP_TRANSPORT": "smtp",
                "PMP_SMTP_HOST": sink.host,
                "PMP_SMTP_PORT": str(sink.port),
                "PMP_PORTAL_URL": PORTAL,
                "PMP_PUBLISHERS": json.dumps(table),
                "PMP_SPEAKS_FOR": json.dumps(dict.fromkeys(table, GROUPS)),
                "PMP_AUDIT_KEY": "of this story alone",
                "PMP_PROGRAMME__MAILS_PER_RECIPIENT_HOUR": "30",
            } | settings
            for name, value in site.variables.items():
                monkeypatch.setenv(name, value)
            await site.declared()
            kinds_of = Publishers(table, dict.fromkeys(table, GROUPS)).kinds_of
            addresses = {
                user: await stack.enter_async_context(broker_user(user, kinds_of(user), amqp_url, site.management_url))
                for user in senders or {}
            }
            return await stack.enter_async_context(run_system(site, begins_at, sink, addresses))

        yield settled

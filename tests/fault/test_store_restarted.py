"""PostgreSQL stops or is killed under load. No message is lost or handled twice."""

import asyncio
from collections.abc import Iterator
from pathlib import Path

import pytest

from frontends.local.private import Say
from frontends.local.rabbitmq import Broker
from messages.ticket import TicketOpened
from tests.fault.load import accounted, each_once, settled, under_load
from tests.helpers.postgres import Database, postgres_with_template
from tests.helpers.site import site_on, until


@pytest.fixture(scope="module")
def postgres(say: Say) -> Iterator[Database]:
    """Provide a server for this module alone, because its tests stop it."""
    with postgres_with_template(say) as server:
        yield server


@pytest.mark.parametrize("signal_name", ["stop", "kill"])
async def test_a_postgresql_that_goes_away_under_load_loses_nothing(
    rabbitmq: Broker, amqp_url: str, postgres: Database, fresh_postgres_url: str, tmp_path: Path, signal_name: str
) -> None:
    """The worker waits and logs it. A message that was cut off at its commit has its effect once."""
    site = await site_on(rabbitmq, amqp_url, tmp_path, fresh_postgres_url).declared()
    server, load = postgres.started_here(), list[TicketOpened]()
    try:
        await site.start("worker")
        async with under_load(site.amqp_url, load):
            await until(lambda: settled(site.counted) > 100, "the load has begun")
            await asyncio.to_thread(getattr(server, signal_name))
        try:
            await until(lambda: bool(site.logged("store_away")), "the worker waits")
        finally:
            await asyncio.to_thread(server.start)
        await each_once(site, load)
        await accounted(site, len(load))
    finally:
        await site.stop_all()

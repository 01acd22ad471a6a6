"""The broker stops or is killed under load. No message is lost or handled twice."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, aclosing
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from frontends.local.private import Say
from frontends.local.rabbitmq import Broker, answers_amqp, private_rabbitmq
from messages.ticket import TicketOpened
from tests.fault.load import accounted, each_once, settled, under_load
from tests.helpers.servers import fresh_vhost
from tests.helpers.site import SubprocessSite, site_on, until
from workers.broker.database_marker import DatabaseMarker, new_id
from workers.recovery.ownership import inspect_host


@pytest.fixture(scope="module")
def rabbitmq(say: Say) -> Iterator[Broker]:
    """Provide a broker for this module alone, because its tests stop it."""
    with private_rabbitmq(say) as broker:
        yield broker


@pytest.fixture
async def postgres_site(rabbitmq: Broker, fresh_postgres_url: str, tmp_path: Path) -> AsyncIterator[SubprocessSite]:
    """Provide a second site on the same broker."""
    (tmp_path / "second").mkdir()
    with fresh_vhost(rabbitmq) as url:
        site = await site_on(rabbitmq, url, tmp_path / "second", fresh_postgres_url).declared()
        yield site
        await site.stop_all()


@pytest.mark.release_except("kill")
@pytest.mark.parametrize("signal_name", ["stop", "kill"])
async def test_a_broker_that_goes_away_under_load_loses_nothing(
    file_site: SubprocessSite, postgres_site: SubprocessSite, rabbitmq: Broker, signal_name: str
) -> None:
    """Publisher and worker connect again by themselves. Every message has its effect once.

    The start of a broker takes long, so the sites of both engines live through the same one.
    """
    loads: list[tuple[SubprocessSite, list[TicketOpened]]] = [(file_site, []), (postgres_site, [])]
    address = urlsplit(rabbitmq.amqp_url)
    await asyncio.gather(file_site.start(), postgres_site.start())
    async with AsyncExitStack() as publishing:
        for site, load in loads:
            await publishing.enter_async_context(under_load(site.amqp_url, load))
        await until(lambda: all(settled(site.counted) > 100 for site, _ in loads), "the load has begun")
        idle_host = publishing.enter_context(fresh_vhost(rabbitmq))  # no process would mark it again
        async with aclosing(DatabaseMarker(idle_host)) as mark:
            owner = await mark.claim(new_id())
        await asyncio.to_thread(getattr(rabbitmq, signal_name))
        assert not answers_amqp(address.hostname, address.port)
        await asyncio.to_thread(rabbitmq.start)
        assert (await inspect_host(idle_host)).owner == owner
    for site, load in loads:
        await each_once(site, load)
        await accounted(site, len(load))

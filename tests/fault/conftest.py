"""Provide a site for each fault test, and stop its processes at the end."""

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from pathlib import Path

import pytest

from frontends.local.rabbitmq import Broker
from tests.helpers.failover import start_primary
from tests.helpers.site import SubprocessSite, site_on


@pytest.fixture
async def site(rabbitmq: Broker, amqp_url: str, tmp_path: Path, store_url: str) -> AsyncIterator[SubprocessSite]:
    """Provide a site, once for each database engine."""
    site = await site_on(rabbitmq, amqp_url, tmp_path, store_url).declared()
    yield site
    await site.stop_all()


@pytest.fixture
async def file_site(rabbitmq: Broker, amqp_url: str, tmp_path: Path) -> AsyncIterator[SubprocessSite]:
    """Provide a site on SQLite, for tests in which the engine does not matter."""
    site = await site_on(rabbitmq, amqp_url, tmp_path).declared()
    yield site
    await site.stop_all()


@pytest.fixture
async def primary(file_site):
    async with AsyncExitStack() as stack:
        yield await start_primary(file_site, stack)


@pytest.fixture
async def any_primary(site):
    async with AsyncExitStack() as stack:
        yield await start_primary(site, stack)

"""Run each test of this folder on both database engines."""

import asyncio
import threading
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, closing
from dataclasses import dataclass, field
from pathlib import Path
from unittest.mock import patch

import pytest

from store.contract import Store
from store.engines.postgres import _check_server, open_postgres
from store.engines.sqlite import open_sqlite
from tests.helpers.reused_database import ReusedDatabase

OpenStore = Callable[[], Awaitable[Store]]
_check_results: dict[str, bool] = {}


@pytest.fixture(scope="session")
def reused_database(postgres):
    with closing(ReusedDatabase(postgres)) as database:
        yield database


@pytest.fixture
def fresh_postgres_url(reused_database):
    """Provide a database that has all tables and no rows. Here it is mostly the one of the test before."""
    with reused_database.lent() as url:
        yield url


@pytest.fixture
async def open_store(store_url: str) -> AsyncIterator[OpenStore]:
    """Provide a function that opens the same store again, as another process does."""
    async with AsyncExitStack() as opened:

        async def open_one() -> Store:
            store: Store
            if store_url.startswith("postgres"):
                store = await open_postgres(store_url, connections=3)
            else:
                store = await open_sqlite(Path(store_url))
            opened.push_async_callback(store.close)
            return store

        yield open_one


@pytest.fixture
async def store(open_store: OpenStore) -> Store:
    """Return an empty store with all tables."""
    with patch("store.engines.postgres._check_server", _check_server_once):
        return await open_store()


async def _check_server_once(url, *arguments):
    """Check a reused database only for its first test, because the check needs a connection of its own."""
    if url not in _check_results:
        _check_results[url] = await _check_server(url, *arguments)
    return _check_results[url]


@dataclass
class Gate:
    """Hold a transaction open until the test lets it go on."""

    blocks_the_thread: bool
    loop: asyncio.AbstractEventLoop = field(default_factory=asyncio.get_running_loop)
    reached: asyncio.Event = field(default_factory=asyncio.Event)
    _thread_goes: threading.Event = field(default_factory=threading.Event)
    _task_goes: asyncio.Event = field(default_factory=asyncio.Event)

    async def hold(self) -> None:
        """Report that the transaction is here, and wait until the gate opens."""
        self.loop.call_soon_threadsafe(self.reached.set)
        if self.blocks_the_thread:  # SQLite runs a transaction in its own thread, which cannot pause a task.
            assert self._thread_goes.wait(20)
        else:
            await asyncio.wait_for(self._task_goes.wait(), 20)

    def open(self) -> None:
        """Let the transaction continue."""
        self._thread_goes.set()
        self._task_goes.set()


@pytest.fixture
async def gate(store_url: str) -> AsyncIterator[Gate]:
    """Provide a gate that is open at the end of the test."""
    gate = Gate(blocks_the_thread=not store_url.startswith("postgres"))
    yield gate
    gate.open()

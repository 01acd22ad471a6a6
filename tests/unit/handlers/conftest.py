"""Fixtures that open a bench for handlers."""

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any, Protocol

import pytest

from tests.unit.handlers.bench import HandlerBench, open_bench


class OpenBench(Protocol):
    """Opens a bench on an empty store for a programme of these numbers."""

    async def __call__(self, **numbers: Any) -> HandlerBench:
        """Return the bench. It is closed when the test ends."""


@pytest.fixture
async def bench_of(tmp_path: Path) -> AsyncIterator[OpenBench]:
    async with AsyncExitStack() as opened:

        async def open_one(**numbers: Any) -> HandlerBench:
            bench = await open_bench(tmp_path / "pmp.db", **numbers)
            opened.push_async_callback(bench.store.close)
            return bench

        yield open_one


@pytest.fixture
async def bench(bench_of: OpenBench) -> HandlerBench:
    """Return a bench for a programme with the default numbers."""
    return await bench_of()

"""Let people go before bulk work: files, imports, the projection and sweeps.

A task marks itself with ``bulk_work``. All other work counts as work that somebody waits for.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field

from store.long_reads import long_reads

QUIET_SECONDS = 0.003
"""The steps of one request follow each other within this time. A writer in another process tries the lock more often."""
_CREDIT_SECONDS_MAX = 1.0  # Enough for the requests that gather behind the largest file.
_LONG_SECONDS = 0.02  # After a shorter write, a pause would cost bulk work more than it gives to others.
_PAUSE_SHARE, _PAUSE_SECONDS_MAX = 0.05, 0.05  # On a busy machine, another process may need so long to take the lock.

_is_bulk = ContextVar("is_bulk", default=False)


@contextmanager
def bulk_work(*, reads_long: bool = False) -> Iterator[None]:
    """Mark what this task does, and the tasks that it creates. With ``reads_long``, its reads do not delay those of messages."""
    bulk = _is_bulk.set(True)
    try:
        with long_reads(reads_long):
            yield
    finally:
        _is_bulk.reset(bulk)


@contextmanager
def awaited_work() -> Iterator[None]:
    """Suspend ``bulk_work`` while this task holds something that requests wait for. It must not give way to them then."""
    bulk = _is_bulk.set(False)
    try:
        yield
    finally:
        _is_bulk.reset(bulk)


def is_bulk() -> bool:
    """Tell whether this task does bulk work."""
    return _is_bulk.get()


@dataclass(slots=True)
class Precedence:
    """Admits one bulk write at a time, when no other work uses the store. So other work waits for one bulk write at most.

    Bulk work never starves, because in all it gives way no longer than it has written.
    """

    is_request_open: Callable[[], bool] = lambda: False
    """Tells of work that will soon need the store, such as a login whose password is being hashed."""
    _turn: asyncio.Lock = field(default_factory=asyncio.Lock)
    _urgent: int = 0
    _quiet_at: float = 0.0
    _credit_seconds: float = 0.0

    def is_anybody_waiting(self) -> bool:
        """Tell whether other work uses the store, or waits for it."""
        return self._urgent > 0

    @contextmanager
    def urgent(self) -> Iterator[None]:
        """Keep bulk writes waiting during this transaction, and for a moment after it."""
        self._urgent += 1
        try:
            yield
        finally:
            self._urgent -= 1
            self._quiet_at = time.monotonic() + QUIET_SECONDS

    @asynccontextmanager
    async def bulk_turn(self) -> AsyncIterator[None]:
        """Wait until a bulk write may begin."""
        async with self._turn:
            until = time.monotonic() + self._credit_seconds
            while (now := time.monotonic()) < until and not self._is_quiet(now):  # noqa: ASYNC110 - quiet is a span of time
                await asyncio.sleep(QUIET_SECONDS)
            try:
                yield
            finally:
                ended = time.monotonic()
                self._credit_seconds = min(max(until - now, 0) + ended - now, _CREDIT_SECONDS_MAX)
                if ended - now > _LONG_SECONDS:
                    self._quiet_at = ended + min(max((ended - now) * _PAUSE_SHARE, QUIET_SECONDS), _PAUSE_SECONDS_MAX)

    def _is_quiet(self, now: float) -> bool:
        return not (self._urgent or now < self._quiet_at or self.is_request_open())

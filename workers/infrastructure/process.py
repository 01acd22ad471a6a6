"""Start a process, wait for its database (the store), and exit when a handler is stuck."""

import asyncio
import gc
import os
import sys
import threading
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager, contextmanager
from typing import NamedTuple

import structlog
from tenacity import RetryCallState, stop_after_delay

from messages.errors import StoreAway
from store.contract import Store
from store.engines import age
from store.engines.standby import ConnectedToStandby
from store.recovery import identity
from workers.infrastructure.priority import seconds_without_cpu
from workers.infrastructure.retry import retrying

log = structlog.get_logger("pmp.start")

type StoreOpener = Callable[[], AbstractAsyncContextManager[Store]]
"""A function that opens the database as an async context manager."""

_GC_THRESHOLD = 50_000
"""More objects than a batch or a projection step holds. With Python's 700, garbage collection took a sixth of the time."""
_SWITCH_SECONDS = 0.0002
"""How long a thread waits while another one computes. SQLite's thread waits so long for each row. Python's default is 5 ms."""
EXIT_CODE = 70  # EX_SOFTWARE: the supervisor starts the process again


def run(main: Coroutine[None, None, None]) -> None:
    """Run a coroutine to its end."""
    with asyncio.Runner(loop_factory=find_loop_factory()) as runner:
        runner.run(main)


def find_loop_factory() -> Callable[[], asyncio.AbstractEventLoop] | None:
    """Return the factory of uvloop's loop if it is installed (the extra ``fast``), or None for asyncio's own."""
    try:
        import uvloop  # noqa: PLC0415 - only where a loop is wanted, and only where it is installed
    except ImportError:
        return None
    return uvloop.new_event_loop


def tune_interpreter() -> None:
    """Collect garbage less often and without the current objects. Switch threads more often. Call this after start-up."""
    sys.setswitchinterval(_SWITCH_SECONDS)
    gc.collect()
    gc.freeze()
    gc.set_threshold(_GC_THRESHOLD, 10, 10)


@asynccontextmanager
async def open_migrated_store(
    open_store: StoreOpener,
    patience_seconds: float,
    prepare: Callable[[Store], Awaitable[None]] | None = None,
    *,
    waits_for_primary: bool = True,
) -> AsyncIterator[Store]:
    """Open the database, migrate it and call ``prepare``. Retry while it is locked or unavailable. Close it at the end.

    A database that had no tables is flagged as newly created, because it may stand in for one whose disk is missing.
    Without ``waits_for_primary``, a standby is an error at once.

    Raises:
        StoreAway: it was locked or unavailable for too long.
    """
    is_new = False
    async with AsyncExitStack() as final_cleanup:

        async def attempt() -> Store:
            nonlocal is_new
            async with AsyncExitStack() as attempt_cleanup:
                store = await attempt_cleanup.enter_async_context(open_store())
                # A database without applied migrations is new. Ask before migrating, and remember that across retries.
                is_new = is_new or not await store.read(age.applied_migrations)
                await store.migrate()
                if is_new:
                    await store.write(identity.flag_as_created)
                if prepare is not None:
                    await prepare(store)
                await final_cleanup.enter_async_context(attempt_cleanup.pop_all())  # Success: keep the database open.
            return store

        temporary_errors = (StoreAway, ConnectedToStandby) if waits_for_primary else (StoreAway,)
        try:
            retry = retrying(*temporary_errors, stop=stop_after_delay(patience_seconds), on_failure=_log_wait)
            store: Store = await retry(attempt)
        except temporary_errors as error:
            waited = f"Could not connect to the database within {patience_seconds:g} s (PMP_STORE_PATIENCE_SECONDS)."
            raise StoreAway(f"{waited} {error}") from error
        yield store


def _log_wait(state: RetryCallState) -> None:
    error = state.outcome.exception() if state.outcome is not None else None
    log.warning("waits_for_store", reason=str(error))


class _Times(NamedTuple):
    """Three clocks in seconds: elapsed time, CPU time used, and time spent waiting for a CPU."""

    wall: float
    cpu: float
    without_cpu: float

    @classmethod
    def now(cls) -> _Times:
        return cls(time.monotonic(), time.process_time(), seconds_without_cpu())


class Watchdog:
    """Ends the process when a handler takes too long. It runs in a thread, because the event loop itself may be stuck.

    Only this works for every cause: an endless loop, a native call, a dead disk. RabbitMQ then delivers the messages again, and
    each is handled alone. After its counted attempts a message is a dead letter.

    Its clock stands still while the process gets no CPU, because no message is to blame for that.
    """

    def __init__(self, limit_seconds: float, *, look_seconds: float = 1.0) -> None:
        self._limit_seconds = limit_seconds
        self._poll_seconds = look_seconds
        self._deadlines: dict[int, float] = {}
        self._last_token = 0
        self._counted_seconds = 0.0
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._watch, name="watchdog", daemon=True)

    def __enter__(self) -> Watchdog:
        """Start the thread."""
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        """End the thread."""
        self._ended.set()
        self._thread.join()

    @contextmanager
    def limit(self) -> Iterator[None]:
        """End the process if the block takes longer than the limit."""
        self._last_token += 1
        token = self._last_token
        # The counted time may lag by one poll interval.
        self._deadlines[token] = self._counted_seconds + self._poll_seconds + self._limit_seconds
        try:
            yield
        finally:
            del self._deadlines[token]

    def _watch(self) -> None:
        before = _Times.now()
        while not self._ended.wait(self._poll_seconds):
            after = _Times.now()
            # If this thread woke up late, the process was stopped or throttled. That counts only if it used the CPU.
            starved_seconds = max(after.without_cpu - before.without_cpu, 0)
            unstarved_seconds = self._poll_seconds - starved_seconds
            cpu_seconds = after.cpu - before.cpu
            wall_seconds = after.wall - before.wall
            self._counted_seconds += min(max(cpu_seconds, unstarved_seconds), wall_seconds)
            before = after
            if any(deadline < self._counted_seconds for deadline in list(self._deadlines.values())):
                log.critical("handler_is_stuck")
                os._exit(EXIT_CODE)

"""Run the background services of a process until it stops, and back off each service that fails.

A component (``part``) is a service, consumer, scheduled job or health check, named by the text of its ``AlertKey``. Its
failures are stored in the database, where they become operator alerts. A ``Transient`` error, such as an unavailable
broker, is only logged and retried.
"""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta

import structlog

from handlers.operations.alert_keys import COMPONENT_FAILS, AlertKey
from messages.errors import Misconfigured, Transient
from store.contract import Store
from store.operations import failures as failure_table
from workers.infrastructure.logs import list_frames

log = structlog.get_logger("pmp.failures")

_PAUSE_SECONDS_MAX = 300.0
_REST_SECONDS = 60.0


@dataclass(slots=True)
class FailureTracker:
    """Tracks the components of this process that fail. `pmp status` lists them."""

    store: Store
    clock: Callable[[], datetime]
    machine: str
    """The name of this process, as ``HOST:PID``."""
    _counts: dict[str, int] = field(default_factory=dict)
    """Consecutive failures by component. One that has not run yet is missing: an earlier process may have stored a failure."""
    _paused_until: dict[str, datetime] = field(default_factory=dict)

    def is_paused(self, part: str) -> bool:
        """Return whether the component has failed and must still wait. A clock that was set back ends the pause."""
        now = self.clock()
        return now < self._paused_until.get(part, now) <= now + timedelta(seconds=_PAUSE_SECONDS_MAX)

    async def record(self, part: str, error: Exception) -> float:
        """Log and store a failure. Return the seconds to wait: 1 at first, then twice as many each time, 300 at most."""
        count = self._counts.get(part, 0) + 1
        self._counts[part] = count
        frames = list_frames(error)
        log.error("part_failed", role=part, error=type(error).__name__, where=frames)
        now = self.clock()
        pause_seconds = _backoff_seconds(count, first=1.0, limit=_PAUSE_SECONDS_MAX)
        self._paused_until[part] = now + timedelta(seconds=pause_seconds)
        # Only the text of a configuration error is known to be free of personal data.
        text = str(error) if isinstance(error, Misconfigured) else f"{type(error).__name__} at {frames[-1]}"
        with suppress(Exception):  # The store itself may have failed. Then only the log has the failure.
            await self.store.write(lambda tx: failure_table.record(tx, part, text, now))
        return pause_seconds

    async def report(self, part: str, fault: str | None) -> None:
        """Store the result of a health check: an error message without personal data, or None if the check passed."""
        if fault is None:
            await self.clear(part)
            return
        self._counts[part] = self._counts.get(part, 0) + 1
        log.error("check_failed", role=part, reason=fault)
        await self.store.write(lambda tx: failure_table.record(tx, part, fault, self.clock()))

    async def keep(self, part: str) -> None:
        """Keep this process's last result of a health check that could not run, so that its alert neither begins nor ends."""
        if self._counts.get(part):
            await self.store.write(lambda tx: failure_table.renew(tx, part, self.clock()))

    async def clear(self, part: str) -> None:
        """End the failure of a component that works again."""
        count = self._counts.get(part)
        if count is None:
            count = await self.store.read(lambda tx: failure_table.count(tx, part))
        if count:
            await self.store.write(lambda tx: failure_table.end(tx, part, self.clock()))
        self.reset(part)

    def reset(self, part: str) -> None:
        """Forget the pauses of a component whose failure was ended in the store by its own transaction."""
        self._counts[part] = 0
        self._paused_until.pop(part, None)


class WakeSignal:
    """Tells the service loops of this process that new work is in the outbox. ``workers.broker.wake`` tells other processes."""

    def __init__(self) -> None:
        self._events: list[asyncio.Event] = []

    def send(self) -> None:
        """Wake every loop."""
        for event in self._events:
            event.set()

    def subscribe(self) -> asyncio.Event:
        """Return a new event that each signal sets."""
        self._events.append(asyncio.Event())
        return self._events[-1]


async def run_until_stopped(
    name: str,
    run_once: Callable[[], Awaitable[int]],
    *,
    stopping: asyncio.Event,
    failures: FailureTracker,
    wake_signal: WakeSignal | None = None,
    due_signal: WakeSignal | None = None,
    poll_seconds: float = 1.0,
) -> None:
    """Call a function again and again until the process stops.

    The function returns how much work it found. After 0 the loop waits for the signal or until the poll time is over.
    A ``due_signal`` is sent every second while the loop has work. With one, the loop itself polls only once a minute.

    Raises:
        Misconfigured: trying again cannot help. After any other error the loop waits and tries again.
    """
    woken = wake_signal.subscribe() if wake_signal else asyncio.Event()
    is_due = due_signal.subscribe() if due_signal else asyncio.Event()
    component = AlertKey(alert=COMPONENT_FAILS, subject=f"service {name}", machine=failures.machine).text
    transient_errors = 0
    while not stopping.is_set():
        woken.clear()
        is_due.clear()
        try:
            work_count = await run_once()
            await failures.clear(component)
        except Misconfigured:
            raise
        except Transient as error:
            transient_errors += 1
            log.warning("service_away", role=name, error=type(error).__name__, reason=str(error))
            await wait_for_any(stopping, seconds=_backoff_seconds(transient_errors, first=0.5, limit=15.0))
        except Exception as error:  # noqa: BLE001 - a bug in one service must not end the others
            await wait_for_any(stopping, seconds=await failures.record(component, error))
        else:
            transient_errors = 0
            if not work_count:
                await wait_for_any(stopping, woken, is_due, seconds=_REST_SECONDS if due_signal else poll_seconds)


async def run_together(*parts: Coroutine[None, None, None]) -> None:
    """Run one or more coroutines until all end or one fails.

    Unlike a task group, this raises the error unwrapped, because callers catch it by type.
    """
    tasks = [asyncio.create_task(coroutine) for coroutine in parts]
    try:
        await asyncio.gather(*tasks)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)


async def wait_for_any(*events: asyncio.Event, seconds: float) -> None:
    """Wait until one of the events is set or the time is over."""
    waits = [asyncio.ensure_future(event.wait()) for event in events]
    try:
        await asyncio.wait(waits, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for wait in waits:
            wait.cancel()


def _backoff_seconds(failure_count: int, *, first: float, limit: float) -> float:
    doublings = min(failure_count - 1, 30)  # The cap prevents an overflow.
    return min(first * 2.0**doublings, limit)

"""Run the tasks of a process until it stops, and pause each task that fails."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta

import structlog

from messages.errors import Misconfigured, Transient
from store.contract import Store
from store.operations import failures as failure_table
from workers.infrastructure.logs import places

log = structlog.get_logger("pmp.failures")

_PAUSE_SECONDS_MAX = 300.0


@dataclass(slots=True)
class Failures:
    """The parts of this process that fail: sweeps, consumers and services. `pmp status` lists them."""

    store: Store
    clock: Callable[[], datetime]
    machine: str
    _counts: dict[str, int] = field(default_factory=dict)
    """Failures in a row. A part is missing until it has run once: an earlier process may have recorded a failure."""
    _paused_until: dict[str, datetime] = field(default_factory=dict)

    def is_paused(self, part: str) -> bool:
        """Tell whether the part has failed and must still wait. A clock that was set back ends the pause."""
        now = self.clock()
        return now < self._paused_until.get(part, now) <= now + timedelta(seconds=_PAUSE_SECONDS_MAX)

    async def record(self, part: str, error: Exception) -> float:
        """Log and store a failure. Return the seconds to wait: 1 at first, then twice as many each time, 300 at most."""
        count = self._counts[part] = self._counts.get(part, 0) + 1
        where = places(error)
        log.error("part_failed", role=part, error=type(error).__name__, where=where)
        now, pause_seconds = self.clock(), _pause_seconds(count, first=1.0, most=_PAUSE_SECONDS_MAX)
        self._paused_until[part] = now + timedelta(seconds=pause_seconds)
        text = f"{type(error).__name__} at {where[-1]}"
        with suppress(Exception):  # The store itself may have failed. Then only the log has the failure.
            await self.store.write(lambda tx: failure_table.record(tx, part, text, now))
        return pause_seconds

    async def report(self, part: str, fault: str | None) -> None:
        """Store the result of a regular check: a sentence without values, or None if all is well."""
        if fault is None:
            await self.clear(part)
            return
        self._counts[part] = self._counts.get(part, 0) + 1
        log.error("check_failed", role=part, reason=fault)
        await self.store.write(lambda tx: failure_table.record(tx, part, fault, self.clock()))

    async def clear(self, part: str) -> None:
        """End the failure of a part that works again."""
        count = self._counts.get(part)
        if count is None:
            count = await self.store.read(lambda tx: failure_table.count(tx, part))
        if count:
            await self.store.write(lambda tx: failure_table.end(tx, part, self.clock()))
        self.reset(part)

    def reset(self, part: str) -> None:
        """Forget the pauses of a part whose failure was ended in the store by its own transaction."""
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
    failures: Failures,
    wake_signal: WakeSignal | None = None,
    poll_seconds: float = 1.0,
) -> None:
    """Call a function again and again until the process stops.

    The function returns how much work it found. After 0 the loop waits for the signal or until the poll time is over.

    Raises:
        Misconfigured: trying again cannot help. After any other error the loop waits and tries again.
    """
    woken = wake_signal.subscribe() if wake_signal else asyncio.Event()
    part, times_away = f"service {name} on {failures.machine}", 0
    while not stopping.is_set():
        woken.clear()
        try:
            found = await run_once()
            await failures.clear(part)
        except Misconfigured:
            raise
        except Transient as error:
            times_away += 1
            log.warning("service_away", role=name, error=type(error).__name__, reason=str(error))
            await wait_for_any(stopping, seconds=_pause_seconds(times_away, first=0.5, most=15.0))
        except Exception as error:  # noqa: BLE001 - a bug in one service must not end the others
            await wait_for_any(stopping, seconds=await failures.record(part, error))
        else:
            times_away = 0
            if not found:
                await wait_for_any(stopping, woken, seconds=poll_seconds)


async def run_together(*parts: Coroutine[None, None, None]) -> None:
    """Run the parts until all end or one fails. Unlike a task group, raise its error as it is, because callers go by its type."""
    tasks = [asyncio.create_task(part) for part in parts]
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


def _pause_seconds(times: int, *, first: float, most: float) -> float:
    return min(first * 2.0 ** min(times - 1, 30), most)

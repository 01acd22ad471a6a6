"""Let the threads of bulk work pause while somebody waits for this process.

Only one thread at a time runs Python. A request gives up that right at each statement, row and network call, and then waits
for a thread that computes. So it is not enough to parse a file in another thread: that thread must also step aside.
"""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import ParamSpec, TypeVar

from store.precedence import QUIET_SECONDS, bulk_work, is_bulk

Parameters = ParamSpec("Parameters")
T = TypeVar("T")

_PAUSE_FACTOR = 3  # So bulk work gets a quarter of the time, however busy the process is.
_PAUSE_SECONDS_MAX = 3.0  # Longer than the transaction of the largest file.


@dataclass(slots=True)
class _Foreground:
    """The work that others step aside for."""

    running: set[object]
    locking: set[object]
    aside: list[object]
    """Running work that now waits for a background thread."""
    quiet_at: float = 0.0


class _Thread(threading.local):
    """Whether this thread works in the background, and for how long it may pause."""

    is_background = False
    credit_seconds = 0.0
    counted_at = 0.0


_foreground, _thread = _Foreground(set(), set(), []), _Thread()
_own: ContextVar[object] = ContextVar("own_foreground", default=None)


@contextmanager
def foreground() -> Iterator[None]:
    """Keep the background threads pausing during this block, and for a moment after it."""
    _foreground.running.add(token := object())
    outer = _own.set(token)
    try:
        yield
    finally:
        _own.reset(outer)
        _foreground.quiet_at = time.monotonic() + QUIET_SECONDS
        _foreground.running.discard(token)


@contextmanager
def long_read() -> Iterator[None]:
    """Make a request's reads bulk work. The request leaves the foreground meanwhile, or they would pause for it."""
    _foreground.aside.append(token := _own.get())
    try:
        with bulk_work(reads_long=True):
            yield
    finally:
        _foreground.aside.remove(token)


@contextmanager
def holding_lock() -> Iterator[None]:
    """Keep the background threads pausing while bulk work holds a lock, because whoever comes next waits for its end.

    They do not count this pause, since bulk work goes on during it.
    """
    _foreground.locking.add(token := object())
    try:
        yield
    finally:
        _foreground.locking.discard(token)


def in_background(function: Callable[Parameters, T], /, *arguments: Parameters.args, **named: Parameters.kwargs) -> T:
    """Call a function that may pause in ``give_way``. The calling thread must hold nothing that others wait for."""
    _thread.is_background = True
    try:
        return function(*arguments, **named)
    finally:
        _thread.is_background = False


async def off_the_loop(function: Callable[[], T]) -> T:
    """Compute for bulk work without blocking the event loop.

    A transaction may await this, because on SQLite it has its own thread anyway. Its function must then not call ``give_way``.
    """
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return function()
    return await asyncio.to_thread(in_background, function) if is_bulk() else function()


def give_way() -> None:
    """Pause while there is work in the foreground. Outside ``in_background``, do nothing."""
    if not _thread.is_background:
        return
    if _foreground.locking:
        _sleep_while(lambda: bool(_foreground.locking), time.monotonic() + _PAUSE_SECONDS_MAX)
    if not is_busy():
        return
    worked = time.thread_time() - _thread.counted_at  # A thread that waits for its next job earns no pause.
    until = time.monotonic() + min(_thread.credit_seconds + worked * _PAUSE_FACTOR, _PAUSE_SECONDS_MAX)
    _sleep_while(is_busy, until)
    _thread.counted_at, _thread.credit_seconds = time.thread_time(), until - time.monotonic()


def giving_way(items: Iterable[T], every: int = 32) -> Iterator[T]:
    """Yield the items, and give way after every so many. These should take less than a millisecond."""
    for place, item in enumerate(items, start=1):
        yield item
        if not place % every:
            give_way()


def _sleep_while(is_true: Callable[[], bool], until: float) -> None:
    while is_true() and time.monotonic() < until:
        time.sleep(QUIET_SECONDS)


def is_busy() -> bool:
    """Tell whether there is work in the foreground."""
    return bool(_foreground.running.difference(_foreground.aside)) or time.monotonic() < _foreground.quiet_at

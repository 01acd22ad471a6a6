"""Supervise servers: if one ends unexpectedly, report the cause to operators and stop the process, so that it is restarted.

Throughout this module, ``stopping`` is the event that is set when the process begins to shut down.
"""

import asyncio
import signal
import socket
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Final

import structlog

from messages.errors import PmpError, Transient
from workers.broker.intake import CHECK_SECONDS
from workers.infrastructure.logs import find_code_location
from workers.infrastructure.service_loop import wait_for_any

log = structlog.get_logger("pmp.web")

type Work = Coroutine[None, None, None]
type ReportEnd = Callable[[str], Awaitable[object]]

_REPORT_SECONDS: Final = 10.0
"""The time limit for reporting the cause. The restart matters more than the report."""


async def until_stopped_or_closed(listening: socket.socket, stopping: asyncio.Event) -> None:
    """Return when the process stops. This polls, because the event loop closes a listener silently after a fatal error.

    Raises:
        Transient: the socket takes no connections any more.
    """
    while not stopping.is_set():
        if not _is_listening(listening):
            raise Transient("Its port was closed.")
        await wait_for_any(stopping, seconds=CHECK_SECONDS)


def _is_listening(listening: socket.socket) -> bool:
    try:
        return bool(listening.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN))
    except OSError:
        return listening.fileno() >= 0  # macOS does not have the option


async def run_until(stopping: asyncio.Event, work: Work) -> None:
    """Run work, and cancel it when the process stops."""
    task = asyncio.create_task(work)
    stop = asyncio.create_task(stopping.wait())
    try:
        done, _ = await asyncio.wait([task, stop], return_when=asyncio.FIRST_COMPLETED)
    finally:
        task.cancel()
        stop.cancel()
        await asyncio.wait([task, stop])
    if task in done:
        task.result()


async def supervise(name: str, work: Work, stopping: asyncio.Event, report_end: ReportEnd) -> None:
    """Run a coroutine that must last until the process stops. If it ends earlier, log and report the cause, and raise it.

    The first argument names the server for operators. ``report_end`` gets the sentence that explains why it ended.
    """
    task = asyncio.create_task(work)
    try:
        await asyncio.wait([task])
    finally:
        task.cancel()
        await asyncio.wait([task])
    error = None if task.cancelled() else task.exception()
    if not stopping.is_set():
        error = error or Transient("Its task ended without an error.")
        cause = str(error) if isinstance(error, PmpError) else f"{type(error).__name__} at {find_code_location(error)}"
        text = f"{name} has stopped: {cause.removesuffix('.')}"
        log.critical("server_ended", reason=text)
        with suppress(PmpError, TimeoutError):
            await asyncio.wait_for(report_end(text), _REPORT_SECONDS)
    if error is not None:
        raise error


@asynccontextmanager
async def supervise_all(
    coroutines: Mapping[str, Work], stopping: asyncio.Event, report_end: ReportEnd
) -> AsyncIterator[None]:
    """Run one or more named coroutines while the block runs, and then set ``stopping``.

    If one ends earlier, the process shuts down as on SIGTERM, so that its other roles finish their messages. The block then
    raises that coroutine's error.
    """

    def stop_process(_: object) -> None:
        if not stopping.is_set():
            stopping.set()
            signal.raise_signal(signal.SIGTERM)

    tasks = [asyncio.create_task(supervise(name, work, stopping, report_end)) for name, work in coroutines.items()]
    for task in tasks:
        task.add_done_callback(stop_process)
    try:
        yield
    finally:
        stopping.set()
        await asyncio.wait(tasks)
        await asyncio.gather(*tasks)

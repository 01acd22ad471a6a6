"""The child process that does a worker's bulk work. ``bulk_process`` starts it, and says how the two talk."""

from __future__ import annotations

import asyncio
import os
import pickle
import signal
import sys
import threading
from collections.abc import Callable, Collection
from contextlib import suppress
from functools import partial
from typing import BinaryIO

import structlog

from messages.errors import Misconfigured, Transient
from workers.infrastructure import logs
from workers.infrastructure.priority import lower_priority
from workers.infrastructure.process import EXIT_CODE, run, tune_interpreter
from workers.infrastructure.service_loop import wait_for_any
from workers.settings import Settings
from workers.startup.bulk_process import STATE_SECONDS, WAKE_BACKLOG, Report, State
from workers.startup.bulk_work import BulkWork
from workers.startup.process import Process, open_process

log = structlog.get_logger("pmp")

_DRAIN_SHARE = 0.8  # In the rest of the parent's deadline, an unfinished file is given back.


def main() -> int:
    """Work until SIGTERM, or until the parent is gone. Return the exit code."""
    logs.configure(process="bulk")
    report = partial(_send, os.fdopen(os.dup(1), "wb"))
    os.dup2(2, 1)  # Nothing else may write to the parent.
    with suppress(EOFError):
        settings, roles, parent_machine = pickle.load(sys.stdin.buffer)  # noqa: S301 - only our parent writes there
        threading.Thread(target=_end_with_parent, daemon=True).start()
        try:
            run(_work(settings, roles, parent_machine, report))
        except Misconfigured as error:
            report(error)
        except Exception as error:  # noqa: BLE001 - Python's traceback could show the values of a message
            reason = str(error) if isinstance(error, Transient) else ""
            log.error("bulk_process_failed", error=type(error).__name__, where=logs.places(error), reason=reason)
        else:
            return 0
    return EXIT_CODE


async def _work(
    settings: Settings, roles: Collection[str], parent_machine: str, report: Callable[[Report], None]
) -> None:
    # Only the parent has a heartbeat. Under its name, a failure counts while the parent runs, and the next child can end it.
    async with open_process(settings, machine=parent_machine) as process:
        process.processor.count = report
        process.processor.wake = partial(_wake, process, report)
        work = BulkWork(process, roles)
        asyncio.get_running_loop().add_signal_handler(WAKE_BACKLOG, work.wake_backlog)
        await process.begin(work.consumers)
        work.start()
        ready = process.start_until_exit(_get_ready(work, report))
        process.start(_show_life(process, lambda: report(State(work.consuming(), is_ready=ready.done()))))
        await process.until_done(settings.drain_seconds * _DRAIN_SHARE)


def _wake(process: Process, report: Callable[[Report], None]) -> None:
    process.new_work.send()
    report("new_work")


async def _get_ready(work: BulkWork, report: Callable[[Report], None]) -> None:
    """Lower the priority last, so that a busy machine does not delay the start."""
    await work.until_ready()
    tune_interpreter()
    lower_priority()
    report(State(work.consuming(), is_ready=True))


async def _show_life(process: Process, report_state: Callable[[], None]) -> None:
    """Report until the process stops, and end it if its event loop is stuck. systemd watches only the parent."""
    while not process.stopping.is_set():
        report_state()
        # This timer counts CPU time. It also ends a native call that keeps the watchdog's thread from running.
        signal.setitimer(signal.ITIMER_PROF, process.settings.handler_seconds + 2 * STATE_SECONDS)
        with process.watchdog.limit():
            await wait_for_any(process.stopping, seconds=STATE_SECONDS)
    signal.setitimer(signal.ITIMER_PROF, 0)


def _send(parent: BinaryIO, report: Report) -> None:
    with suppress(BrokenPipeError):  # then ``_end_with_parent`` is about to act
        parent.write(pickle.dumps(report))
        parent.flush()


def _end_with_parent() -> None:
    os.read(0, 1)
    os._exit(EXIT_CODE)


if __name__ == "__main__":
    sys.exit(main())

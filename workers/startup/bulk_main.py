"""The entry point of the child process that does a worker's bulk work: files, imports, scheduled jobs and the projection.

``bulk_process`` starts the child. The child reads its settings from standard input, and writes pickled reports about its state
to standard output.
"""

import asyncio
import logging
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
from workers.infrastructure.pool_sizes import count_bulk_connections
from workers.infrastructure.priority import lower_priority
from workers.infrastructure.process import EXIT_CODE, run, tune_interpreter
from workers.infrastructure.service_loop import wait_for_any
from workers.settings import Settings
from workers.startup.bulk_process import QUIET_OPTION, STATE_SECONDS, WAKE_BACKLOG, Report, State
from workers.startup.bulk_work import BulkWork
from workers.startup.process import Process, open_process

log = structlog.get_logger("pmp")

_DRAIN_SHARE = 0.8
"""The share of the parent's shutdown time for finishing work. The rest is for returning an unfinished file."""
_STDIN = 0
_STDOUT = 1
_STDERR = 2


def main() -> int:
    """Work until SIGTERM, or until the parent is gone. Return the exit code."""
    logs.configure(logging.WARNING if QUIET_OPTION in sys.argv else logging.INFO, process="bulk")
    pipe_to_parent = os.fdopen(os.dup(_STDOUT), "wb")
    os.dup2(_STDERR, _STDOUT)  # Stray output goes to the log, because nothing else may write to the parent.
    report = partial(_send_report, pipe_to_parent)
    with suppress(EOFError):
        settings, roles, parent_machine = pickle.load(sys.stdin.buffer)  # noqa: S301 - only our parent writes there
        threading.Thread(target=_end_with_parent, daemon=True).start()
        try:
            run(_run_bulk_work(settings, roles, parent_machine, report))
        except Misconfigured as error:
            report(error)
        except Exception as error:  # noqa: BLE001 - Python's traceback could show the values of a message
            reason = str(error) if isinstance(error, Transient) else ""
            log.error("bulk_process_failed", error=type(error).__name__, where=logs.list_frames(error), reason=reason)
        else:
            return 0
    return EXIT_CODE  # The code of a process that must be restarted.


async def _run_bulk_work(
    settings: Settings, roles: Collection[str], parent_machine: str, report: Callable[[Report], None]
) -> None:
    # Failures are stored under the parent's name, because only the parent has a heartbeat. They then raise alerts for as long
    # as the parent runs, and a restarted child can clear them.
    async with open_process(settings, machine=parent_machine, connections=count_bulk_connections(roles)) as process:
        # The processor calls these two hooks after a commit. The parent serves the metrics, so it does the counting.
        process.processor.count = report
        process.processor.wake = partial(_announce_new_work, process, report)
        process.journal.packs_early = True  # Large files are stored here.
        work = BulkWork(process, roles)
        # The parent sends this Unix signal when it has stored messages in the backlog table for this process.
        asyncio.get_running_loop().add_signal_handler(WAKE_BACKLOG, work.wake_backlog)
        # Start the consumers, and then the scheduler's services.
        await process.begin(work.consumers, has_low_priority=True)
        work.start()
        startup = process.start_until_exit(_finish_startup(work, report))

        def report_state() -> None:
            report(State(work.consuming(), is_ready=startup.done()))

        process.start(_send_heartbeats(process, report_state))
        await process.until_done(settings.drain_seconds * _DRAIN_SHARE)


def _announce_new_work(process: Process, report: Callable[[Report], None]) -> None:
    """Tell the services of both processes that a commit has created work for them."""
    process.new_work.send()
    report("new_work")


async def _finish_startup(work: BulkWork, report: Callable[[Report], None]) -> None:
    """Lower the priority last, so that a busy machine does not delay the start."""
    await work.until_ready()
    tune_interpreter()
    lower_priority()
    report(State(work.consuming(), is_ready=True))


async def _send_heartbeats(process: Process, report_state: Callable[[], None]) -> None:
    """Report until the process stops, and end it if its event loop is stuck. systemd watches only the parent."""
    while not process.stopping.is_set():
        report_state()
        # This timer counts CPU time. It also ends a native call that keeps the watchdog's thread from running.
        signal.setitimer(signal.ITIMER_PROF, process.settings.handler_seconds + 2 * STATE_SECONDS)
        with process.watchdog.limit():
            await wait_for_any(process.stopping, seconds=STATE_SECONDS)
    signal.setitimer(signal.ITIMER_PROF, 0)


def _send_report(parent: BinaryIO, report: Report) -> None:
    with suppress(BrokenPipeError):  # The parent is gone, so ``_end_with_parent`` is about to exit.
        parent.write(pickle.dumps(report))
        parent.flush()


def _end_with_parent() -> None:
    os.read(_STDIN, 1)  # This returns only when the parent's end of the pipe is closed.
    os._exit(EXIT_CODE)


if __name__ == "__main__":
    sys.exit(main())

"""Supervise the child process (``bulk_main``) that does a worker's bulk work, such as files and imports, at low priority.

The child reads its settings from standard input, and ends at once when that pipe closes, so it never outlives its parent. On
standard output it reports what the parent's health and metrics need. Both share standard error for the log.
"""

import asyncio
import os
import pickle
import signal
import subprocess
import sys
import time
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final, Literal, NamedTuple

import structlog

from handlers.operations.alert_keys import BULK_PROCESS, COMPONENT_FAILS, AlertKey
from messages.errors import Misconfigured, StoreUnusable, Transient
from workers.consumer.queue_consumer import Consumer
from workers.infrastructure import metrics
from workers.infrastructure.service_loop import wait_for_any
from workers.startup.consumers import BULK_QUEUES
from workers.startup.hang_detection import IdleTimer
from workers.startup.process import Process

log = structlog.get_logger("pmp")

BULK_COMMAND: Final = (sys.executable, "-P", "-m", "workers.startup.bulk_main")
QUIET_OPTION: Final = "--quiet"
"""With this option after ``BULK_COMMAND``, the child logs only warnings and errors."""
WAKE_BACKLOG: Final = signal.SIGUSR1  # Unlike a pipe, a signal never blocks its sender.
STATE_SECONDS: Final = 1.0
_SILENT_SECONDS = 60.0  # Far more than a child at low priority waits for a core.
_STABLE_SECONDS = 120.0
"""After two crashes in a row, a child must work this long. Otherwise each start would end the failure, and hide a crash loop."""
_RESTART_SECONDS_FIRST = 1.0
_RESTART_SECONDS_MAX = 30.0


class State(NamedTuple):
    """What the child reports every ``STATE_SECONDS``."""

    consuming: Mapping[str, bool]
    """For each queue, whether the child is consuming it."""
    is_ready: bool


# "new_work" passes on the signal that a commit left work for the other components.
Report = State | metrics.Commit | Misconfigured | Literal["new_work"]


class BulkProcess:
    """Stands in for the ``BulkWork`` of the child, and starts the child again whenever it ends or hangs."""

    consumers: Sequence[Consumer] = ()

    def __init__(self, process: Process, roles: Collection[str], command: Sequence[str]) -> None:
        self._process = process
        self._roles = tuple(roles)
        self._command = command
        self._alert_key = AlertKey(alert=COMPONENT_FAILS, subject=BULK_PROCESS, machine=process.settings.machine).text
        self._child: subprocess.Popen[bytes] | None = None
        self._state: State | None = None
        """The last report of the current child."""
        self._last_report_at = 0.0
        self._restart_seconds = _RESTART_SECONDS_FIRST
        self._ready_at: float | None = None
        """When the current child first reported that it is ready."""
        self._crashes_in_a_row = 0
        self._was_ready = asyncio.Event()
        self._fatal_error: Misconfigured | None = None

    def start(self) -> None:
        """Start the child, and the check that shows operators when it does not work."""
        self._process.start(self._keep_running())
        # ``serve`` calls the function repeatedly, in a background loop with this name.
        self._process.serve("bulk", self._update_alert)

    async def until_ready(self) -> None:
        """Return when the first child consumes its queues."""
        await self._was_ready.wait()

    def consuming(self) -> Mapping[str, bool]:
        """Return for each bulk queue whether RabbitMQ delivers from it. Without a recent report it does not."""
        if self._state and self._has_reported_recently():
            return self._state.consuming
        return dict.fromkeys(BULK_QUEUES, False)

    def wake_backlog(self) -> None:
        """Let the child look at the backlog now. One that is still starting would die of the signal, and looks anyway."""
        if self._child is not None and self._state is not None:
            self._child.send_signal(WAKE_BACKLOG)

    def _has_reported_recently(self) -> bool:
        return time.monotonic() - self._last_report_at < _SILENT_SECONDS

    async def _update_alert(self) -> int:
        """Raise or clear the alert about the child. Return 0, which makes the service loop wait before the next call."""
        if not self._has_reported_recently():
            await self._process.failures.report(
                self._alert_key, "The process is not responding, so files and imports are delayed."
            )
            await wait_for_any(self._process.stopping, seconds=_RESTART_SECONDS_MAX)
        elif self._ready_at is not None and self._crashes_in_a_row <= 1:
            await self._process.failures.clear(self._alert_key)
        return 0

    async def _keep_running(self) -> None:
        stopping = self._process.stopping
        while not stopping.is_set():
            how_it_ended = await self._run_child()
            if self._fatal_error is not None:
                raise self._fatal_error
            if not stopping.is_set():
                self._crashes_in_a_row += 1
                with suppress(Transient):  # If the database is unavailable, only the log shows the crash.
                    await self._process.failures.report(
                        self._alert_key, f"The process {how_it_ended} and is being restarted."
                    )
                await wait_for_any(stopping, seconds=self._restart_seconds)
                self._restart_seconds = min(2 * self._restart_seconds, _RESTART_SECONDS_MAX)

    async def _run_child(self) -> str:
        """Run one child, and return how it ended. When this process stops, the child finishes its messages, too."""
        # The child imports the same code as we do, wherever that is. It must not talk to systemd in our name.
        environment = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path), "NOTIFY_SOCKET": ""}
        # In its own process group, the child does not get the terminal's Ctrl-C. The parent stops it.
        child = subprocess.Popen(  # noqa: S603, ASYNC220 - our own command, which starts at once
            self._command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment, process_group=0
        )
        self._child = child
        self._last_report_at = time.monotonic()
        ended = asyncio.ensure_future(asyncio.to_thread(self._relay_reports, child, asyncio.get_running_loop()))
        stop = asyncio.ensure_future(self._process.stopping.wait())
        try:
            if await self._watch_for_hang(child.pid, ended, stop):
                log.error("bulk_process_hangs")
                return "stopped responding, was killed,"
            child.terminate()  # Either this process is stopping, or the child has already ended.
            code = await asyncio.shield(ended)
            return f"was terminated by signal {-code}" if code < 0 else f"exited with code {code}"
        finally:
            stop.cancel()
            child.kill()
            await ended
            self._child = self._state = self._ready_at = None

    async def _watch_for_hang(self, pid: int, *ends: asyncio.Future[Any]) -> bool:
        """Return True when the child hangs, or False when one of ``ends`` is done.

        This must not use the database, because the child may hold its write lock. A child that computes without end is
        stopped by its own watchdog.
        """
        # The timer counts the seconds in which the child neither runs nor waits for a CPU.
        idle_timer = IdleTimer(pid, STATE_SECONDS)
        while True:
            previous_report_at = self._last_report_at
            done, _ = await asyncio.wait(ends, timeout=STATE_SECONDS, return_when=asyncio.FIRST_COMPLETED)
            if done:
                return False
            if self._last_report_at != previous_report_at:
                idle_timer.reset()
            if idle_timer.sample() >= _SILENT_SECONDS:
                return True

    def _relay_reports(self, child: subprocess.Popen[bytes], loop: asyncio.AbstractEventLoop) -> int:
        """Give the child its settings, and pass on its reports until it has ended."""
        assert child.stdin is not None
        assert child.stdout is not None
        with suppress(BrokenPipeError), child, suppress(EOFError, pickle.UnpicklingError):
            pickle.dump((self._process.settings, self._roles, self._process.settings.machine), child.stdin)
            child.stdin.flush()
            while True:
                loop.call_soon_threadsafe(self._handle_report, pickle.load(child.stdout))  # noqa: S301 - only our child writes there
        return child.wait()

    def _handle_report(self, report: Report) -> None:
        self._last_report_at = time.monotonic()
        match report:
            case State():
                self._state = report
                if report.is_ready:
                    self._record_readiness()
            case metrics.Commit():
                metrics.count_commit(report)
            case Misconfigured() if isinstance(report, StoreUnusable) or not self._was_ready.is_set():
                self._fatal_error = report
            case Misconfigured():  # The same settings have worked, so a server may be in maintenance.
                log.error("bulk_process_refused", reason=str(report))
            case "new_work":
                self._process.new_work.send()

    def _record_readiness(self) -> None:
        self._was_ready.set()
        self._restart_seconds = _RESTART_SECONDS_FIRST
        if self._ready_at is None:
            self._ready_at = self._last_report_at
        if self._last_report_at - self._ready_at >= _STABLE_SECONDS:
            self._crashes_in_a_row = 0

"""Run ``pmp`` on the test's clock. When the test moves it, the waits of all service loops end as they would have."""

import asyncio
import os
import resource
import signal
import socket
import sys
import time
from contextlib import suppress
from datetime import datetime, timedelta
from pathlib import Path

from frontends import cli
from frontends.cli.services import processes
from tests.campaign.clock import shared_offset
from workers import factory
from workers.infrastructure import service_loop

FOLDER, WRONG_BY = "MISHAP_FOLDER", "MISHAP_CLOCK_WRONG_BY"
CLOSE_PORTS = signal.SIGRTMIN
"""Makes a process lose the ports on which it listens."""
FILE_BYTES_MAX = "MISHAP_FILE_BYTES_MAX"
"""If set, no file grows beyond it. That is a full disk without the right to mount one."""
_LOOPS = ("workers.infrastructure.service_loop", "workers.startup.checks")
_TURN_SECONDS_MAX = 15
"""A check whose service does not answer gives up after ten seconds."""


def caught_up_file(folder, pid):
    """Return the file in which a process says up to which time its loops have had their turn."""
    return folder / f"caught-up-{pid}"


class _Waits:
    def __init__(self, folder, ahead):
        self._folder, self._ahead, self._real = folder, ahead, service_loop.wait_for_any
        self._moved, self._following = asyncio.Event(), None
        self._due_at, self._began_at = {}, {}

    def _now(self):
        return time.monotonic() + self._ahead.value

    async def wait(self, *events, seconds):
        if self._following is None or self._following.done():
            self._following = asyncio.create_task(self._follow())
        due_at = self._now() + seconds
        while (left := due_at - self._now()) > 0 and not any(event.is_set() for event in events):
            await self._real(*events, self._moved, seconds=left)
        await asyncio.sleep(0)

    async def wait_in_loop(self, *events, seconds):
        task = asyncio.current_task()
        self._began_at.pop(task, None)
        self._due_at[task] = self._now() + seconds
        try:
            await self.wait(*events, seconds=seconds)
        finally:
            del self._due_at[task]
        if seconds > 1:
            self._began_at[task] = time.monotonic()

    def _is_caught_up(self):
        since = time.monotonic() - _TURN_SECONDS_MAX
        is_busy = any(not task.done() and began_at > since for task, began_at in self._began_at.items())
        return not is_busy and all(due_at > self._now() for due_at in self._due_at.values())

    async def _follow(self):
        seen = said = None
        while True:
            if seen != self._ahead.value:
                seen, moved, self._moved = self._ahead.value, self._moved, asyncio.Event()
                moved.set()
            elif said != seen and self._is_caught_up():
                caught_up_file(self._folder, os.getpid()).write_text(str(said := seen))
            await asyncio.sleep(0.02)


def _close_ports(*_):
    for name in os.listdir("/proc/self/fd"):  # noqa: PTH208 - only the numbers matter
        with suppress(OSError), socket.fromfd(int(name), socket.AF_INET, socket.SOCK_STREAM) as copy:
            if copy.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN):
                copy.shutdown(socket.SHUT_RDWR)
    os.write(2, b"The ports are closed.\n")


def main(words):
    """Run the command. A worker does its bulk work itself, because a child would need seconds to start."""
    folder = Path(os.environ[FOLDER])
    if FILE_BYTES_MAX in os.environ:
        resource.setrlimit(resource.RLIMIT_FSIZE, (int(os.environ[FILE_BYTES_MAX]), resource.RLIM_INFINITY))
    ahead, wrong_by = shared_offset(folder / "clock"), float(os.environ[WRONG_BY])

    class Moved(datetime):
        @classmethod
        def now(cls, tz=None):
            return datetime.now(tz) + timedelta(seconds=ahead.value + wrong_by)

    signal.signal(CLOSE_PORTS, _close_ports)
    factory.datetime, processes.BULK_COMMAND = Moved, ()
    real, waits = service_loop.wait_for_any, _Waits(folder, ahead)
    for name, module in list(sys.modules.items()):
        if name.startswith(("frontends.", "workers.")) and vars(module).get("wait_for_any") is real:
            module.wait_for_any = waits.wait_in_loop if name in _LOOPS else waits.wait
    return cli.main(words)

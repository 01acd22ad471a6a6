"""The parent replaces a bulk process that hangs, and leaves one alone that is busy or short of CPU."""

import asyncio
import math
import os
import signal
import sys
from contextlib import asynccontextmanager
from types import SimpleNamespace

import pytest

from tests.helpers.site import until
from workers.startup import bulk_process, hang_detection
from workers.startup.bulk_process import BulkProcess, State

LOOK_SECONDS = 0.02
SILENT_SECONDS = 10 * LOOK_SECONDS


class LookClock:
    """Advances with each look at the child, but stands still at ``stops_at``. So a slow start or exit is no hang."""

    now = 0.0
    stops_at = 0.0

    def monotonic(self):
        self.now = min(self.now + LOOK_SECONDS, self.stops_at)
        return self.now


@pytest.fixture
def clock(monkeypatch):
    clock = LookClock()
    monkeypatch.setattr(hang_detection, "time", clock)
    return clock


class RecordedFailures:
    def __init__(self):
        self.reports = []
        self.is_open = False

    async def report(self, _alert_key, fault):
        self.reports.append(fault)
        self.is_open = True

    async def clear(self, _alert_key):
        self.is_open = False


def make_parent(code):
    process = SimpleNamespace(
        settings=SimpleNamespace(machine="app1:1"), stopping=asyncio.Event(), failures=RecordedFailures()
    )
    return BulkProcess(process, ("worker",), (sys.executable, "-S", "-c", code)), process


@asynccontextmanager
async def supervising(code, monkeypatch):
    """Run a parent whose child executes this code. Yield the parent's reports."""
    monkeypatch.setattr(bulk_process, "_SILENT_SECONDS", SILENT_SECONDS)
    monkeypatch.setattr(bulk_process, "STATE_SECONDS", LOOK_SECONDS)
    parent, process = make_parent(code)
    task = asyncio.create_task(parent._keep_running())
    try:
        yield process.failures.reports
    finally:
        task.cancel()
        await asyncio.wait([task])


@pytest.mark.parametrize(
    "hang",
    ["os.kill(os.getpid(), signal.SIGSTOP)", "lock = threading.Lock(); lock.acquire(); lock.acquire()"],
    ids=["frozen", "deadlocked"],
)
async def test_a_hung_child_is_replaced(hang, clock, monkeypatch, tmp_path):
    starts = tmp_path / "starts"
    starts.touch()
    code = f"import os, signal, threading; print(os.getpid(), file=open({str(starts)!r}, 'a'), flush=True); {hang}"
    async with supervising(code, monkeypatch) as reports:
        await until(starts.read_text, "the child has started")
        clock.stops_at = math.inf
        await until(lambda: bool(reports), "the child was killed")
        clock.stops_at = clock.now
        await until(lambda: len(starts.read_text().split()) >= 2, "a second child has started")
    assert reports[0] == "The process stopped responding, was killed, and is being restarted."


BUSY = """
import os, signal
signal.signal(signal.SIGUSR1, lambda *_: os._exit(0))
print(os.getpid(), file=open({!r}, "a"), flush=True)
os.nice(19)
while True:
    pass
"""


async def test_a_silent_child_that_needs_cpu_is_left_running(clock, monkeypatch, tmp_path):
    starts = tmp_path / "starts"
    starts.touch()
    async with supervising(BUSY.format(str(starts)), monkeypatch) as reports:
        await until(starts.read_text, "the child has started")
        clock.stops_at = 4 * SILENT_SECONDS
        await until(lambda: clock.now == clock.stops_at, "the limit has long passed")
        assert reports == []
        os.kill(int(starts.read_text()), signal.SIGUSR1)
        await until(lambda: bool(reports), "the child has ended")
    assert reports[0] == "The process exited with code 0 and is being restarted."


@pytest.mark.parametrize(("crashes", "is_open"), [(1, False), (2, True)])
async def test_after_repeated_crashes_a_start_does_not_end_the_failure(crashes, is_open, monkeypatch):
    parent, process = make_parent("pass")

    async def restart_or_stop(stopping, **_):
        if len(process.failures.reports) == crashes:
            stopping.set()

    monkeypatch.setattr(bulk_process, "wait_for_any", restart_or_stop)
    await parent._keep_running()

    parent._handle_report(State({}, is_ready=True))
    await parent._update_alert()
    assert process.failures.is_open == is_open

    monkeypatch.setattr(bulk_process, "_STABLE_SECONDS", 0.0)
    parent._handle_report(State({}, is_ready=True))
    await parent._update_alert()
    assert not process.failures.is_open

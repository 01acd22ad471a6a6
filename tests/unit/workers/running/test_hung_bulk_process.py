"""The parent replaces a bulk process that hangs, and leaves one alone that is busy or short of CPU."""

import asyncio
import sys
from contextlib import asynccontextmanager
from types import SimpleNamespace

import pytest

from tests.helpers.site import until
from workers.startup import bulk_process
from workers.startup.bulk_process import BulkProcess, State

SILENT_SECONDS = 0.5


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
    monkeypatch.setattr(bulk_process, "STATE_SECONDS", 0.05)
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
async def test_a_hung_child_is_replaced(hang, monkeypatch, tmp_path):
    starts = tmp_path / "starts"
    starts.touch()
    code = f"import os, signal, threading; print(os.getpid(), file=open({str(starts)!r}, 'a'), flush=True); {hang}"
    async with supervising(code, monkeypatch) as reports:
        await until(lambda: len(starts.read_text().split()) >= 2, "a second child has started")
    assert reports[0] == "The process stopped responding, was killed, and is being restarted."


async def test_a_silent_child_that_needs_cpu_is_left_running(monkeypatch):
    code = f"import os, time; os.nice(19); end = time.time() + {4 * SILENT_SECONDS}\nwhile time.time() < end: pass"
    async with supervising(code, monkeypatch) as reports:
        await until(lambda: bool(reports), "the child has ended")
    assert reports[0] == "The process exited with code 0 and is being restarted."


@pytest.mark.parametrize(("crashes", "is_open"), [(1, False), (2, True)])
async def test_after_repeated_crashes_a_start_does_not_end_the_failure(crashes, is_open, monkeypatch):
    monkeypatch.setattr(bulk_process, "_RESTART_SECONDS_FIRST", 0.3)
    parent, process = make_parent("pass")
    task = asyncio.create_task(parent._keep_running())
    while len(process.failures.reports) < crashes:
        await asyncio.sleep(0)
    process.stopping.set()
    await task

    parent._handle_report(State({}, is_ready=True))
    await parent._update_alert()
    assert process.failures.is_open == is_open

    monkeypatch.setattr(bulk_process, "_STABLE_SECONDS", 0.0)
    parent._handle_report(State({}, is_ready=True))
    await parent._update_alert()
    assert not process.failures.is_open

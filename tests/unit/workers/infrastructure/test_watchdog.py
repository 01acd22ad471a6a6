"""A handler that never ends ends the process."""

from __future__ import annotations

import signal
import subprocess
import sys

import pytest

from workers.infrastructure.process import EXIT_CODE, Watchdog

STUCK = """
from workers.infrastructure.process import Watchdog
with Watchdog(0.05, look_seconds=0.01) as watchdog, watchdog.limit():
    while True:
        pass
"""


def test_an_endless_loop_ends_the_process() -> None:
    """The loop itself is stuck, so a thread ends the process; a supervisor sees the exit code."""
    ended = subprocess.run([sys.executable, "-c", STUCK], check=False, timeout=30, capture_output=True)
    assert ended.returncode == EXIT_CODE


def test_what_ends_in_time_is_left_alone() -> None:
    """Many short turns under one watchdog change nothing, and its thread ends with it."""
    with Watchdog(30, look_seconds=0.01) as watchdog:
        for _ in range(1000):
            with watchdog.limit():
                pass
    assert not watchdog._thread.is_alive()


def test_a_handler_that_waits_forever_ends_the_process():
    blocked = STUCK.replace("pass", "__import__('threading').Event().wait()")
    assert (
        subprocess.run([sys.executable, "-c", blocked], check=False, timeout=60, capture_output=True).returncode
        == EXIT_CODE
    )


STOPPED = """
import os, signal, threading
from workers.infrastructure.process import Watchdog
with Watchdog(0.3, look_seconds=0.01) as watchdog, watchdog.limit():
    print(flush=True)
    os.kill(os.getpid(), signal.SIGSTOP)
    threading.Event().wait(0.05)
"""
STARVED = """
import os, subprocess, sys, time
from workers.infrastructure.process import Watchdog
os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})
with subprocess.Popen([sys.executable, "-c", f"import os\\nwhile os.getppid() == {os.getpid()}: pass"]) as rival:
    os.nice(19)
    with Watchdog(0.3, look_seconds=0.1) as watchdog, watchdog.limit():
        until = time.monotonic() + 1
        while time.monotonic() < until:
            pass
    rival.kill()
"""


def test_time_in_which_the_process_was_stopped_does_not_count():
    with subprocess.Popen([sys.executable, "-c", STOPPED], stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        with pytest.raises(subprocess.TimeoutExpired):
            process.wait(1)
        process.send_signal(signal.SIGCONT)
        assert process.wait(30) == 0


def test_time_in_which_others_had_the_core_does_not_count():
    assert subprocess.run([sys.executable, "-c", STARVED], check=False, timeout=120).returncode == 0

"""A handler that never ends ends the process."""

import subprocess
import sys
from itertools import accumulate
from operator import add
from unittest.mock import patch

import pytest

from workers.infrastructure.process import EXIT_CODE, Watchdog, _Times

STUCK = """
from workers.infrastructure.process import Watchdog
with Watchdog(0.05, look_seconds=0.01) as watchdog, watchdog.limit():
    while True:
        pass
"""


@pytest.mark.long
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


@pytest.mark.long
def test_a_handler_that_waits_forever_ends_the_process():
    blocked = STUCK.replace("pass", "__import__('threading').Event().wait()")
    assert (
        subprocess.run([sys.executable, "-c", blocked], check=False, timeout=60, capture_output=True).returncode
        == EXIT_CODE
    )


@pytest.mark.parametrize(
    ("between_looks", "is_ended"),
    [
        pytest.param([_Times(wall=1, cpu=0, without_cpu=0)] * 10, False, id="waiting within the limit"),
        pytest.param([_Times(wall=1, cpu=0, without_cpu=0)] * 12, True, id="waiting too long"),
        pytest.param([_Times(wall=60, cpu=0, without_cpu=0)], False, id="stopped"),
        pytest.param([_Times(wall=60, cpu=60, without_cpu=0)], True, id="in a native call"),
        pytest.param([_Times(wall=1, cpu=0.1, without_cpu=0.9)] * 60, False, id="others have the core"),
        pytest.param([_Times(wall=1, cpu=0.1, without_cpu=0.9)] * 120, True, id="looping on a shared core"),
    ],
)
def test_only_time_in_which_the_process_could_work_counts(between_looks, is_ended):
    readings = accumulate(
        between_looks, lambda total, step: _Times(*map(add, total, step, strict=True)), initial=_Times(0, 0, 0)
    )
    watchdog = Watchdog(10, look_seconds=1)
    with (
        patch.object(_Times, "now", side_effect=readings),
        patch.object(watchdog._ended, "wait", side_effect=[False] * len(between_looks) + [True]),
        patch("os._exit") as end_process,
        watchdog.limit(),
    ):
        watchdog._watch()
    assert end_process.called == is_ended


STARVED = """
import os, subprocess, sys
from workers.infrastructure.process import _Times
os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})
spin = [sys.executable, "-S", "-c", f"import os\\nwhile os.getppid() == {os.getpid()}: pass"]
rivals = [subprocess.Popen(spin) for _ in range(3)]
before = after = _Times.now()
while after.without_cpu - before.without_cpu < after.cpu - before.cpu + 0.1:
    after = _Times.now()
for rival in rivals:
    rival.kill()
    rival.wait()
"""


@pytest.mark.long
def test_the_real_clocks_show_that_others_had_the_core():
    """The process ends when it has waited longer than it has run."""
    assert subprocess.run([sys.executable, "-c", STARVED], check=False, timeout=120).returncode == 0

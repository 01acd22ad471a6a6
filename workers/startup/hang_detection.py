"""Tell a child process that hangs from one that is only short of CPU."""

import time
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple


class _CpuDemand(NamedTuple):
    seconds: float
    """How long the threads of a process have run or waited for a core, in total."""
    is_runnable: bool
    """Whether a thread runs or waits for a core now. Linux adds a wait to the total only when it is over."""


def _read_cpu_demand(pid: int) -> _CpuDemand:
    """Return how much CPU a process has asked for. Only Linux reports that, so elsewhere it is none."""
    nanoseconds = 0
    is_runnable = False
    with suppress(OSError):  # The process or one of its threads has ended.
        for thread in Path(f"/proc/{pid}/task").iterdir():
            # The thread's state is the first field after its name, which is in parentheses.
            state = (thread / "stat").read_text().rpartition(")")[2].split()[0]
            is_runnable = is_runnable or state == "R"
            with suppress(FileNotFoundError):  # Not every kernel keeps these statistics.
                running, waiting, *_ = (thread / "schedstat").read_text().split()
                nanoseconds += int(running) + int(waiting)
    return _CpuDemand(nanoseconds / 1e9, is_runnable)


class IdleTimer:
    """Counts the time in which a process neither runs nor waits for a core. Call ``sample`` every ``interval_seconds``."""

    def __init__(self, pid: int, interval_seconds: float) -> None:
        self._pid = pid
        self._interval_seconds = interval_seconds
        self._sampled_at = time.monotonic()
        self._demand = _read_cpu_demand(pid)
        self._idle_seconds = 0.0

    def reset(self) -> None:
        """Start again at zero, because the process has shown that it works."""
        self._idle_seconds = 0.0

    def sample(self) -> float:
        """Return the idle seconds since the last reset."""
        now = time.monotonic()
        demand = _read_cpu_demand(self._pid)
        # If this call is very late, our own process was frozen too, and that time says nothing about the child.
        elapsed = min(now - self._sampled_at, 2 * self._interval_seconds)
        busy_seconds = max(demand.seconds - self._demand.seconds, 0.0)
        if not demand.is_runnable:
            self._idle_seconds += max(elapsed - busy_seconds, 0.0)
        self._sampled_at = now
        self._demand = demand
        return self._idle_seconds

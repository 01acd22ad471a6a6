"""Lower this process's CPU priority, and measure how long it has waited for a CPU."""

import os
import threading
from contextlib import suppress
from pathlib import Path

from store.engines.sqlite import WRITER_THREAD

_NICE = 10
"""Beside a busy process this leaves a tenth of a core. With 19 it would be a seventieth, too little to keep leases and locks."""


def lower_priority() -> None:
    """Lower the priority of this process permanently. On Linux each thread has its own, and new ones inherit it.

    SQLite's writer keeps its priority, because requests of other processes wait for its lock.
    """
    nice = os.nice(_NICE)
    for thread in threading.enumerate():
        if thread.native_id is not None and thread.name != WRITER_THREAD:
            with suppress(OSError):  # it has ended, or the system knows only the priority of the process
                os.setpriority(os.PRIO_PROCESS, thread.native_id, nice)


def seconds_without_cpu() -> float:
    """Return how long the threads of this process have waited for a core in all. Only Linux tells that."""
    nanoseconds = 0
    for file in Path("/proc/self/task").glob("*/schedstat"):
        with suppress(OSError):  # the thread has ended
            _running, waiting, *_ = file.read_text().split()
            nanoseconds += int(waiting)
    return nanoseconds / 1e9

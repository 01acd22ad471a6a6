"""Read the processor time and memory of a process and all its descendants from Linux's /proc."""

import os
from collections.abc import Iterator
from pathlib import Path


def cpu_seconds(pid: int) -> float:
    """Return the processor time so far, in user and system mode, also of children that have ended."""
    ticks = (sum(map(int, stat.rpartition(")")[2].split()[11:15])) for stat in _of_tree(pid, "stat"))
    return sum(ticks) / os.sysconf("SC_CLK_TCK")


def parent_pid(pid: int) -> int:
    """Return the process that started this one."""
    return int(_read(Path(f"/proc/{pid}/stat")).rpartition(")")[2].split()[1])


def resident_mb(pid: int) -> float:
    """Return the sum of the memory in use now."""
    return _kib(pid, "VmRSS:") * 1024 / 1e6


def peak_mib(pid: int) -> float:
    """Return the sum of each process's highest memory use."""
    return _kib(pid, "VmHWM:") / 1024


def _kib(pid: int, label: str) -> int:
    lines = (line for status in _of_tree(pid, "status") for line in status.splitlines())
    return sum(int(line.split()[1]) for line in lines if line.startswith(label))


def _of_tree(pid: int, name: str) -> Iterator[str]:
    """Yield this file of the process and of each descendant."""
    yield _read(Path(f"/proc/{pid}/{name}"))
    for thread in Path(f"/proc/{pid}/task").glob("*"):
        for child in _read(thread / "children").split():
            yield from _of_tree(int(child), name)


def _read(path: Path) -> str:
    try:
        return path.read_text()
    except FileNotFoundError, ProcessLookupError:  # it has just ended
        return ""

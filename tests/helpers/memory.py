"""Limit the memory of a process, as Linux counts it."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path


def peak_bytes(process: int | str = "self") -> int:
    """Return the most memory that the process ever held at once."""
    found = re.search(r"VmHWM:\s+(\d+) kB", Path(f"/proc/{process}/status").read_text())
    assert found is not None
    return int(found[1]) * 1024


@contextmanager
def grows_at_most(most: int) -> Iterator[None]:
    """Let this process use at most so many bytes more while the block runs."""
    Path("/proc/self/clear_refs").write_text("5")  # the peak counts from now on: proc(5)
    before = peak_bytes()
    yield
    assert peak_bytes() - before < most

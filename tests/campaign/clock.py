"""The clock that the campaign moves for all processes. ``python -m tests.campaign.clock`` is a bulk process with it."""

import ctypes
import mmap
import os
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path

from workers.startup import bulk_main, process

VARIABLE = "CAMPAIGN_CLOCK"


def shared_offset(file: Path) -> ctypes.c_double:
    """Return by how many seconds the clock is ahead, as ``value``. Each process with this file sees a change at once."""
    with file.open("a+b") as opened:
        opened.truncate(ctypes.sizeof(ctypes.c_double))
        return ctypes.c_double.from_buffer(mmap.mmap(opened.fileno(), 0))


def use_shared_clock() -> None:
    ahead = shared_offset(Path(os.environ[VARIABLE]))
    process.now = lambda: datetime.now(UTC) + timedelta(seconds=ahead.value)


if __name__ == "__main__":
    use_shared_clock()
    sys.exit(bulk_main.main())

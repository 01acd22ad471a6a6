"""Sort more lines than fit in memory, with an external merge sort."""

import heapq
from collections.abc import Iterable, Iterator
from itertools import pairwise
from typing import IO, Final

_RUN_LINES: Final = 20_000
"""So many lines are sorted in memory at once. They take about 5 MB."""
_READ_BYTES: Final = 2048
"""So much of each run is in memory during the merge, which makes about 2 MB for ten million lines."""


class LineSorter:
    """Collects lines in sorted runs in one empty scratch file, and merges the runs. A line ends with its only line feed."""

    def __init__(self, scratch: IO[bytes]) -> None:
        self._scratch = scratch
        self._unsorted: list[bytes] = []
        self._run_offsets = [0]

    def add(self, lines: Iterable[bytes]) -> None:
        """Add lines in any order. Those of one call are held in memory together, so add a page at a time."""
        self._unsorted += lines
        if len(self._unsorted) >= _RUN_LINES:
            self._write_run()

    def merge(self) -> Iterator[bytes]:
        """Return all lines in order. No more can be added afterward."""
        self._write_run()
        return heapq.merge(*(self._read_run(start, end) for start, end in pairwise(self._run_offsets)))

    def _write_run(self) -> None:
        self._unsorted.sort()
        self._scratch.writelines(self._unsorted)
        self._unsorted.clear()
        self._run_offsets.append(self._scratch.tell())

    def _read_run(self, offset: int, end: int) -> Iterator[bytes]:
        while offset < end:
            self._scratch.seek(offset)
            for line in self._scratch.readlines(_READ_BYTES):
                if offset < end:  # The last lines may belong to the next run.
                    offset += len(line)
                    yield line

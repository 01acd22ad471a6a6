"""Show how far an import has come, and how long it will still take."""

from __future__ import annotations

import sys
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from datetime import timedelta
from pathlib import Path
from typing import IO, Final, TypeVar

from handlers.program.dates import format_duration
from workers.cli.output import ProgressBar, progress_bar
from workers.command_support.terminal import print_notice

_T = TypeVar("_T")
_FIRST_LINE_SECONDS: Final = 1.0
_LINE_SECONDS: Final = 30.0
"""How often a log gets a line. A terminal has a bar instead."""
_ROWS_BETWEEN_UPDATES: Final = 5000


@dataclass(slots=True)
class ReadingProgress:
    """Moves the progress bar on a terminal, or prints a line at intervals if standard error goes to a log."""

    description: str
    total_bytes: int
    bar: ProgressBar
    _started_at: float = field(default_factory=lambda: time.monotonic())  # noqa: PLW0108 - tests replace the clock
    _next_line_seconds: float = _FIRST_LINE_SECONDS
    _bytes_read: int = 0

    def update(self, bytes_read: int, rows_read: int) -> None:
        """Show that so many bytes and rows of all files are done."""
        self.bar.move_to(bytes_read)
        if bytes_read < self._bytes_read:  # The files are being read a second time.
            self._started_at = time.monotonic()
            self._next_line_seconds = _FIRST_LINE_SECONDS
        self._bytes_read = bytes_read
        seconds = time.monotonic() - self._started_at
        if sys.stderr.isatty() or seconds < self._next_line_seconds or not 0 < bytes_read < self.total_bytes:
            return
        self._next_line_seconds = seconds + _LINE_SECONDS
        share = bytes_read / self.total_bytes
        remaining = format_duration(timedelta(seconds=seconds / share - seconds))
        print_notice(f"{self.description}, {share:.0%}: {rows_read:,} rows read, about {remaining} remaining")


def watch_survey(file: Path, stream: IO[bytes], rows: Iterable[_T], *, quiet: bool) -> Iterator[_T]:
    """Yield the rows from which a file's sample is drawn, and show the progress. A state's fills take minutes."""
    total_bytes = file.stat().st_size
    with progress_bar("Checking the file", total_bytes, quiet=quiet) as bar:
        progress = ReadingProgress("Checking the file", total_bytes, bar)
        for count, row in enumerate(rows, start=1):
            if count % _ROWS_BETWEEN_UPDATES == 0:
                progress.update(stream.tell(), count)
            yield row

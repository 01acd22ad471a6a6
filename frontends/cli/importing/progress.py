"""Show how far an import has come, and how long it will still take."""

import sys
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from datetime import timedelta
from pathlib import Path
from typing import IO, Final

from frontends.cli.output import ProgressBar, progress_bar
from frontends.command_support.terminal import print_stderr
from handlers.program.dates import format_duration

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
    _interval_began_at: float = field(default_factory=lambda: time.monotonic())  # noqa: PLW0108 - tests replace the clock
    _interval_seconds: float = _FIRST_LINE_SECONDS
    _bytes_before_interval: int = 0
    _bytes_read: int = 0

    def update(self, bytes_read: int, rows_read: int) -> None:
        """Show that so many bytes and rows of all files are done.

        The remaining time follows the speed since the last line, because a resumed import passes its first rows faster.
        """
        self.bar.move_to(bytes_read)
        now = time.monotonic()
        if bytes_read < self._bytes_read:  # The files are being read a second time.
            self._begin_interval(now, bytes_read, _FIRST_LINE_SECONDS)
        self._bytes_read = bytes_read
        seconds = now - self._interval_began_at
        new_bytes = bytes_read - self._bytes_before_interval
        if sys.stderr.isatty() or seconds < self._interval_seconds or not new_bytes or bytes_read >= self.total_bytes:
            return
        self._begin_interval(now, bytes_read, _LINE_SECONDS)
        share = bytes_read / self.total_bytes
        remaining = format_duration(timedelta(seconds=seconds * (self.total_bytes - bytes_read) / new_bytes))
        print_stderr(f"{self.description}, {share:.0%}: {rows_read:,} rows read, about {remaining} remaining")

    def _begin_interval(self, now: float, bytes_read: int, seconds: float) -> None:
        self._interval_began_at = now
        self._bytes_before_interval = bytes_read
        self._interval_seconds = seconds


def watch_survey[T](file: Path, stream: IO[bytes], rows: Iterable[T], *, quiet: bool) -> Iterator[T]:
    """Yield the rows from which a file's sample is drawn, and show the progress. A state's fills take minutes."""
    total_bytes = file.stat().st_size
    with progress_bar("Checking the file", total_bytes, quiet=quiet) as bar:
        progress = ReadingProgress("Checking the file", total_bytes, bar)
        for count, row in enumerate(rows, start=1):
            if count % _ROWS_BETWEEN_UPDATES == 0:
                progress.update(stream.tell(), count)
            yield row

"""Print results as sentences and tables for people, or as JSON for programs."""

import json
import shutil
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import asdict, dataclass, is_dataclass
from datetime import UTC, date, datetime, tzinfo
from itertools import zip_longest
from typing import TYPE_CHECKING, Any

from frontends.command_support.terminal import print_stderr, sanitize_text, wrap_text
from messages.values.date_display import format_date, format_datetime
from store.contract import format_db_timestamp

if TYPE_CHECKING:
    from rich.progress import Progress, TaskID


_CONTINUATION_INDENT = "    "

_PIPE_WIDTH = 10_000
"""A pipe gets each row as one line, for grep and awk."""
_LAST_COLUMN_MIN_WIDTH = 32
"""The last column of a table is a text. It gets its own line if less than this is left for it."""

display_zone: ContextVar[tzinfo] = ContextVar("display_zone", default=UTC)
"""The time zone of the times that people read. It is the program's once the command has loaded the settings."""


def format_stored_timestamp(text: str) -> str:
    """Format a stored UTC timestamp for a table, as in ``Nov 24, 2026, 3:59:42 PM EST``. It may also be only a date."""
    if len(text) <= len("2026-11-24"):
        return format_stored_date(text, short=True)
    timestamp = datetime.fromisoformat(text)
    has_seconds = len(text) >= len("2026-11-24T15:59:42")
    return format_table_time(timestamp if timestamp.tzinfo else timestamp.replace(tzinfo=UTC), seconds=has_seconds)


def format_table_time(timestamp: datetime, *, seconds: bool = True) -> str:
    """Format a time for a table. It is shown in the program's time zone, in which options are read too."""
    return format_datetime(timestamp, display_zone.get(), short=True, seconds=seconds)


def format_stored_date(text: str, *, short: bool = False) -> str:
    """Format an ISO 8601 date for people. Other text, such as an invalid date that a pharmacy sent, is returned unchanged."""
    try:
        return format_date(date.fromisoformat(text), short=short)
    except ValueError:
        return text


def print_line(line: str = "") -> None:
    """Print a line on standard output."""
    sys.stdout.write(sanitize_text(line) + "\n")


def print_wrapped(line: str, *, indent: str = "", rest: str = "") -> None:
    """Print a line on standard output, wrapped to the terminal. ``indent`` precedes its first line, and ``rest`` the others."""
    for wrapped_line in wrap_text(
        line, _get_screen_width(), first=indent, rest=rest or indent or "    ", may_overflow=True
    ):
        sys.stdout.write(wrapped_line + "\n")


def print_next_step(line: str) -> None:
    """Print the next step on standard error, but only for a person at a terminal."""
    if sys.stderr.isatty():
        print_stderr(f"→ {line}")


def print_json(document: object) -> None:
    """Print one JSON document on standard output."""
    sys.stdout.write(json.dumps(document, default=_convert_to_json, ensure_ascii=True, indent=2) + "\n")


def print_result(document: object, sentence: str, *, json: bool) -> None:
    """Print what a command did: as JSON for a program, or else as a sentence."""
    if json:
        print_json(document)
    else:
        print_line(sentence)


def _convert_to_json(value: object) -> object:
    if isinstance(value, datetime):
        return format_db_timestamp(value)
    if isinstance(value, date):
        return value.isoformat()
    if is_dataclass(value) and not isinstance(value, type):
        return asdict(value)
    raise TypeError(type(value).__name__)


def print_list[T](
    title: str,
    rows: Sequence[T],
    columns: Mapping[str, str | Callable[[T], object]],
    *,
    json: bool,
    fields: Sequence[str] = (),
    empty: str = "none",
    next_steps: Sequence[str] = (),
) -> None:
    """Print rows as a table, or as a JSON list.

    Args:
        title: the title of the table.
        rows: rows of the store, dicts or dataclasses.
        columns: for each column its title, and the name of the field or a function of the row.
        json: whether to print JSON.
        fields: the fields in JSON; without them, each row is printed as it is.
        empty: printed if there are no rows.
        next_steps: printed below a table that has rows.
    """
    if json:
        documents = [{name: _get_field(row, name) for name in fields} for row in rows] if fields else rows
        print_json(documents)
        return
    cells = [[_get_cell(row, column) for column in columns.values()] for row in rows]
    print_table(title, list(columns), cells, empty=empty)
    if rows:
        for step in next_steps:
            print_wrapped(f"→ {step}")


def _get_cell[T](row: T, column: str | Callable[[T], object]) -> object:
    return _get_field(row, column) if isinstance(column, str) else column(row)


def _get_field(row: Any, name: str) -> object:
    return getattr(row, name) if is_dataclass(row) else row[name]


def print_fields(row: Mapping[str, object]) -> None:
    """Print one record, with a line for each field that has a value."""
    label_width = max(map(len, row)) + 2
    for name, value in row.items():
        if value in (None, ""):
            continue
        label = name.replace("_", " ")
        displayed = format_stored_timestamp(str(value)) if name.endswith("_at") else value
        print_line(f"{label:<{label_width}}{displayed}")


def print_table(title: str, columns: Sequence[str], rows: Iterable[Sequence[object]], *, empty: str = "none") -> None:
    """Print a table on standard output, or one line if there are no rows.

    Columns that do not fit beside the others go to a second line. No cell is cut, and a word is broken only if it is
    longer than a line: what stands on the screen can be copied.
    """
    text_rows = [[_format_cell(cell) for cell in row] for row in rows]
    if not text_rows:
        print_line(f"{title}: {empty}")
        return
    screen_width = _get_screen_width()
    width_limit = screen_width - len(_CONTINUATION_INDENT)
    widths = [min(max(map(len, column)), width_limit) for column in zip(columns, *text_rows, strict=True)]
    layout = _lay_out_columns(widths, screen_width)
    # The title is bold on a terminal.
    heading = f"\x1b[1m{sanitize_text(title)}\x1b[0m" if sys.stdout.isatty() else sanitize_text(title)
    sys.stdout.write(f"{heading}\n")
    for row in (columns, *text_rows):
        _print_row(row, layout)


def _format_cell(cell: object) -> str:
    """Return a cell as one line of safe text. An empty cell becomes a dash."""
    if isinstance(cell, date) and not isinstance(cell, datetime):
        return format_date(cell, short=True)
    text = sanitize_text("–" if cell in (None, "") else cell)
    return " ".join(text.split())


def _print_row(row: Sequence[str], layout: Sequence[Sequence[tuple[int, int]]]) -> None:
    """Print a row in the lines of the layout. A cell that is wider than its column is wrapped."""
    for line_number, line_columns in enumerate(layout):
        indent = _CONTINUATION_INDENT if line_number else ""
        widths = [width for _, width in line_columns]
        wrapped_cells = [wrap_text(row[index], width) or [""] for index, width in line_columns]
        for texts in zip_longest(*wrapped_cells, fillvalue=""):
            padded = [text.ljust(width) for text, width in zip(texts, widths, strict=True)]
            print_line(indent + "  ".join(padded).rstrip())


def _lay_out_columns(widths: Sequence[int], screen_width: int) -> list[list[tuple[int, int]]]:
    """Distribute the columns over as many lines as a row needs. Return the index and width of each line's columns."""
    lines: list[list[tuple[int, int]]] = [[]]
    remaining_width = screen_width
    for index, width in enumerate(widths):
        is_last = index == len(widths) - 1
        needed_width = min(width, _LAST_COLUMN_MIN_WIDTH) if is_last else width
        if lines[-1] and needed_width > remaining_width:
            lines.append([])
            remaining_width = screen_width - len(_CONTINUATION_INDENT)
        lines[-1].append((index, min(width, remaining_width)))
        remaining_width -= width + 2  # Two spaces separate the columns.
    return lines


def _get_screen_width() -> int:
    return shutil.get_terminal_size().columns if sys.stdout.isatty() else _PIPE_WIDTH


# A progress bar on standard error. It is shown only to a person, and it disappears at the end.


@dataclass(frozen=True, slots=True)
class ProgressBar:
    """A progress bar, or nothing if nobody would see it."""

    _shown: tuple[Progress, TaskID] | None = None
    """The display and its task, or None if the bar is not shown."""

    def advance(self) -> None:
        """Count one more."""
        if self._shown is not None:
            progress, task = self._shown
            progress.advance(task)

    def move_to(self, done: int) -> None:
        """Set the amount of work that is done."""
        if self._shown is not None:
            progress, task = self._shown
            progress.update(task, completed=done)

    @contextmanager
    def aside(self) -> Iterator[None]:
        """Hide the bar while lines are printed on the same terminal."""
        if self._shown is None:
            yield
            return
        progress, _ = self._shown
        progress.stop()
        try:
            yield
        finally:
            progress.start()


@contextmanager
def progress_bar(description: str, total: int | None = None, *, quiet: bool = False) -> Iterator[ProgressBar]:
    """Show the progress of the work in the block; without a total, only the time.

    Show nothing with ``--json`` (``quiet``), in a file or in a pipe.
    """
    if quiet or not sys.stderr.isatty():
        yield ProgressBar()
        return
    from rich.console import Console  # noqa: PLC0415 - most commands need no bar
    from rich.progress import (  # noqa: PLC0415
        BarColumn,
        Progress,
        SpinnerColumn,
        TaskProgressColumn,
        TextColumn,
        TimeElapsedColumn,
        TimeRemainingColumn,
    )

    percent_columns = [] if total is None else [BarColumn(), TaskProgressColumn()]
    remaining_columns = [] if total is None else [TextColumn("remaining"), TimeRemainingColumn()]
    progress = Progress(
        SpinnerColumn("line"),
        TextColumn("{task.description}"),
        *percent_columns,
        TimeElapsedColumn(),
        *remaining_columns,
        console=Console(stderr=True),
        transient=True,
        redirect_stdout=False,
        redirect_stderr=True,  # A notice then gets its own line above the bar.
    )
    with progress:
        yield ProgressBar((progress, progress.add_task(description, total=total)))

"""Print results as sentences and tables for people, or as JSON for programs."""

from __future__ import annotations

import json
import shutil
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import asdict, dataclass, is_dataclass
from datetime import datetime
from itertools import zip_longest
from typing import TYPE_CHECKING, Any, TypeVar

from handlers.program.dates import age as age  # noqa: PLC0414 - the commands import these words from here
from handlers.program.dates import counted as counted  # noqa: PLC0414
from handlers.program.dates import span as span  # noqa: PLC0414
from store.contract import as_text
from workers.command_support.terminal import clean as clean  # noqa: PLC0414
from workers.command_support.terminal import hint as hint  # noqa: PLC0414
from workers.command_support.terminal import wrap_text

if TYPE_CHECKING:
    from rich.progress import Progress, TaskID

T = TypeVar("T")

_PIPE_WIDTH = 10_000
"""A pipe gets each row as one line, for grep and awk."""
_TEXT_WIDTH = 32
"""The last column of a table is a text. It gets its own line if less than this is left for it."""


def moment(text: str) -> str:
    """Return a moment of the store (UTC) to the second: ``2026-11-24 15:59:42 UTC``. A date stays a date."""
    return f"{text[:10]} {text[11:19].rstrip('Z')} UTC" if len(text) > 10 else text


def say(line: str = "") -> None:
    """Print a line on standard output."""
    sys.stdout.write(clean(line) + "\n")


def say_folded(line: str, *, indent: str = "", rest: str = "") -> None:
    """Print a line on standard output. Break it between words if the terminal is narrower, and indent the rest."""
    for part in wrap_text(line, _width(), first=indent, rest=rest or indent or "    "):
        sys.stdout.write(part + "\n")


def pointer(line: str) -> None:
    """Print the next step on standard error, but only for a person at a terminal."""
    if sys.stderr.isatty():
        hint(f"→ {line}")


def print_json(document: object) -> None:
    """Print one JSON document on standard output."""
    sys.stdout.write(json.dumps(document, default=_as_json, ensure_ascii=True, indent=2) + "\n")


def print_result(document: object, sentence: str, *, json: bool) -> None:
    """Print what a command did: as JSON for a program, or else as a sentence."""
    if json:
        print_json(document)
    else:
        say(sentence)


def _as_json(value: object) -> object:
    if isinstance(value, datetime):
        return as_text(value)
    if is_dataclass(value) and not isinstance(value, type):
        return asdict(value)
    raise TypeError(type(value).__name__)


def print_list(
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
        print_json([{name: _field(row, name) for name in fields} for row in rows] if fields else rows)
        return
    cells = [[_field(row, one) if isinstance(one, str) else one(row) for one in columns.values()] for row in rows]
    print_table(title, list(columns), cells, empty=empty)
    for step in next_steps if rows else ():
        say_folded(f"→ {step}")


def _field(row: Any, name: str) -> object:
    return getattr(row, name) if is_dataclass(row) else row[name]


def print_fields(row: Mapping[str, object]) -> None:
    """Print one thing: a line for each field that has a value."""
    width = max(map(len, row)) + 2
    for name, value in row.items():
        if value not in (None, ""):
            say(f"{name.replace('_', ' '):<{width}}{moment(str(value)) if name.endswith('_at') else value}")


def print_table(title: str, columns: Sequence[str], rows: Iterable[Sequence[object]], *, empty: str = "none") -> None:
    """Print a table on standard output, or one line if there are no rows.

    Columns that do not fit beside the others go to a second line. No cell is cut, and a word is broken only if it is
    longer than a line: what stands on the screen can be copied.
    """
    listed = [[" ".join(clean("–" if cell in (None, "") else cell).split()) for cell in row] for row in rows]
    if not listed:
        say(f"{title}: {empty}")
        return
    screen = _width()
    widths = [min(max(map(len, column)), screen - 4) for column in zip(columns, *listed, strict=True)]
    lines = _lines_of_columns(widths, screen)
    bold, plain = ("\x1b[1m", "\x1b[0m") if sys.stdout.isatty() else ("", "")
    sys.stdout.write(f"{bold}{clean(title)}{plain}\n")
    for row in (columns, *listed):
        for number, line in enumerate(lines):
            parts = [wrap_text(row[place], width) or [""] for place, width in line]
            for texts in zip_longest(*parts, fillvalue=""):
                cells = "  ".join(f"{text:<{width}}" for text, (_, width) in zip(texts, line, strict=True))
                say(("    " if number else "") + cells.rstrip())


def _lines_of_columns(widths: Sequence[int], screen: int) -> list[list[tuple[int, int]]]:
    """Return the lines on which a row is printed: the place and the width of each column."""
    lines: list[list[tuple[int, int]]] = [[]]
    left = screen
    for place, width in enumerate(widths):
        is_last = place == len(widths) - 1
        if lines[-1] and (min(width, _TEXT_WIDTH) if is_last else width) > left:
            lines.append([])
            left = screen - 4
        lines[-1].append((place, min(width, left)))
        left -= width + 2
    return lines


def _width() -> int:
    return shutil.get_terminal_size().columns if sys.stdout.isatty() else _PIPE_WIDTH


# A progress bar on standard error. It is shown only to a person, and it disappears at the end.


@dataclass(frozen=True, slots=True)
class Bar:
    """A progress bar, or nothing if nobody would see it."""

    _shown: tuple[Progress, TaskID] | None = None

    def advance(self) -> None:
        """Count one more."""
        if self._shown is not None:
            progress, task = self._shown
            progress.advance(task)

    def move_to(self, done: int) -> None:
        """Show that so many are done."""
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
def progress_bar(doing: str, total: int | None = None, *, quiet: bool = False) -> Iterator[Bar]:
    """Show the progress of the work in the block; without a total, only the time.

    Show nothing with ``--json`` (``quiet``), in a file or in a pipe.
    """
    if quiet or not sys.stderr.isatty():
        yield Bar()
        return
    from rich.console import Console  # noqa: PLC0415 - most commands need no bar
    from rich.progress import BarColumn, Progress, SpinnerColumn, TaskProgressColumn, TextColumn, TimeElapsedColumn  # noqa: PLC0415

    numbers = [] if total is None else [BarColumn(), TaskProgressColumn()]
    progress = Progress(
        SpinnerColumn("line"), TextColumn("{task.description}"), *numbers, TimeElapsedColumn(),
        console=Console(stderr=True), transient=True, redirect_stdout=False, redirect_stderr=False,
    )  # fmt: skip
    with progress:
        yield Bar((progress, progress.add_task(doing, total=total)))

"""Write the refused rows of an import to a CSV file that can be corrected and imported again.

Each row keeps its original cells, and gains its line number, the reason and the name of its source file. Cells are escaped so
that a spreadsheet program does not run them as formulas.
"""

import csv
from collections.abc import Sequence
from itertools import count
from pathlib import Path
from tempfile import TemporaryFile
from typing import NamedTuple

from frontends.command_support.files import open_for_writing, raise_os_errors_as_malformed
from frontends.data_import.batches import REFUSAL_COLUMNS, ReadBatch, SourceRow
from messages.files.formulas import escape_formula, unescape_formula


class _AddedColumns(NamedTuple):
    file: str
    line: str
    reason: str


class RefusedRows:
    """The files of refused rows: one for each header. Only their owner can read them, and none replaces another file."""

    _prefix = "refused"
    _added_columns = _AddedColumns(*REFUSAL_COLUMNS)

    def __init__(self, folder: Path, what: str) -> None:
        """Name the files in ``folder`` after ``what``, the imported table."""
        self._folder = folder
        self._table_name = what
        self._files: dict[tuple[str, ...], Path] = {}
        self.has_broken_rows = False
        """Whether a row was shifted or cut. Its cells are in the wrong columns, so it must be repaired in its own file."""

    @property
    def files(self) -> list[Path]:
        """Return the files that were written."""
        return list(self._files.values())

    def check_folder(self) -> None:
        """Check the folder before anything is sent.

        Raises:
            Malformed: no file can be created in it.
        """
        with (
            raise_os_errors_as_malformed(f"{self._folder} (--refused-to)", "written"),
            TemporaryFile(dir=self._folder) as probe,
        ):
            probe.write(b"x")  # A full disk may still have room for a name.

    def add(self, batch: ReadBatch, refused: Sequence[tuple[SourceRow, str]]) -> None:
        """Append source rows with their reasons. They are in the file when this returns, so a killed import loses none.

        Raises:
            Malformed: The file cannot be written.
        """
        if not refused:
            return
        header = tuple(batch.header)
        rows = [_build_row(origin, reason, batch.file) for origin, reason in sorted(refused, key=_get_line_number)]
        self.has_broken_rows |= not all(origin.is_whole for origin, _ in refused)
        with raise_os_errors_as_malformed(self._folder, "written"):
            if header not in self._files:
                self._files[header] = self._create_file()
                rows.insert(0, self._build_header(header))
            _append_rows(self._files[header], rows)

    def _build_header(self, source_header: Sequence[str]) -> list[str]:
        """Put the file's name last. It is never empty, and Excel may drop empty cells at the end of a row."""
        added = self._added_columns
        return [added.line, added.reason, *source_header, added.file]

    def discard(self) -> None:
        """Delete the files that were written, because their rows will be judged again."""
        for file in self.files:
            file.unlink(missing_ok=True)
        self._files.clear()

    def _create_file(self) -> Path:
        for number in count(1):
            path = self._folder / f"{self._prefix}-{self._table_name}-{number}.csv"
            try:
                path.touch(mode=0o600, exist_ok=False)
            except FileExistsError:
                continue
            return path
        raise AssertionError("count has no end")


def _build_row(origin: SourceRow, reason: str, source_file: Path) -> list[str]:
    cells = map(unescape_formula, origin.cells)  # Those from an earlier file of refused rows must not be escaped twice.
    row = [str(origin.line), reason, *cells, source_file.name]
    if not origin.is_whole:  # A cell too many keeps the row from being imported before somebody has looked at it.
        row.append("not imported while this cell has text")
    return row


def _append_rows(path: Path, rows: Sequence[Sequence[str]]) -> None:
    # Excel reads UTF-8 only behind a byte order mark. Python writes it once, at the beginning.
    with open_for_writing(path, "a", encoding="utf-8-sig") as file:
        csv.writer(file, quoting=csv.QUOTE_ALL).writerows(map(escape_formula, row) for row in rows)


def _get_line_number(refused_row: tuple[SourceRow, str]) -> int:
    origin, _reason = refused_row
    return origin.line


class MissingRows(RefusedRows):
    """The file that lists what earlier imports have stored, and this one lacks."""

    _prefix = "missing"

    def write(self, header: Sequence[str], rows: Sequence[Sequence[str]]) -> Path:
        """Create the file, and return its path.

        Raises:
            Malformed: The file cannot be written.
        """
        with raise_os_errors_as_malformed(self._folder, "written"):
            path = self._create_file()
            _append_rows(path, [header, *rows])
        return path


class WarnedRows(RefusedRows):
    """The files that list each warning with its row."""

    _prefix = "warnings"
    _added_columns = _AddedColumns(file="warning_file", line="warning_line", reason="warning")

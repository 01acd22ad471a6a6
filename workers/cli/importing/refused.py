"""Write the refused rows of an import to a file that can be corrected and imported again."""

from __future__ import annotations

import csv
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import count
from pathlib import Path

from messages.errors import Malformed
from messages.files.formulas import escaped, unescaped
from workers.cli.importing.batches import OWN_COLUMNS, Origin, ReadBatch


class RefusedRows:
    """The files of refused rows: one for each header. Only their owner can read them, and none replaces another file."""

    def __init__(self, folder: Path, what: str) -> None:
        self._folder, self._what = folder, what
        self._files: dict[tuple[str, ...], Path] = {}

    @property
    def files(self) -> list[Path]:
        """Return the files that were written."""
        return list(self._files.values())

    def check_folder(self) -> None:
        """Check the folder before anything is sent.

        Raises:
            Malformed: no file can be created in it.
        """
        if not self._folder.is_dir() or not os.access(self._folder, os.W_OK | os.X_OK):
            raise Malformed(f"Refused rows cannot be written to {self._folder}. Name a folder with --refused-to.")

    def add(self, batch: ReadBatch, refused: Sequence[tuple[Origin, str]]) -> None:
        """Write some rows. They are in the file when this returns, so a killed import loses none.

        Raises:
            Malformed: the file cannot be written.
        """
        if not refused:
            return
        header, rows = tuple(batch.header), []
        with self._writing():
            if header not in self._files:
                self._files[header] = self._create()
                # The last column is never empty, because Excel may drop empty cells at the end of a row.
                file_column, *first_columns = OWN_COLUMNS
                rows.append([*first_columns, *header, file_column])
            for origin, reason in sorted(refused, key=lambda one: one[0].line):
                # A shifted row gets a cell too many, so that it is not imported before somebody has looked at it.
                surplus = () if origin.is_whole else ("clear this cell",)
                rows.append([str(origin.line), reason, *map(unescaped, origin.cells), batch.file.name, *surplus])
            # Excel reads UTF-8 only behind a byte order mark. Python writes it once, at the beginning.
            with self._files[header].open("a", encoding="utf-8-sig", errors="replace", newline="") as file:
                csv.writer(file, quoting=csv.QUOTE_ALL).writerows(map(escaped, row) for row in rows)

    def _create(self) -> Path:
        for number in count(1):
            path = self._folder / f"refused-{self._what}-{number}.csv"
            try:
                path.touch(mode=0o600, exist_ok=False)
            except FileExistsError:
                continue
            return path
        raise AssertionError("count has no end")

    @contextmanager
    def _writing(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise Malformed(f"Refused rows cannot be written to {self._folder}: {error.strerror}.") from None

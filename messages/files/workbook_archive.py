"""Check each XML file of a workbook before openpyxl reads it.

openpyxl streams rows and shared texts, but holds one whole row and everything else in memory. A small file can expand to
gigabytes there. It also silently skips a row or a cell that is out of order, and reads a formula without a result as empty.
"""

import string
import zipfile
from typing import IO, Any, Final, NoReturn, override
from xml.parsers.expat import ExpatError, ParserCreate

from messages.errors import Malformed

_ELEMENT_BYTES: Final = 600
"""About what an element of a row or a style needs as Python objects."""
_REMAINDER_BYTES: Final = 64
"""About what stays of a row or a shared text after it was read, and of each of its attributes."""
_BLOCK_BYTES: Final = 64 * 1024
_ROW, _CELL, _FORMULA, _VALUE, _INLINE_TEXT, _SHARED_TEXT = (
    f"http://schemas.openxmlformats.org/spreadsheetml/2006/main {tag}" for tag in ("row", "c", "f", "v", "is", "si")
)


def build_size_error(limit: str) -> Malformed:
    """Return the error for a workbook that exceeds a limit."""
    return Malformed(f'The workbook has more than {limit}. Save the sheet as "CSV UTF-8", and use that file.')


class WorkbookArchive(zipfile.ZipFile):
    """Checks a file when it is first opened, so pictures and pivot caches, which are never read, do not count."""

    def __init__(self, file: IO[bytes], held_bytes_max: int) -> None:
        super().__init__(file)
        self._held_bytes_max = held_bytes_max
        self.scans: dict[str | zipfile.ZipInfo, XmlScan] = {}

    @override
    def open(self, name: str | zipfile.ZipInfo, *args: Any, **options: Any) -> IO[bytes]:
        """Open a file. Raise ``Malformed`` if the workbook would then need too much memory."""
        if name not in self.scans:
            with super().open(name) as stream:
                self.scans[name] = XmlScan(stream, self._held_bytes_max)
        if sum(scan.held_bytes for scan in self.scans.values()) > self._held_bytes_max:
            raise build_size_error(f"{self._held_bytes_max:,} bytes of texts and formats to hold in memory")
        return super().open(name, *args, **options)


class XmlScan:
    """What openpyxl does not tell about one XML file. The scan stops as soon as ``held_bytes`` exceeds ``bytes_max``."""

    def __init__(self, stream: IO[bytes], bytes_max: int) -> None:
        from openpyxl.utils import cell  # noqa: PLC0415 - it would slow down every command

        self.held_bytes = 0
        """An estimate of the memory that openpyxl needs for the file."""
        self.width = 0
        self.has_unordered_cells = False
        self.uncalculated = ""
        """The first cell whose formula has no result, such as "Line 2, column B"."""
        self._parse_column, self._format_column = cell.column_index_from_string, cell.get_column_letter
        self._item_bytes = 0
        """The elements of the current row or shared text, which are freed at its end."""
        self._item_offset = self._row_number = self._column = 0
        self._is_text = self._lacks_result = False
        self._parser = ParserCreate(namespace_separator=" ")
        self._parser.StartElementHandler, self._parser.EndElementHandler = self._start, self._end
        self._parser.StartDoctypeDeclHandler = _reject_doctype
        while self.held_bytes <= bytes_max and (block := stream.read(_BLOCK_BYTES)):
            self.held_bytes += len(block)
            self._parser.Parse(block)

    def _start(self, tag: str, attributes: dict[str, str]) -> None:
        if tag in (_ROW, _SHARED_TEXT):
            self.held_bytes += _REMAINDER_BYTES * (1 + len(attributes))
            self._item_bytes, self._item_offset = 0, self._parser.CurrentByteIndex
        else:
            self.held_bytes += _ELEMENT_BYTES
            self._item_bytes += _ELEMENT_BYTES
        if tag == _ROW:
            self._start_row(attributes)
        elif tag == _CELL:
            self._start_cell(attributes)
        elif tag == _FORMULA:
            self._lacks_result = True
        elif self._lacks_result and tag in (_VALUE, _INLINE_TEXT):
            if self._is_text:  # Only a text may be empty.
                self._note_result()
            else:
                self._parser.CharacterDataHandler = self._note_result

    def _start_row(self, attributes: dict[str, str]) -> None:
        previous = self._row_number
        self._row_number, self._column = int(float(attributes.get("r", previous + 1))), 0
        if self._row_number <= previous:
            raise ExpatError

    def _start_cell(self, attributes: dict[str, str]) -> None:
        previous, letters = self._column, attributes.get("r", "").rstrip(string.digits)
        self._column = self._parse_column(letters) if letters else previous + 1
        self.width = max(self.width, self._column)
        self.has_unordered_cells |= self._column < previous
        self._is_text, self._lacks_result = attributes.get("t") in ("str", "inlineStr"), False

    def _note_result(self, _text: str = "") -> None:
        self._lacks_result = False

    def _end(self, tag: str) -> None:
        if tag == _VALUE:
            self._parser.CharacterDataHandler = None
        elif tag == _CELL and self._lacks_result and not self.uncalculated:
            self.uncalculated = f"Line {self._row_number}, column {self._format_column(self._column)}"
        elif tag == _SHARED_TEXT:  # Its characters stay.
            self.held_bytes -= self._item_bytes
        elif tag == _ROW:
            self.held_bytes -= self._item_bytes + self._parser.CurrentByteIndex - self._item_offset


def _reject_doctype(*_: object) -> NoReturn:
    """Reject a document type, because its entities could expand to any size."""
    raise ExpatError

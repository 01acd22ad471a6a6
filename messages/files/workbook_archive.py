"""Check each XML file of a workbook before openpyxl reads it.

openpyxl streams rows and shared texts, but holds one whole row and everything else in memory. A small file can expand to
gigabytes there. It also skips a row silently if its number is out of order.
"""

import zipfile
from typing import IO, Any, Final, NoReturn
from xml.parsers.expat import ExpatError, ParserCreate

from messages.errors import Malformed

_ELEMENT_BYTES: Final = 600
"""About what an element of a row or a style needs as Python objects."""
_REMAINDER_BYTES: Final = 64
"""About what stays of a row or a shared text after it was read, and of each of its attributes."""
_BLOCK_BYTES: Final = 64 * 1024
_ROW: Final = "http://schemas.openxmlformats.org/spreadsheetml/2006/main row"
_SHARED_TEXT: Final = "http://schemas.openxmlformats.org/spreadsheetml/2006/main si"


def build_size_error(limit: str) -> Malformed:
    """Return the error for a workbook that exceeds a limit."""
    return Malformed(f'The workbook has more than {limit}. Save the sheet as "CSV UTF-8", and use that file.')


class WorkbookArchive(zipfile.ZipFile):
    """Checks a file when it is first opened, so pictures and pivot caches, which are never read, do not count."""

    def __init__(self, file: IO[bytes], held_bytes_max: int) -> None:
        super().__init__(file)
        self._held_bytes_max = held_bytes_max
        self._held_bytes: dict[str | zipfile.ZipInfo, int] = {}

    def open(self, name: str | zipfile.ZipInfo, *args: Any, **options: Any) -> IO[bytes]:
        """Open a file. Raise ``Malformed`` if the workbook would then need too much memory."""
        if name not in self._held_bytes:
            with super().open(name) as stream:
                self._held_bytes[name] = _XmlCheck().run(stream, self._held_bytes_max)
        if sum(self._held_bytes.values()) > self._held_bytes_max:
            raise build_size_error(f"{self._held_bytes_max:,} bytes of texts and formats to hold in memory")
        return super().open(name, *args, **options)


class _XmlCheck:
    """Estimates the memory that openpyxl needs for one XML file, and checks the order of its rows."""

    def __init__(self) -> None:
        self._parser = ParserCreate(namespace_separator=" ")
        self._parser.StartElementHandler, self._parser.EndElementHandler = self._start, self._end
        self._parser.StartDoctypeDeclHandler = _reject_doctype
        self._held_bytes = 0
        self._item_bytes = 0
        """The elements of the current row or shared text, which are freed at its end."""
        self._item_offset = 0
        self._row_number = 0

    def run(self, stream: IO[bytes], bytes_max: int) -> int:
        """Return the estimate. Stop as soon as it exceeds ``bytes_max``."""
        while self._held_bytes <= bytes_max and (block := stream.read(_BLOCK_BYTES)):
            self._held_bytes += len(block)
            self._parser.Parse(block)
        return self._held_bytes

    def _start(self, tag: str, attributes: dict[str, str]) -> None:
        if tag in (_ROW, _SHARED_TEXT):
            self._held_bytes += _REMAINDER_BYTES * (1 + len(attributes))
            self._item_bytes, self._item_offset = 0, self._parser.CurrentByteIndex
        else:
            self._held_bytes += _ELEMENT_BYTES
            self._item_bytes += _ELEMENT_BYTES
        if tag == _ROW:
            previous = self._row_number
            self._row_number = int(float(attributes.get("r", previous + 1)))
            if self._row_number <= previous:
                raise ExpatError

    def _end(self, tag: str) -> None:
        if tag == _SHARED_TEXT:  # Its characters stay.
            self._held_bytes -= self._item_bytes
        elif tag == _ROW:
            self._held_bytes -= self._item_bytes + self._parser.CurrentByteIndex - self._item_offset


def _reject_doctype(*_: object) -> NoReturn:
    """Reject a document type, because its entities could expand to any size."""
    raise ExpatError

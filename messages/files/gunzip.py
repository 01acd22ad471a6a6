"""Decompress gzip as ``gzip -d`` does: a series of members (RFC 1952, 2.2), optionally followed by zero bytes.

Python's ``gzip`` module reads padding and file names byte by byte, and takes many seconds for a body that is full of
them.
"""

from __future__ import annotations

import io
import zlib
from collections.abc import Iterator
from contextlib import suppress
from itertools import chain
from typing import IO, Any, Final

from messages.errors import Malformed

GZIP_START: Final = b"\x1f\x8b"
_GZIP_WBITS: Final = 31  # Tells zlib to expect a gzip header and trailer.
_PACKED_STEP_BYTES: Final = 64 * 1024
"""The input is read in small steps, because zlib copies the rest of a step after each member."""
_STEP_BYTES: Final = 1024 * 1024
"""The output of one call. Without a limit, zlib needs twice the memory of the result."""


def gunzip(packed: bytes, bytes_max: int) -> bytes:
    """Return the decompressed content. If it exceeds ``bytes_max``, return only a prefix that also exceeds it.

    Raises:
        Malformed: it is not gzip.
    """
    content = io.BytesIO()
    for block in _decompress(io.BytesIO(packed), min(bytes_max + 1, _STEP_BYTES)):
        content.write(block)
        if content.tell() > bytes_max:
            break
    return content.getvalue()


class GunzipStream(io.RawIOBase):
    """The content of a seekable gzip file, with the errors of ``gunzip``. Seeking backward unpacks it again."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file
        self._rewind()

    def _rewind(self) -> None:
        self._file.seek(0)
        self._blocks = _decompress(self._file, _STEP_BYTES)
        self._block = memoryview(b"")  # The unread rest of the current block.
        self._position = 0

    def _take(self, size: int) -> memoryview:
        """Consume and return up to ``size`` bytes. The result is empty at the end of the content."""
        block = self._block or memoryview(next(self._blocks, b""))
        taken, self._block = block[:size], block[size:]
        self._position += len(taken)
        return taken

    def readable(self) -> bool:
        """Implement ``IOBase.readable``."""
        return True

    seekable = readable

    def readinto(self, buffer: Any) -> int:
        """Implement ``RawIOBase.readinto``."""
        taken = self._take(len(buffer))
        buffer[: len(taken)] = taken
        return len(taken)

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        """Implement ``IOBase.seek``."""
        while whence == io.SEEK_END and self._take(_STEP_BYTES):
            pass
        target = offset if whence == io.SEEK_SET else self._position + offset
        if target < self._position:
            self._rewind()
        while self._position < target and self._take(target - self._position):
            pass
        return self._position


def _decompress(file: IO[bytes], step_bytes: int) -> Iterator[bytes]:
    """Yield the content of all members, in blocks of at most ``step_bytes``."""
    steps = iter(lambda: file.read(_PACKED_STEP_BYTES), b"")
    packed = b""  # The input that was read but is not decompressed yet.
    member = zlib.decompressobj(wbits=_GZIP_WBITS)
    with suppress(zlib.error):  # The member then lacks its end, which is reported below.
        while packed := packed or next(steps, b""):
            if member.eof:
                only_padding_remains = packed[0] == 0 and not any(step.strip(b"\0") for step in chain([packed], steps))
                if only_padding_remains:
                    return
                member = zlib.decompressobj(wbits=_GZIP_WBITS)
            if block := member.decompress(packed, step_bytes):
                yield block
            packed = member.unused_data if member.eof else member.unconsumed_tail
    if not member.eof:
        text = "The gzip data is incomplete, corrupted, or followed by other data. Compress or copy the file again."
        raise Malformed(text, field="body", code="not_gzip")

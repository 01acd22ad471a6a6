"""Decompress gzip up to a limit."""

import gzip
import io
import zlib
from typing import Final

from messages.errors import Malformed

GZIP_START: Final = b"\x1f\x8b"
_STEP_BYTES: Final = 1024 * 1024
"""The output of one call. Without a limit, zlib needs twice the memory of the result."""


def gunzip(packed: bytes, bytes_max: int) -> bytes:
    """Return the decompressed content. If it exceeds ``bytes_max``, return only a prefix that also exceeds it.

    Raises:
        Malformed: it is not gzip.
    """
    content = io.BytesIO()
    try:
        with gzip.GzipFile(fileobj=io.BytesIO(packed)) as file:
            while block := file.read1(min(bytes_max + 1 - content.tell(), _STEP_BYTES)):
                content.write(block)
    except gzip.BadGzipFile, EOFError, zlib.error:
        raise build_gzip_error() from None
    return content.getvalue()


def build_gzip_error() -> Malformed:
    """Return the error for data that ``gzip`` cannot read."""
    text = "The gzip data is incomplete, corrupted, or followed by other data. Compress or copy the file again."
    return Malformed(text, field="body", code="not_gzip")

"""Decode text files: UTF-8, UTF-16, and Windows-1252 for just those bytes that are not valid UTF-8.

The encoding is not guessed for the file as a whole, because one stray byte would then garble every accent in it.
"""

from __future__ import annotations

import codecs
import io
import re
from collections.abc import Generator
from typing import IO, Final

from messages.errors import Malformed

UTF_8: Final = "utf-8"
WINDOWS_1252: Final = "windows-1252"
LINE_CHARS_MAX: Final = 1024 * 1024
"""No table has such a line. The limit keeps a file without line ends out of the memory."""

_DAMAGED_UTF_16: Final = "The file's UTF-16 text is corrupted or truncated. Save or copy the file again."
_EMPTY_TEXT: Final = re.compile(r"(?<![\w\0])\0(?![\w\0])")  # SQL Server's bcp writes an empty string as one zero byte.
# Windows gives its five unassigned bytes the control characters of the same number. Python's codec refuses them.
_WINDOWS_1252_TABLE: Final = "".join(bytes([byte]).decode("cp1252", "ignore") or chr(byte) for byte in range(256))
_STRAY_BYTES: Final = {0xDC00 + byte: _WINDOWS_1252_TABLE[byte] for byte in range(128, 256)}
"""Maps each surrogate that ``surrogateescape`` makes of an invalid byte to that byte's Windows-1252 character."""


def decode(raw: bytes, encoding: str = UTF_8) -> str:
    """Return the text of some bytes. This never fails: what is not UTF-8 is read as Windows-1252."""
    if encoding == WINDOWS_1252:
        return codecs.charmap_decode(raw, "strict", _WINDOWS_1252_TABLE)[0]
    try:
        return raw.decode()
    except UnicodeDecodeError:
        return raw.decode(errors="surrogateescape").translate(_STRAY_BYTES)


def encode(text: str, encoding: str = UTF_8) -> bytes:
    """Return the bytes of a text that ``decode`` returned."""
    return bytes(map(_WINDOWS_1252_TABLE.index, text)) if encoding == WINDOWS_1252 else text.encode()


def decode_file(raw: bytes) -> str:
    """Return the text of a whole file, without a byte order mark.

    Raises:
        Malformed: its UTF-16 is damaged.
    """
    return decode(convert_utf16_to_utf8(raw).removeprefix(codecs.BOM_UTF8))


def convert_utf16_to_utf8(raw: bytes) -> bytes:
    """Return UTF-16 as UTF-8 without a byte order mark. Other bytes are returned as they are, at no cost.

    Raises:
        Malformed: its UTF-16 is damaged.
    """
    encoding = detect_encoding(raw[:4])
    try:
        return raw if encoding == "utf-8-sig" else raw.decode(encoding).encode()
    except UnicodeError:
        raise Malformed(_DAMAGED_UTF_16) from None


def read_lines(stream: IO[bytes]) -> Generator[str]:
    """Yield the lines of a seekable stream, each with its line end, without a byte order mark.

    Raises:
        Malformed: it is no text, its UTF-16 is damaged, or a line is longer than ``LINE_CHARS_MAX``.
    """
    encoding = detect_encoding(stream.read(4))
    stream.seek(0)
    errors = "surrogateescape" if encoding == "utf-8-sig" else "strict"
    text, line_number = io.TextIOWrapper(stream, encoding, errors, newline=""), 0
    try:
        while line := text.readline(LINE_CHARS_MAX + 1):
            line_number += 1
            if len(line) > LINE_CHARS_MAX:
                raise Malformed(f"Line {line_number} has more than {LINE_CHARS_MAX:,} characters.")
            if "\0" in line:
                line = _EMPTY_TEXT.sub("", line)
                if "\0" in line:
                    raise Malformed(
                        f"Line {line_number} contains a null byte. The file is corrupted or is not a text file."
                    )
            # Concatenated files can have a byte order mark at the start of any line.
            yield line if line.isascii() else line.translate(_STRAY_BYTES).removeprefix("\ufeff")
    except UnicodeError:
        raise Malformed(_DAMAGED_UTF_16) from None
    finally:
        if not stream.closed:
            text.detach()  # the caller closes the stream


def detect_encoding(start: bytes) -> str:
    """Return the codec that the first four bytes of a file call for: one of UTF-16, or else ``utf-8-sig``."""
    if start.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return "utf-16"
    if 0 not in start:
        return "utf-8-sig"
    # Without a byte order mark, UTF-16 is recognized by the zero bytes of its first two letters.
    zeros = [byte == 0 for byte in start]
    if zeros == [False, True, False, True]:
        return "utf-16-le"
    return "utf-16-be" if zeros == [True, False, True, False] else "utf-8-sig"

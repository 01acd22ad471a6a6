"""Decode text files. chardet tells UTF-8, UTF-16 and Windows-1252 apart, and ftfy repairs words in a file that mixes them."""

import io
import re
from collections.abc import Generator, Iterator
from contextlib import contextmanager
from typing import IO, Final

from messages.errors import Malformed

WINDOWS_1252: Final = "cp1252"
LINE_CHARS_MAX: Final = 1024 * 1024
"""No table has such a line. The limit keeps a file without line ends out of the memory."""

_ENCODINGS: Final = ("utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", WINDOWS_1252)
_UNREADABLE: Final = (
    "The text is not in UTF-8, UTF-16 or Windows-1252. It may be corrupted or mix encodings. Save it as UTF-8."
)
_BLOCK_BYTES: Final = 8 * 1024
_SAMPLE_BYTES: Final = 1024 * 1024
_EMPTY_TEXT: Final = re.compile(r"(?<![\w\0])\0(?![\w\0])")  # SQL Server's bcp writes an empty string as one zero byte.
_GARBLED_LETTER: Final = re.compile(r"[Â-Åâ][^\0-\x7fÀ-ÿ]{1,2}")
"""A Latin letter or a quotation mark in UTF-8, as Windows-1252 shows it: Ã± for ñ."""
_GARBLED_SYLLABLE: Final = re.compile(rf"[A-Za-z]?(?:{_GARBLED_LETTER.pattern}){{1,3}}[A-Za-z]?")
_REPAIRS_MAX: Final = 50_000
"""So many repairs take a few seconds. Further names stay garbled, and get a warning."""


def detect_encoding(raw: bytes, bytes_max: int | None = None) -> str:
    """Return the codec of a file, judging by all of it or by its first ``bytes_max`` bytes."""
    import chardet  # noqa: PLC0415 - most commands and clients see only ASCII

    result = chardet.detect(raw, include_encodings=_ENCODINGS, max_bytes=bytes_max or len(raw) + 1, compat_names=False)
    # chardet names no encoding for ASCII or Windows-1252 with many control characters, which ASAP allows as delimiters.
    return result["encoding"] or WINDOWS_1252


def decode_file(raw: bytes) -> str:
    """Return the text of a whole file, without a byte order mark.

    Raises:
        Malformed: it is in none of the encodings.
    """
    return convert_to_utf8(raw).decode()


def convert_to_utf8(raw: bytes) -> bytes:
    """Return a whole file in UTF-8, without a byte order mark.

    Raises:
        Malformed: it is in none of the encodings.
    """
    if raw.isascii() and 0 not in raw[:16]:  # UTF-8 already. chardet would slow down every small message.
        return raw
    encoding = detect_encoding(raw)
    with _translate_errors():
        return repair_text(raw.decode(encoding), encoding).encode()


def repair_text(text: str, encoding: str) -> str:
    """Remove a byte order mark, and repair the words in UTF-8 that were pasted into a file in Windows-1252."""
    if encoding != WINDOWS_1252:
        return text.removeprefix("\ufeff")
    if _GARBLED_LETTER.search(text):
        import ftfy  # noqa: PLC0415 - few files need it

        text = _GARBLED_SYLLABLE.sub(lambda match: ftfy.fix_encoding(match[0]), text, count=_REPAIRS_MAX)
    return text.removeprefix("ï»¿")


@contextmanager
def open_text(stream: IO[bytes]) -> Iterator[io.TextIOWrapper]:
    """Open a seekable stream as text, with its line ends unchanged. Pass what is read through ``repair_text``.

    Raises:
        Malformed: while reading, if it is in none of the encodings.
    """
    text = io.TextIOWrapper(stream, detect_encoding(_read_sample(stream), _SAMPLE_BYTES), newline="")
    try:
        with _translate_errors():
            yield text
    finally:
        if not stream.closed:
            text.detach()  # the caller closes the stream


def _read_sample(stream: IO[bytes]) -> bytes:
    """Return the first block and the blocks with accents. chardet holds its input in memory, and an import has gigabytes."""
    stream.seek(0)
    sample = bytearray(stream.read(_BLOCK_BYTES))
    while len(sample) <= _SAMPLE_BYTES and (block := stream.read(_BLOCK_BYTES)):
        if not block.isascii():
            sample += block
    stream.seek(0)
    return bytes(sample)


def read_lines(stream: IO[bytes]) -> Generator[str]:
    """Yield the lines of a seekable stream, each with its line end, without a byte order mark.

    Raises:
        Malformed: it is no text in one of the encodings, or a line is longer than ``LINE_CHARS_MAX``.
    """
    line_number = 0
    with open_text(stream) as text:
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
            yield line if line.isascii() else repair_text(line, text.encoding)


@contextmanager
def _translate_errors() -> Iterator[None]:
    try:
        yield
    except UnicodeError:
        raise Malformed(_UNREADABLE) from None

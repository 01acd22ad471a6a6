"""Decode text in UTF-8, Windows-1252 or UTF-16, in a time that is linear in its size.

ftfy decodes each run of non-ASCII bytes separately. In a UTF-8 file, a street that was cut in the middle of a letter or
pasted from Windows-1252 therefore garbles no other value.
"""

import codecs
import io
import json
import re
from collections.abc import Generator, Iterable, Iterator
from functools import partial
from typing import IO, Final

from messages.errors import Malformed

_BLOCK_BYTES: Final = 64 * 1024
_RUNS_MAX: Final = 512 * 1024
_RUNS_PER_BLOCK: Final = _BLOCK_BYTES // 5
"""Any stretch of a file may have ``_RUNS_MAX`` runs, plus these for each block. That suffices even for delimiters like §."""
_RUNS_PER_GUESSED_BYTE: Final = 8
"""Each byte for ftfy takes as long as so many runs. It gets only a block's distinct runs that are not UTF-8, which are few."""
_WORD_BYTES: Final = bytes(range(ord("A"), 0x100))
_CONTINUATION_BYTES: Final = bytes(range(0x80, 0xC0))
_RUN: Final = re.compile(
    rb"([\x80-\xff](?:"
    rb"(?<=[A-Z\xc0-\xde][A-Z][\xc9\xcb\xcd\xd3\xda])(?=[\x8a\x8e\x92\x94\x96\x97\xa0-\xb7])"  # JOSÉ’S, JOSÉ§, KRÍŽ
    rb"|(?<=[\xcd\xd3\xda])(?=[\x8a\x8e\x92\x9a\x9e\xa0][A-Za-z])"  # LÍŠKA, Ó’Neill
    rb"|(?<=[A-Za-z][\xe0-\xf3])(?=\xa0\xa0)"  # Côté and two no-break spaces
    rb"|[\x80-\xfd]*))"
)
"""A run ends after such a letter in Windows-1252, which would otherwise pass for UTF-8. It never holds UTF-16's mark, FF FE."""


def decode_file(raw: bytes) -> str:
    """Return the text of a whole file, without byte order marks.

    Raises:
        Malformed: so much of it is not text that decoding would take long.
    """
    if raw.isascii() and 0 not in raw[:4]:  # This saves time for almost every message.
        return raw.decode()
    return "".join(read_blocks(io.BytesIO(raw)))


def convert_to_utf8(raw: bytes) -> bytes:
    """Return the result of ``decode_file`` in UTF-8."""
    return decode_file(raw).encode()


def read_blocks(stream: IO[bytes], *, marks_cut: bool = False) -> Generator[str]:
    """Yield the text of a seekable stream in blocks, none of which is empty. Byte order marks are left out.

    If UTF-16 ends inside a letter, the last character is U+FFFD. With ``marks_cut``, that holds for UTF-8 too.

    Raises:
        Malformed: so much of it is not text that decoding would take long.
    """
    stream.seek(0)
    encoding = json.detect_encoding(stream.read(4))  # It recognizes UTF-16 in any text that begins in ASCII.
    stream.seek(0)
    blocks = iter(partial(stream.read, _BLOCK_BYTES), b"")
    if encoding.startswith("utf-8"):
        texts = _decode_runs(_keep_words_whole(blocks), marks_cut=marks_cut)
    else:
        texts = codecs.iterdecode(blocks, encoding, "replace")
    yield from filter(None, (text.lstrip("\ufeff") for text in texts))


def _keep_words_whole(blocks: Iterator[bytes]) -> Iterator[bytes]:
    """Move each block's last word to the next block. If the block is a single word, move only its last letter."""
    raw = next(blocks, b"")
    for following in blocks:
        whole = raw.rstrip(_WORD_BYTES) or raw.rstrip(_CONTINUATION_BYTES)[:-1] or raw
        yield whole
        raw = raw[len(whole) :] + following
    yield raw


def _decode_runs(blocks: Iterable[bytes], *, marks_cut: bool) -> Iterator[str]:
    allowed_runs, raw = _RUNS_MAX, b""
    for raw in blocks:
        parts = [raw] if raw.isascii() else _RUN.split(raw)
        runs = parts[1::2]
        invalid_runs = [run for run in set(runs) if run.decode("utf-8", "ignore").encode() != run]
        cost = len(runs) + _RUNS_PER_GUESSED_BYTE * sum(map(len, invalid_runs))
        allowed_runs = min(allowed_runs + _RUNS_PER_BLOCK - cost, _RUNS_MAX)
        if allowed_runs < 0:
            raise Malformed("The data is corrupted, or is not text in UTF-8, UTF-16 or Windows-1252.", field="body")
        converted = {run: _convert_run(run) for run in invalid_runs}
        yield (b"".join(map(converted.get, parts, parts, strict=True)) if converted else raw).decode()
    if marks_cut and _is_cut(raw):
        yield "\N{REPLACEMENT CHARACTER}"


def _convert_run(run: bytes) -> bytes:
    import ftfy  # noqa: PLC0415 - it would slow down the start of every command

    return ftfy.guess_bytes(run)[0].encode()


def _is_cut(raw: bytes) -> bool:
    """Return whether UTF-8 ends inside a letter. After plain ASCII, Æ to ÿ are whole letters in Windows-1252, as in José."""
    text, decoded_bytes = codecs.utf_8_decode(raw, "replace")
    is_incomplete = decoded_bytes < len(raw) and "\N{REPLACEMENT CHARACTER}" not in text
    return is_incomplete and not (text.isascii() and raw[-1] >= ord("Æ"))

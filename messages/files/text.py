"""Decode text in UTF-8, Windows-1252 or UTF-16. Decoding never fails.

ftfy decodes each run of non-ASCII bytes separately. In a UTF-8 file, a street that was cut in the middle of a letter or
pasted from Windows-1252 therefore garbles no other value.
"""

import codecs
import json
import re
from collections.abc import Generator
from typing import IO, Final

_BLOCK_BYTES: Final = 64 * 1024
_ASK_FTFY: Final = "pmp.ftfy"
_RUN: Final = re.compile(
    rb"(?<=[A-Z]{2})[\xc9\xcb\xcd\xd3\xda](?=[\x8a\x8e\x92\x94\x96\x97\xa0-\xb7])"  # JOSÉ’S, JOSÉ§, KRÍŽ
    rb"|[\xcd\xd3\xda](?=[\x8a\x8e\x92\x9a\x9e\xa0][A-Za-z])"  # LÍŠKA, Ó’Neill
    rb"|.[\x80-\xfd]*"
)
"""A run ends after such a capital in Windows-1252, which would otherwise pass for UTF-8. It never holds UTF-16's mark, FF FE."""


def decode_file(raw: bytes) -> str:
    """Return the text of a whole file, without a byte order mark."""
    return raw.decode(*_choose_codec(raw)).removeprefix("\ufeff")


def convert_to_utf8(raw: bytes) -> bytes:
    """Return a whole file in UTF-8, without a byte order mark."""
    return decode_file(raw).encode()


def read_blocks(stream: IO[bytes]) -> Generator[str]:
    """Yield the text of a seekable stream in blocks, none of which is empty. A byte order mark is left out."""
    stream.seek(0)
    raw = _read_whole_words(stream)
    encoding, errors = _choose_codec(raw)
    decoder = codecs.getincrementaldecoder(encoding)(errors)
    while raw:
        following = _read_whole_words(stream)
        if block := decoder.decode(raw, final=not following).removeprefix("\ufeff"):
            yield block
        raw = following


def _read_whole_words(stream: IO[bytes]) -> bytes:
    raw = bytearray(stream.read(_BLOCK_BYTES))
    while raw[-1:] >= b"A" and len(raw) < 2 * _BLOCK_BYTES and (byte := stream.read(1)):
        raw += byte
    return bytes(raw)


def _choose_codec(start: bytes) -> tuple[str, str]:
    """Return a codec and its error handler. The json module recognizes UTF-16 in any text that begins in ASCII."""
    encoding = json.detect_encoding(start)
    return ("ascii", _ASK_FTFY) if encoding.startswith("utf-8") else (encoding, "replace")


def _decode_run(error: UnicodeError) -> tuple[str, int]:
    import ftfy  # noqa: PLC0415 - it would slow down the start of every command

    assert isinstance(error, UnicodeDecodeError)
    run = _RUN.match(error.object, error.start)
    assert run is not None
    return ftfy.guess_bytes(run[0])[0], run.end()


codecs.register_error(_ASK_FTFY, _decode_run)

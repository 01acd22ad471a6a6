"""Split an ASAP file into segments.

The first segment, TH, defines both delimiters. In ``TH*4.2*1*01**20260131*1200*P**~~``, the character after TH is the
field separator, and the value of the ninth field (TH09) is the segment terminator.
"""

import codecs
import io
from collections.abc import Iterator
from dataclasses import dataclass

from messages.asap.escapes import ESCAPE, Escapes
from messages.asap.validation_errors import (
    Finding,
)
from messages.files.text import read_blocks

WINDOW_BYTES = 32 * 1024  # about 80 records, small enough for the cache of the processor (measured: 1.7 times faster)
_SEGMENT_BYTES_MAX = 1024 * 1024  # the rest of a longer one is not read, because its length fails the file (check F15)
_HEAD_BYTES = 4 * 1024
TH_FIELDS = 9
_PADDING = b" \t\n\v\f\r\0\x1a"  # after TT: blanks, and DOS's end of file (Ctrl-Z) or NULs up to the end of a block


@dataclass(frozen=True, slots=True)
class Frame:
    """A file in UTF-8, with the delimiters and offsets that are needed to split it."""

    body: bytes
    start: int
    """The offset of TH, after any whitespace."""
    tail_at: int
    """The offset just after the last terminator."""
    end: int
    """The offset at which the trailing padding begins."""
    separator: str
    terminator: str

    def windows(self) -> Iterator[list[str]]:
        """Yield the terminated segments in order and without line breaks, in batches of about ``WINDOW_BYTES``.

        TH ends with two terminators: the value of TH09, and then the terminator itself. The empty text between them is
        skipped.
        """
        for number, text in enumerate(self._iter_window_texts()):
            segments = self._split_segments(text)
            if number == 0 and len(segments) > 1 and not segments[1].strip(self.separator):
                del segments[1]
            if segments:
                yield segments

    def _iter_window_texts(self) -> Iterator[str]:
        """Yield the text in pieces that end just before a terminator."""
        terminator_bytes = self.terminator.encode()
        offset = self.start
        while offset < self.tail_at:
            end = self.body.rfind(terminator_bytes, offset, min(offset + WINDOW_BYTES, self.tail_at))
            if end < 0:  # This segment is longer than a window.
                end = self.body.find(terminator_bytes, offset)
            yield _decode_slice(self.body[offset : min(end, offset + _SEGMENT_BYTES_MAX)])
            offset = end + len(terminator_bytes)

    def _split_segments(self, text: str) -> list[str]:
        segments = text.split(self.terminator)
        if "\n" in text or "\r" in text or f"{self.terminator} " in text or text.startswith(" "):
            segments = [segment.strip("\r\n ") for segment in segments]
        if self.terminator in "\r\n":  # A blank line is no segment.
            segments = [segment for segment in segments if segment]
        return segments

    @property
    def first(self) -> str:
        """Return the text of TH, without its terminator."""
        end = self.body.index(self.terminator.encode(), self.start)
        return self.body[self.start : end].decode()

    @property
    def tail(self) -> str:
        """Return the text after the last terminator, without padding. A good file has none."""
        end = min(self.end, self.tail_at + WINDOW_BYTES)
        return _decode_slice(self.body[self.tail_at : end]).strip()


def open_file(raw: bytes) -> Frame | Finding:
    """Return the frame of a whole file in any encoding, or a finding as ``open_frame`` does."""
    utf8 = io.BytesIO(raw)  # This copies the file, which may have 96 MB, only when it is first written to.
    for block in map(str.encode, read_blocks(io.BytesIO(raw))):
        if utf8.tell() == 0 and not b"TH".startswith(block.lstrip()[:2]):  # Decoding all of a binary file is slow.
            return Finding("F01", "TH")
        if raw.startswith(block, utf8.tell()):
            utf8.seek(len(block), io.SEEK_CUR)
        else:
            utf8.write(block)
    utf8.truncate()
    body = utf8.getvalue()
    if body.startswith(b"TH") and body.endswith("\N{REPLACEMENT CHARACTER}".encode()):
        return Finding("F01.packed", field="", found="Its last line ends in the middle of a UTF-16 character")
    return open_frame(body)


def open_frame(body: bytes) -> Frame | Finding:
    """Return the frame of a file in UTF-8, or a finding if it is not ASAP (check F01) or has no usable terminator (check F03)."""
    start = 0
    while body[start : start + 1].isspace():
        start += 1
    head = _decode_slice(body[start : start + _HEAD_BYTES])
    separator = head[2:3]
    if not head.startswith("TH") or not _is_delimiter(separator):
        return Finding("F01", "TH")
    content_end = _find_content_end(body)
    if (null_at := body.find(b"\0", 0, content_end)) >= 0:
        line = body.count(b"\n", 0, null_at) + 1
        column = null_at - body.rfind(b"\n", 0, null_at)
        return Finding("F01.packed", field="", found=f"Line {line} has a null byte at position {column}")
    terminator = _find_terminator(head, separator)
    if terminator is None:
        return Finding("F03", "TH09")
    terminator_bytes = terminator.encode()
    if ESCAPE.encode() in body:
        # Replace each escaped delimiter after the header with a placeholder, so that the file can be split on delimiters.
        header_end = body.index(terminator_bytes, start)
        body = body[:header_end] + Escapes(separator, terminator).hide(body[header_end:])
        content_end = _find_content_end(body)
    return Frame(
        body=body,
        start=start,
        tail_at=_find_last_terminator(body, terminator_bytes, content_end) + len(terminator_bytes),
        end=content_end,
        separator=separator,
        terminator=terminator,
    )


def _find_terminator(head: str, separator: str) -> str | None:
    """Return the segment terminator that TH09 defines, or None if it is missing or unusable."""
    *leading_fields, rest = head.split(separator, TH_FIELDS)
    if len(leading_fields) < TH_FIELDS or any("\r" in field or "\n" in field for field in leading_fields):
        return None
    terminator = rest[:1]
    if terminator in ("\r", "\n"):
        return terminator if rest[1:2] == terminator else None  # A single line break means that TH09 is missing.
    if terminator == separator or not _is_delimiter(terminator):
        return None
    return terminator


def _find_last_terminator(body: bytes, terminator: bytes, content_end: int) -> int:
    """Look in the padding first, because the terminator may itself be a padding character: a line break, or Ctrl-Z."""
    offset = body.find(terminator, max(content_end - len(terminator), 0))
    return offset if offset >= 0 else body.rfind(terminator)


def _find_content_end(body: bytes) -> int:
    """Return where the padding at the end of the file begins."""
    end = len(body)
    while end:
        start = max(end - WINDOW_BYTES, 0)
        content_bytes = len(body[start:end].rstrip(_PADDING))
        if content_bytes:
            return start + content_bytes
        end = start
    return 0


def _is_delimiter(character: str) -> bool:
    """Return whether a character can be a separator: no letter, digit, blank or line end."""
    return bool(character) and not character.isalnum() and character not in " \r\n"


def _decode_slice(utf8: bytes) -> str:
    """Return the text of a slice of the file, without a last character that the slice cuts in two."""
    return codecs.getincrementaldecoder("utf-8")().decode(utf8)

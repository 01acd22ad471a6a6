"""Split an ASAP file into segments, and read its header.

The first segment, TH, defines both delimiters. In ``TH*4.2*1*01**20260131*1200*P**~~``, the character after TH is the
field separator, and the value of the ninth field (TH09) is the segment terminator.
"""

from __future__ import annotations

import codecs
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, timedelta

from messages.asap.escapes import ESCAPE, Escapes
from messages.asap.severities import CheckRules
from messages.asap.table import VERSIONS
from messages.asap.validation_errors import (
    ErrorCollector,
    Finding,
    describe_value,
    show_code_or_describe,
    show_number_or_describe,
)
from messages.asap.values import Header, is_time, iso_date
from messages.files.text import UTF_8, WINDOWS_1252, decode, encode

WINDOW_BYTES = 32 * 1024  # about 80 records, small enough for the cache of the processor (measured: 1.7 times faster)
_SEGMENT_BYTES_MAX = 1024 * 1024  # the rest of a longer one is not read, because its length fails the file (check F15)
_HEAD_BYTES = 4 * 1024
_TH_FIELDS = 9
_PADDING = b" \t\n\v\f\r\0\x1a"  # after TT: blanks, and DOS's end of file (Ctrl-Z) or NULs up to the end of a block


@dataclass(frozen=True, slots=True)
class Frame:
    """The bytes of a file, with the delimiters and offsets that are needed to split it."""

    body: bytes
    start: int
    """The offset of TH, after any byte order mark and whitespace."""
    tail_at: int
    """The offset just after the last terminator."""
    end: int
    """The offset at which the trailing padding begins."""
    separator: str
    terminator: str
    encoding: str

    def windows(self) -> Iterator[list[str]]:
        """Yield the terminated segments in order and without line breaks, in batches of about ``WINDOW_BYTES``.

        TH ends with two terminators: the value of TH09, and then the terminator itself. The empty text between them is
        skipped.
        """
        terminator_bytes = encode(self.terminator, self.encoding)
        terminator_and_space, is_line_based = f"{self.terminator} ", self.terminator in "\r\n"
        offset, is_first_window = self.start, True
        while offset < self.tail_at:
            end = self.body.rfind(terminator_bytes, offset, min(offset + WINDOW_BYTES, self.tail_at))
            if end < 0:  # This segment is longer than a window.
                end = self.body.find(terminator_bytes, offset)
            text = decode(self.body[offset : min(end, offset + _SEGMENT_BYTES_MAX)], self.encoding)
            offset = end + len(terminator_bytes)
            segments = text.split(self.terminator)
            if "\n" in text or "\r" in text or terminator_and_space in text:
                segments = [segment.strip("\r\n ") for segment in segments]
            if is_line_based:  # a blank line is no segment
                segments = [segment for segment in segments if segment]
            if is_first_window and len(segments) > 1 and not segments[1].strip(self.separator):
                del segments[1]
            is_first_window = False
            if segments:
                yield segments

    @property
    def first(self) -> str:
        """Return the text of TH, without its terminator."""
        end = self.body.index(encode(self.terminator, self.encoding), self.start)
        return decode(self.body[self.start : end], self.encoding)

    @property
    def tail(self) -> str:
        """Return the text after the last terminator, without padding. A good file has none."""
        end = min(self.end, self.tail_at + WINDOW_BYTES)
        return decode(self.body[self.tail_at : end], self.encoding).strip()


def open_frame(body: bytes) -> Frame | Finding:
    """Return the file's frame, or a finding if it is not ASAP (check F01) or has no usable terminator (check F03)."""
    start = len(codecs.BOM_UTF8) if body.startswith(codecs.BOM_UTF8) else 0
    while body[start : start + 1].isspace():
        start += 1
    encoding = _detect_encoding(body[start : start + _HEAD_BYTES])
    head = decode(body[start : start + _HEAD_BYTES], encoding)
    separator = head[2:3]
    if not head.startswith("TH") or not _is_delimiter(separator):
        return Finding("F01", "TH")
    content_end = _find_content_end(body)
    if body.find(b"\0", 0, content_end) >= 0:  # A NUL byte means binary data.
        return Finding("F01", "TH")
    terminator = _find_terminator(head, separator)
    if terminator is None:
        return Finding("F03", "TH09")
    terminator_bytes = encode(terminator, encoding)
    if ESCAPE.encode() in body:
        # Replace each escaped delimiter after the header with a placeholder, so that the file can be split on delimiters.
        header_end = body.index(terminator_bytes, start)
        body = body[:header_end] + Escapes(separator, terminator).hide(body[header_end:], encoding)
        content_end = _find_content_end(body)
    # Look in the padding first, because the terminator may itself be a padding character: a line break, or Ctrl-Z.
    last_terminator = body.find(terminator_bytes, max(content_end - len(terminator_bytes), 0))
    if last_terminator < 0:
        last_terminator = body.rfind(terminator_bytes)
    return Frame(
        body=body,
        start=start,
        tail_at=last_terminator + len(terminator_bytes),
        end=content_end,
        separator=separator,
        terminator=terminator,
        encoding=encoding,
    )


def _find_terminator(head: str, separator: str) -> str | None:
    """Return the segment terminator that TH09 defines, or None if it is missing or unusable."""
    *leading_fields, rest = head.split(separator, _TH_FIELDS)
    if len(leading_fields) < _TH_FIELDS or any("\r" in field or "\n" in field for field in leading_fields):
        return None
    terminator = rest[:1]
    if terminator in ("\r", "\n"):
        return terminator if rest[1:2] == terminator else None  # A single line break means that TH09 is missing.
    if terminator == separator or not _is_delimiter(terminator):
        return None
    return terminator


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


def _detect_encoding(head: bytes) -> str:
    """Return Windows-1252 if a delimiter is not valid UTF-8, so that it cannot combine with the byte before it."""
    text = head.decode(errors="surrogateescape")
    separator = text[2:3]
    terminator = text.split(separator, _TH_FIELDS)[-1][:1] if separator else ""
    return WINDOWS_1252 if any("\udc80" <= delimiter <= "\udcff" for delimiter in (separator, terminator)) else UTF_8


_ONE_DAY = timedelta(days=1)
_SEND, _VOID = "01", "04"  # TH03


def read_header(frame: Frame, rules: CheckRules, ledger: ErrorCollector) -> Header:
    """Return the transaction header, and report an unsupported version (F02), invalid fields (F12) and a test file (F14)."""
    fields = [text.strip() for text in frame.first.split(frame.separator)]
    fields += [""] * (_TH_FIELDS + 1 - len(fields))
    # The two unused values are the segment's ID and the response ID (TH04).
    _, version, control_number, transaction_type, _, created_on, created_time, file_type = fields[:8]
    version = version.upper()
    header = Header(
        version=version,
        control_number=control_number,
        created_on=created_on,
        created_time=created_time,
        voids=transaction_type.zfill(2) == _VOID,
        is_test=file_type.upper() == "T",
    )
    if version not in rules.versions:
        accepted = ", ".join(supported for supported in VERSIONS if supported in rules.versions)
        ledger.note(Finding("F02", "TH01", found=show_number_or_describe(version), expected=accepted), line=1)
    for finding in (
        *_check_transaction_type(transaction_type),
        *_check_creation_time(header, rules),
        *_check_file_type(file_type),
    ):
        ledger.note(finding, line=1)
    if header.is_test and not ledger.failed:  # ``failed`` means that a finding has rejected the whole file.
        ledger.note(Finding("F14", "TH07"), line=1)
    return header


def _check_transaction_type(code: str) -> Iterator[Finding]:
    if code and code.zfill(2) not in (_SEND, _VOID):
        yield Finding("F12", "TH03", found=show_code_or_describe(code), expected="01 (send) or 04 (void)")


def _check_creation_time(header: Header, rules: CheckRules) -> Iterator[Finding]:
    """Check that the file's creation date (TH05) and time (TH06) are valid and not in the future."""
    created_on = iso_date(header.created_on)
    # In the evening, a header in UTC has tomorrow's date, whether or not its time ends with Z.
    tomorrow = rules.today + _ONE_DAY
    if not created_on:
        yield Finding("F12", "TH05", found=describe_value(header.created_on), expected="a valid date, CCYYMMDD")
    elif created_on > tomorrow.isoformat():
        yield Finding("F12", "TH05", found="a date after today", expected="today or earlier")
    elif rules.now is not None:
        made_at = header.made_at(rules.now.tzinfo or UTC, received_at=rules.now)
        if made_at is not None and made_at > rules.now + timedelta(minutes=rules.clock_minutes_ahead):
            zone = "UTC" if header.created_time.endswith("Z") else f"the program's local time ({rules.now:%Z})"
            yield Finding("F12.clock", "TH06", expected=zone)
    if not is_time(header.created_time):
        yield Finding("F12", "TH06", found=describe_value(header.created_time), expected="a time, HHMMSS or HHMM")


def _check_file_type(code: str) -> Iterator[Finding]:
    # Check R14 reports an empty one.
    if code and code.upper() not in ("P", "T"):
        yield Finding("F12", "TH07", found=show_code_or_describe(code), expected="P (production) or T (test)")

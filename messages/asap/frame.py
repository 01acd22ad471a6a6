"""Split a file into segments. Its first segment defines the separator and the terminator."""

from __future__ import annotations

import codecs
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, timedelta

from messages.asap.escapes import ESCAPE, Escapes
from messages.asap.severities import CheckRules
from messages.asap.table import VERSIONS
from messages.asap.validation_errors import Finding, Ledger, described, shown, shown_code
from messages.asap.values import Header, is_time, iso_date
from messages.files.text import UTF_8, WINDOWS_1252, decode, encode

WINDOW_BYTES = 32 * 1024  # about 80 records, small enough for the cache of the processor (measured: 1.7 times faster)
_SEGMENT_BYTES_MAX = 1024 * 1024  # the rest of a longer one is not read, because its length fails the file (check F15)
_HEAD_BYTES = 4 * 1024
_TH_FIELDS = 9
_PADDING = b" \t\n\v\f\r\0\x1a"  # after TT: blanks, and DOS's end of file (Ctrl-Z) or NULs up to the end of a block


@dataclass(frozen=True, slots=True)
class Frame:
    """The bytes of a file and how to read them. After ``tail_at`` there is no terminator, after ``end`` only padding."""

    body: bytes
    start: int
    tail_at: int
    end: int
    separator: str
    terminator: str
    encoding: str

    def windows(self) -> Iterator[list[str]]:
        """Yield the terminated segments in order, some at a time, without line ends.

        TH ends with two terminators: the value of TH09, then the terminator itself. The empty text between them is left out.
        """
        mark = encode(self.terminator, self.encoding)
        blank, is_line = f"{self.terminator} ", self.terminator in "\r\n"
        at, first = self.start, True
        while at < self.tail_at:
            end = self.body.rfind(mark, at, min(at + WINDOW_BYTES, self.tail_at))
            if end < 0:
                end = self.body.find(mark, at)
            text = decode(self.body[at : min(end, at + _SEGMENT_BYTES_MAX)], self.encoding)
            at = end + len(mark)
            pieces = text.split(self.terminator)
            if "\n" in text or "\r" in text or blank in text:
                pieces = [piece.strip("\r\n ") for piece in pieces]
            if is_line:  # a blank line is no segment
                pieces = [piece for piece in pieces if piece]
            if first and len(pieces) > 1 and not pieces[1].strip(self.separator):
                del pieces[1]
            first = False
            if pieces:
                yield pieces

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
    """Return how to read the file, or why it cannot be read (checks F01, F03)."""
    start = len(codecs.BOM_UTF8) if body.startswith(codecs.BOM_UTF8) else 0
    while body[start : start + 1].isspace():
        start += 1
    encoding = _encoding_of(body[start : start + _HEAD_BYTES])
    head = decode(body[start : start + _HEAD_BYTES], encoding)
    if not head.startswith("TH") or len(head) < 3 or not _is_mark(head[2]):
        return Finding("F01", "TH")
    end_at = _end_of(body)
    if body.find(b"\0", 0, end_at) >= 0:
        return Finding("F01", "TH")
    separator = head[2]
    fields = head.split(separator, _TH_FIELDS)
    is_whole = len(fields) > _TH_FIELDS and not any(mark in field for field in fields[:_TH_FIELDS] for mark in "\r\n")
    end = fields[_TH_FIELDS] if is_whole else ""
    terminator = end[:1]
    is_line = terminator in ("\r", "\n") and end[1:2] == terminator  # a single line end means that TH09 is missing
    if terminator == separator or not (is_line or _is_mark(terminator)):
        return Finding("F03", "TH09")
    mark = encode(terminator, encoding)
    if ESCAPE.encode() in body:
        th_end = body.index(mark, start)
        body = body[:th_end] + Escapes(separator, terminator).hide(body[th_end:], encoding)
        end_at = _end_of(body)
    at = body.find(mark, max(end_at - len(mark), 0))  # a terminator may be a padding character: a line end, or Ctrl-Z
    tail_at = (at if at >= 0 else body.rfind(mark)) + len(mark)
    return Frame(body, start, tail_at, end_at, separator, terminator, encoding)


def _end_of(body: bytes) -> int:
    """Return where the padding at the end of the file begins."""
    end = len(body)
    while end:
        start = max(end - WINDOW_BYTES, 0)
        kept = len(body[start:end].rstrip(_PADDING))
        if kept:
            return start + kept
        end = start
    return 0


def _is_mark(character: str) -> bool:
    """Return whether a character can be a separator: no letter, digit, blank or line end."""
    return bool(character) and not character.isalnum() and character not in " \r\n"


def _encoding_of(head: bytes) -> str:
    """Return Windows-1252 if a separator is a byte that is not UTF-8: it must not join the letter before it."""
    text = head.decode(errors="surrogateescape")
    separator = text[2:3]
    terminator = text.split(separator, _TH_FIELDS)[-1][:1] if separator else ""
    return WINDOWS_1252 if any("\udc80" <= mark <= "\udcff" for mark in (separator, terminator)) else UTF_8


_ONE_DAY = timedelta(days=1)
_SEND, _VOID = "01", "04"  # TH03


def read_header(frame: Frame, rules: CheckRules, ledger: Ledger) -> Header:
    """Return the transaction header, and note its faults (checks F02, F12, F14)."""
    fields = [text.strip() for text in frame.first.split(frame.separator)]
    fields += [""] * (10 - len(fields))
    version = fields[1].upper()
    header = Header(
        version=version,
        control_number=fields[2],
        created_on=fields[5],
        created_time=fields[6],
        voids=fields[3].zfill(2) == _VOID,
        is_test=fields[7].upper() == "T",
    )
    if version not in rules.versions:
        accepted = ", ".join(known for known in VERSIONS if known in rules.versions)
        ledger.note(Finding("F02", "TH01", shown(version), accepted), 1)
    for finding in (*_type(fields[3]), *_time_made(header, rules), *_file_type(fields[7])):
        ledger.note(finding, 1)
    if header.is_test and not ledger.failed:
        ledger.note(Finding("F14", "TH07"), 1)
    return header


def _type(code: str) -> Iterator[Finding]:
    if code and code.zfill(2) not in (_SEND, _VOID):
        yield Finding("F12", "TH03", shown_code(code), "01 (send) or 04 (void)")


def _time_made(header: Header, rules: CheckRules) -> Iterator[Finding]:
    created_on = iso_date(header.created_on)
    # In the evening, a header in UTC has tomorrow's date, whether or not its time ends with Z.
    tomorrow = rules.today + _ONE_DAY
    if not created_on:
        yield Finding("F12", "TH05", described(header.created_on), "a real date, CCYYMMDD")
    elif created_on > tomorrow.isoformat():
        yield Finding("F12", "TH05", "a date after today", "today or earlier")
    elif rules.now is not None:
        made_at = header.made_at(rules.now.tzinfo or UTC, rules.now)
        if made_at is not None and made_at > rules.now + timedelta(minutes=rules.clock_minutes_ahead):
            zone = "UTC" if header.created_time.endswith("Z") else f"the program's local time ({rules.now:%Z})"
            yield Finding("F12.clock", "TH06", expected=zone)
    if not is_time(header.created_time):
        yield Finding("F12", "TH06", described(header.created_time), "a time, HHMMSS or HHMM")


def _file_type(code: str) -> Iterator[Finding]:
    # Check R14 reports an empty one.
    if code and code.upper() not in ("P", "T"):
        yield Finding("F12", "TH07", shown_code(code), "P (production) or T (test)")

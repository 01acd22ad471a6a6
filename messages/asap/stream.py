"""Cut ASAP files of any size into records, for an import. One stream may have many transactions.

Unlike ``reader``, this cannot look at the whole file first. So it checks no counts, and a fault in the order of segments keeps
only its own record out.
"""

from __future__ import annotations

import codecs
from collections.abc import Iterable, Iterator
from functools import partial
from itertools import chain
from typing import IO, Final, NamedTuple

from messages.asap.escapes import ESCAPE, HIDDEN, Escapes
from messages.asap.frame import Frame, open_frame
from messages.asap.table import VERSIONS
from messages.asap.validation_errors import Finding
from messages.asap.values import Header
from messages.errors import Malformed
from messages.files.text import decode, encode, encoding_of

OLD_VERSION: Final = "4.1"
"""Only imports take this version. Its fields are in the places of 4.2."""
IMPORTED_VERSIONS: Final = (OLD_VERSION, *VERSIONS)
_BLOCK_BYTES: Final = 64 * 1024
_SEGMENT_BYTES_MAX: Final = 64 * 1024
_RECORD_SEGMENTS_MAX: Final = 200  # a compound has at most 99 ingredients
_PAT_FIELDS_LEAST: Final = 17  # up to the date of birth
_OF_RECORD: Final = frozenset({"PRE", "CDI", "AIR"})
_ENDS_RECORD: Final = frozenset({"DSP", "PAT", "TP", "PHA", "IS", "TT", "TH"})
_PADDING: Final = " \t\r\n\x1a\ufeff"


class Transaction(NamedTuple):
    """The header of a transaction, and the characters that separate its fields and segments."""

    header: Header
    separator: str
    terminator: str


class CutRecord(NamedTuple):
    """PHA, PAT, DSP and what follows them. ``line`` is the number of DSP. A record with a ``fault`` must not be stored."""

    transaction: Transaction
    line: int
    text: str
    fault: str


def is_asap(stream: IO[bytes]) -> bool:
    """Return whether a seekable stream begins as an ASAP file does."""
    start = next(_blocks_of(stream), b"")
    stream.seek(0)
    text = decode(start[:4096]).lstrip(_PADDING)
    return text.startswith("TH") and not text[2:3].isalnum() and text[3:4].isdigit()


def records_of(stream: IO[bytes]) -> Iterator[CutRecord]:
    """Yield the records of a seekable stream. Zero reports are no records.

    Raises:
        Malformed: a header cannot be used, or the file is cut off. The records before that place were yielded.
    """
    blocks = _blocks_of(stream)
    start = next(blocks, b"")
    frame = open_frame(start)
    if isinstance(frame, Finding):
        raise Malformed(f"Its first segment is no ASAP header with a terminator in TH09 (check {frame.check}).")
    cutter = _Cutter(frame)
    for pieces in _segments_of(chain([start[frame.start :]], blocks), frame):
        yield from cutter.records_in(pieces)
    if cutter.transaction is not None:
        raise Malformed(f"It ends after segment {cutter.line} without TT, so it is cut off. Copy it again.")


class _Cutter:
    """Walk over the segments. A fault in PHA or PAT counts for all records below it."""

    def __init__(self, frame: Frame) -> None:
        self._separator, self._terminator = frame.separator, frame.terminator
        self._escapes = Escapes(frame.separator, frame.terminator)
        self.transaction: Transaction | None = None
        self.line = self._record_line = 0
        self._record: list[str] = []
        self._pha = self._pat = self._pha_fault = self._pat_fault = self._fault = ""

    def records_in(self, pieces: Iterable[str]) -> Iterator[CutRecord]:
        """Yield the records that end in the next segments."""
        for piece in pieces:
            self.line += 1
            name = piece.partition(self._separator)[0]
            if self._record and name not in _ENDS_RECORD and len(self._record) < _RECORD_SEGMENTS_MAX:
                self._record.append(piece)
                if name not in _OF_RECORD:
                    self._fault = self._fault or self._unknown()
                continue
            if self._record:
                if not _is_zero_report(self._pat, self._separator):
                    yield self._finished()
                if name == "DSP" and self._has_swallowed_patient(self._record[-1]):
                    self._pat, self._pat_fault = "", f"Segment {self.line - 1} has no terminator before the next PAT"
                self._record = []
            self._begin(name, piece)

    def _begin(self, name: str, piece: str) -> None:
        if name == "TH":
            header = _header(piece, self._separator, self.line)
            self.transaction = Transaction(header, self._separator, self._terminator)
        elif self.transaction is None:
            raise Malformed(f"Segment {self.line} follows the end of the transaction (TT).")
        if name == "PAT":
            self._pat, self._pat_fault = piece, ""
        elif name == "DSP" or name in _OF_RECORD:
            self._record = [self._pha or f"PHA{self._separator}", self._pat or f"PAT{self._separator}", piece]
            self._record_line, self._fault = self.line, self._pha_fault or self._pat_fault
            if name != "DSP":
                self._fault = f"Segment {self.line} belongs to no DSP segment; a terminator may be missing"
        elif name in _ENDS_RECORD:
            self._pha = piece if name == "PHA" else ""
            self._pat = self._pha_fault = self._pat_fault = ""
            if name == "TT":
                self.transaction = None
        elif self._pat:
            self._pat_fault = self._unknown()
        elif self._pha:
            self._pha_fault = self._unknown()

    def _finished(self) -> CutRecord:
        assert self.transaction is not None
        text = self._terminator.join(self._record)
        text = self._escapes.as_sent(text) if HIDDEN in text else text
        return CutRecord(self.transaction, self._record_line, text, self._fault)

    def _unknown(self) -> str:
        return f"Segment {self.line} is unknown; a value may contain the terminator"

    def _has_swallowed_patient(self, piece: str) -> bool:
        """Return whether a segment runs on into a PAT. The next fill would then go to the wrong person."""
        return piece.partition(f"PAT{self._separator}")[2].count(self._separator) >= _PAT_FIELDS_LEAST


def _header(text: str, separator: str, line: int) -> Header:
    fields = [field.strip() for field in (*text.split(separator), *[""] * 7)]
    header = Header(
        fields[1].upper(), fields[2], fields[5], fields[6], fields[3].zfill(2) == "04", fields[7].upper() == "T"
    )
    if header.version not in IMPORTED_VERSIONS:
        raise Malformed(f"Segment {line}: TH01 must be one of {', '.join(IMPORTED_VERSIONS)}.")
    if header.is_test:
        raise Malformed(f"Segment {line}: this is a test file (TH07 is T). Leave it out.")
    if header.voids:
        raise Malformed(f"Segment {line}: this withdraws a whole file (TH03 is 04). Leave out both files.")
    return header


def _is_zero_report(pat: str, separator: str) -> bool:
    if "ZERO" not in pat.upper():
        return False
    return [name.strip().upper() for name in pat.split(separator)[7:9]] == ["REPORT", "ZERO"]


def _segments_of(blocks: Iterator[bytes], frame: Frame) -> Iterator[list[str]]:
    """Yield the segments that have any text, some at a time. Only TT may lack its terminator."""
    mark, rest = encode(frame.terminator, frame.encoding), b""
    escapes, padding = Escapes(frame.separator, frame.terminator), _PADDING.replace(frame.separator, "")
    for block in chain(blocks, [b""]):
        unread = rest + block
        # Whether a terminator is escaped shows only with the byte behind it.
        held = ESCAPE.encode() + mark if block and unread.endswith(ESCAPE.encode() + mark) else b""
        whole, _, rest = escapes.hide(unread.removesuffix(held), frame.encoding).rpartition(mark)
        rest += held
        if len(rest) > _SEGMENT_BYTES_MAX:
            raise Malformed(f"A segment has more than {_SEGMENT_BYTES_MAX:,} bytes. Is its terminator missing?")
        pieces = (piece.strip(padding) for piece in decode(whole, frame.encoding).split(frame.terminator))
        yield [piece for piece in pieces if piece.strip(frame.separator)]
    if (last := decode(rest, frame.encoding).strip(padding + HIDDEN)).startswith(f"TT{frame.separator}"):
        yield [last]


def _blocks_of(stream: IO[bytes]) -> Iterator[bytes]:
    """Yield the bytes of a stream; UTF-16 as UTF-8."""
    encoding = encoding_of(stream.read(4))
    stream.seek(0)
    blocks = iter(partial(stream.read, _BLOCK_BYTES), b"")
    try:
        yield from map(str.encode, codecs.iterdecode(blocks, encoding)) if encoding.startswith("utf-16") else blocks
    except UnicodeError:
        raise Malformed("Its UTF-16 text is damaged or cut off. Save or copy it again.") from None

"""Check in a first pass that the file is complete and in order (checks F03 to F10, F13, F15; rule 46)."""

from __future__ import annotations

import re
from collections.abc import Mapping
from types import MappingProxyType

from messages.asap.frame import Frame
from messages.asap.severities import CheckRules
from messages.asap.table import table
from messages.asap.validation_errors import Finding, Ledger, described, shown
from messages.asap.values import NUMBER_MAX, ContentDigest, Header
from messages.values.identifiers import is_digits

# The segments that may follow each segment (TH > IS > PHA > PAT > DSP > PRE, CDI, AIR; TP closes PHA, TT closes TH).
FOLLOWERS: Mapping[str, frozenset[str]] = MappingProxyType(
    {
        "TH": frozenset({"IS"}),
        "IS": frozenset({"PHA"}),
        "PHA": frozenset({"PAT"}),
        "PAT": frozenset({"DSP"}),
        "DSP": frozenset({"PRE"}),
        "PRE": frozenset({"CDI", "AIR", "DSP", "PAT", "TP"}),
        "CDI": frozenset({"CDI", "AIR", "DSP", "PAT", "TP"}),
        "AIR": frozenset({"DSP", "PAT", "TP"}),
        "TP": frozenset({"PHA", "IS", "TT"}),
        "TT": frozenset(),
    }
)
_COUNTED = frozenset({"PHA", "TP", "TT"})
_FRAMING = ("IS", "PHA", "TP", "TT")
_WITHDRAWN = frozenset({"PLN", "RX", "RPH", "IR", "CSR"})  # segments of ASAP 3.0


class Structure:
    """Walk over the segments once. Note the first cause of a broken order, and every wrong count."""

    def __init__(self, frame: Frame, header: Header, rules: CheckRules, ledger: Ledger) -> None:
        self._frame, self._header, self._rules, self._ledger = frame, header, rules, ledger
        self.content = ContentDigest(frame.separator)
        self._count = 0
        self._block_at = 0
        self._last, self._last_text = "", ""
        self._unknown: set[str] = set()
        self._in_doubt: tuple[str, int] | None = None

    def walk(self) -> None:
        """Note every fault of the structure. If none of them fails the file, its records can be read."""
        separator = self._frame.separator
        # One empty field too many is common and harmless, so one more is allowed.
        most = {name: len(fields) + 1 for name, fields in table(self._header.version).items()}
        followers = dict(FOLLOWERS) | ({"TH": frozenset({"TT"})} if self._header.voids else {})
        allowed: frozenset[str] = frozenset({"TH"})
        for window in self._frame.windows():
            if self._passes_limit(window):
                return
            # TH is left out: the creation time, the number and the version do not change the content.
            self.content.add_segments(window if self._count else window[1:])
            for piece in window:
                self._count += 1
                name = piece.partition(separator)[0]
                if name not in allowed or piece.count(separator) > most[name] or "\n" in piece:
                    verdict = self._look_closer(name, piece, allowed)
                    if verdict == "stop":
                        return
                    if verdict == "skip":
                        continue
                self._last, self._last_text, allowed = name, piece, followers[name]
                if name in _COUNTED:
                    self._check_count(name, piece)
        self._check_end()

    def _passes_limit(self, window: list[str]) -> bool:
        rules, first = self._rules, self._count + 1
        if self._count + len(window) > rules.segments_max:
            self._ledger.note(Finding("F15", "", expected=f"{rules.segments_max} segments"), 0)
            return True
        longest = max(window, key=len)
        if len(longest) > rules.segment_chars_max:
            limit = f"{rules.segment_chars_max} characters"
            self._ledger.note(Finding("F15", "", expected=limit), first + window.index(longest))
            return True
        return False

    def _look_closer(self, name: str, piece: str, allowed: frozenset[str]) -> str:
        """Note why a segment is out of order or too long. Return how to continue: go on, skip it, or stop."""
        if self._last == "TT" and self._unknown and self._ledger.failed:
            pass  # the unknown segment is the cause
        elif self._last == "TT":
            self._note("F13", "")
        elif name in allowed:
            if not self._swallows(name, piece):
                if "\n" in piece:
                    self._note("F04.line", name)
                return "go on"
            self._note("F04", name)
        elif name not in FOLLOWERS:
            if name not in self._unknown and len(self._unknown) < 20:
                self._unknown.add(name)
                self._note("F06", "", _unknown(name))
            return "skip"
        elif self._unknown and self._ledger.failed:
            pass  # the unknown segment is the cause
        elif self._last and self._swallows(self._last, self._last_text, lost_before=name):
            self._ledger.note(Finding("F04", self._last), self._count - 1)
        elif name == "TH":
            self._note("F13", "TH", fails=True)
        else:
            self._out_of_order(name, allowed)
        return "stop"

    def _swallows(self, name: str, piece: str, lost_before: str | None = None) -> bool:
        """Return whether a field of this segment ends with the id of a segment that may follow. Then a terminator is missing.

        A person may be called BLAIR or Pat, so in a name AIR and PAT alone prove nothing. They do if the next segment
        (``lost_before``) needs that one before it, or if TP01 counts one segment more.
        """
        fields = table(self._header.version)[name]
        for position, value in enumerate(piece.split(self._frame.separator)[1:-1]):
            for lost in FOLLOWERS[name]:
                if not value.endswith(lost):
                    continue
                if lost_before is not None:
                    if lost_before in FOLLOWERS[lost]:
                        return True
                    continue
                is_name = position < len(fields) and "Name" in fields[position].title
                behind_line_end = value[: -len(lost)].rstrip(" ").endswith(("\r", "\n"))
                if behind_line_end or not is_name or lost not in {"PAT", "AIR"}:
                    return True
                self._in_doubt = name, self._count
        return False

    def _out_of_order(self, name: str, allowed: frozenset[str]) -> None:
        missing = next((lost for lost in _FRAMING if lost in allowed and name in FOLLOWERS[lost]), None)
        if missing is None and name == "TT":
            missing = next((lost for lost in _FRAMING if lost in allowed), "TP")
        if missing:
            self._note("F05", missing)
        else:
            self._note("F07", name, expected=" or ".join(sorted(allowed)))

    def _check_count(self, name: str, piece: str) -> None:
        if name == "PHA":
            self._block_at = self._count
        elif name == "TP":
            self._check_block(piece)
        else:
            self._check_trailer(piece)

    def _check_block(self, piece: str) -> None:
        found = _field(piece, 1, self._frame.separator)
        true_count = self._count - self._block_at + 1
        self._check_width("TP", piece)
        if self._in_doubt is not None and self._in_doubt[1] > self._block_at and _is_count(found, true_count + 1):
            name, at = self._in_doubt
            self._ledger.note(Finding("F04", name), at)
            self._count += 1  # TT02 counts the segment without its own line
        elif not self._unknown and not _is_count(found, true_count):
            self._note("F10", "TP01", shown(found), true_count)

    def _check_trailer(self, piece: str) -> None:
        control, count = (_field(piece, position, self._frame.separator) for position in (1, 2))
        self._check_width("TT", piece)
        if not 0 < len(self._header.control_number) <= NUMBER_MAX:
            # No setting allows this: check F11 needs the number to recognise the file.
            self._ledger.note(Finding("F08", "TH02", expected=NUMBER_MAX), 1, fails=True)
        elif control.strip() != self._header.control_number:
            self._note("F08", "TT01", expected=NUMBER_MAX)
        if not self._unknown and not _is_count(count, self._count):
            self._note("F09", "TT02", shown(count), self._count)

    def _check_width(self, name: str, piece: str) -> None:
        fields, width = piece.split(self._frame.separator), len(table(self._header.version)[name])
        if any(fields[width + 1 :]):
            self._ledger.note(Finding("R16", name, len(fields) - 1, width), self._count, of="header")

    def _check_end(self) -> None:
        tail, sep = self._frame.tail, re.escape(self._frame.separator)
        name = tail.partition(self._frame.separator)[0]
        if self._last == "TT":
            if tail:
                self._note("F13", "")
        elif name == "TT" and self._last == "TP":
            self._count += 1
            self._note("F04", "TT")
        elif self._last == "TH" and re.search(rf"[^\w\s{sep}]\s*PHA{sep}", tail):
            self._ledger.note(Finding("F03", "TH09"), 1)
        elif tail:
            self._count += 1
            self._note("F05", name if name in FOLLOWERS else "")
        elif not (self._unknown and self._ledger.failed):
            self._note("F05", "TT", fails=True)

    def _note(self, check: str, field: str, found: str = "", expected: str | int = "", *, fails: bool = False) -> None:
        self._ledger.note(Finding(check, field, found, expected), self._count, fails=fails)


def _unknown(name: str) -> str:
    """Return the id of an unknown segment for a report. Describe it if it may be personal data."""
    if not name:
        return "an empty segment (two terminators in a row)"
    if name.upper() in FOLLOWERS or name in _WITHDRAWN:
        return name
    return shown(name) if len(name) <= 3 else described(name)


def _field(piece: str, position: int, separator: str) -> str:
    fields = piece.split(separator)
    return fields[position] if position < len(fields) else ""


def _is_count(text: str, true_count: int) -> bool:
    text = text.strip()
    return len(text) <= 12 and is_digits(text) and int(text) == true_count

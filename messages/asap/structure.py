"""Check that an ASAP file is complete and that its segments are in order (checks F03 to F10, F13, F15; rule 46).

This is the first of two passes over a file.

The checks are: F03 (unknown terminator), F04 (missing terminator), F05 (incomplete file), F06 (unknown segment), F07 (wrong
order), F08 (control number), F09 and F10 (segment counts), F13 (data after TT), F15 (size limits) and R16 (too many fields).
``fails=True`` rejects the file whatever severity is configured.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from types import MappingProxyType
from typing import Literal

from messages.asap.frame import Frame
from messages.asap.severities import CheckRules
from messages.asap.table import get_segment_fields
from messages.asap.validation_errors import ErrorCollector, Finding, describe_value, show_number_or_describe
from messages.asap.values import IDENTIFIER_CHARS_MAX, ContentDigest, Header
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
_FRAMING = ("IS", "PHA", "TP", "TT")  # If one of these is missing, the file is reported as incomplete.
_OBSOLETE = frozenset({"PLN", "RX", "RPH", "IR", "CSR"})  # segments of ASAP 3.0
_UNKNOWN_NAMES_MAX = 20


class StructureChecker:
    """Scan the segments once, and report the first cause of a broken order and every wrong count."""

    def __init__(self, frame: Frame, header: Header, rules: CheckRules, ledger: ErrorCollector) -> None:
        self._frame, self._header, self._rules, self._ledger = frame, header, rules, ledger
        self.content = ContentDigest(frame.separator)  # This hash recognizes a file that is sent again.
        self._line = 0  # The number of the current segment, from 1.
        self._block_start = 0  # The number of the latest PHA segment.
        self._previous_name, self._previous_text = "", ""
        self._unknown_names: set[str] = set()
        # The ID and number of a segment that may have lost its terminator. The count in TP will settle it.
        self._suspected_lost_terminator: tuple[str, int] | None = None

    def walk(self) -> None:
        """Add every structural error to the ledger. If none of them rejects the file, its records can be read."""
        separator = self._frame.separator
        # One empty field too many is common and harmless, so one more is allowed.
        separators_max = {name: len(fields) + 1 for name, fields in get_segment_fields(self._header.version).items()}
        followers = dict(FOLLOWERS)
        if self._header.voids:  # A file that voids an earlier one has only a header and a trailer.
            followers["TH"] = frozenset({"TT"})
        allowed: frozenset[str] = frozenset({"TH"})
        # A window is a batch of consecutive segments, each as one string.
        for window in self._frame.windows():
            if self._exceeds_limit(window):
                return
            # TH is left out: the creation time, the number and the version do not change the content.
            self.content.add_segments(window if self._line else window[1:])
            for segment in window:
                self._line += 1
                name = segment.partition(separator)[0]
                if name not in allowed or segment.count(separator) > separators_max[name] or "\n" in segment:
                    action = self._diagnose_segment(name, segment, allowed)
                    if action == "stop":
                        return
                    if action == "skip":
                        continue
                self._previous_name, self._previous_text, allowed = name, segment, followers[name]
                if name in _COUNTED:
                    self._check_count(name, segment)
        self._check_end()

    def _exceeds_limit(self, window: list[str]) -> bool:
        rules, first = self._rules, self._line + 1
        if self._line + len(window) > rules.segments_max:
            self._ledger.note(Finding("F15", "", expected=f"{rules.segments_max} segments"), line=0)
            return True
        longest = max(window, key=len)
        if len(longest) > rules.segment_chars_max:
            limit = f"{rules.segment_chars_max} characters"
            self._ledger.note(Finding("F15", "", expected=limit), first + window.index(longest))
            return True
        return False

    def _diagnose_segment(
        self, name: str, segment: str, allowed: frozenset[str]
    ) -> Literal["continue", "skip", "stop"]:
        """Report a segment that is misplaced or has too many fields or a line break. Return what the scan does next."""
        if self._previous_name == "TT":
            if not self._has_failed_on_unknown_segment():
                self._add_finding("F13", "")
            return "stop"
        if name in allowed:
            if self._lacks_terminator(name, segment):
                self._add_finding("F04", name)
                return "stop"
            if "\n" in segment:
                # This variant of F04 reports a line break inside a segment. By default it is only a warning.
                self._add_finding("F04.line", name)
            return "continue"
        if name not in FOLLOWERS:
            if name not in self._unknown_names and len(self._unknown_names) < _UNKNOWN_NAMES_MAX:
                self._unknown_names.add(name)
                self._add_finding("F06", "", _describe_unknown_segment(name))
            return "skip"
        if not self._has_failed_on_unknown_segment():
            self._report_misplaced_segment(name, allowed)
        return "stop"

    def _has_failed_on_unknown_segment(self) -> bool:
        """Return whether an unknown segment already explains the failure, so that its consequences need no report."""
        return bool(self._unknown_names) and self._ledger.failed

    def _report_misplaced_segment(self, name: str, allowed: frozenset[str]) -> None:
        if self._previous_name and self._lacks_terminator(self._previous_name, self._previous_text, lost_before=name):
            self._ledger.note(Finding("F04", self._previous_name), self._line - 1)
        elif name == "TH":
            self._add_finding("F13", "TH", fails=True)
        else:
            self._report_wrong_order(name, allowed)

    def _lacks_terminator(self, name: str, segment: str, lost_before: str | None = None) -> bool:
        """Return whether the segment runs into the next one, as in ``DSP*...*01PRE*...``.

        The sign is a field that ends with the ID of a segment that may follow. But a person may be named BLAIR or PAT, so
        in a name field these two IDs prove nothing by themselves. They do if the next segment (``lost_before``) can
        follow the lost one, or if TP01 later counts one segment more than was seen.
        """
        fields = get_segment_fields(self._header.version)[name]
        for position, value in enumerate(segment.split(self._frame.separator)[1:-1]):
            for candidate in FOLLOWERS[name]:
                if not value.endswith(candidate):
                    continue
                if lost_before is not None:
                    if lost_before in FOLLOWERS[candidate]:
                        return True
                    continue
                is_name = position < len(fields) and "Name" in fields[position].title
                # An ID at the start of a line is a segment, even in a name field.
                behind_line_end = value[: -len(candidate)].rstrip(" ").endswith(("\r", "\n"))
                if behind_line_end or not is_name or candidate not in {"PAT", "AIR"}:
                    return True
                self._suspected_lost_terminator = name, self._line
        return False

    def _report_wrong_order(self, name: str, allowed: frozenset[str]) -> None:
        missing = next(
            (candidate for candidate in _FRAMING if candidate in allowed and name in FOLLOWERS[candidate]), None
        )
        if missing is None and name == "TT":
            missing = next((candidate for candidate in _FRAMING if candidate in allowed), "TP")
        if missing:
            self._add_finding("F05", missing)
        else:
            self._add_finding("F07", name, expected=" or ".join(sorted(allowed)))

    def _check_count(self, name: str, segment: str) -> None:
        if name == "PHA":
            self._block_start = self._line
        elif name == "TP":
            self._check_block(segment)
        else:
            self._check_trailer(segment)

    def _check_block(self, segment: str) -> None:
        stated_count = _get_field(segment, 1, self._frame.separator)
        true_count = self._line - self._block_start + 1
        self._check_width("TP", segment)
        suspected_name, suspected_line = self._suspected_lost_terminator or ("", 0)
        if suspected_line > self._block_start and _states_count(stated_count, true_count + 1):
            self._ledger.note(Finding("F04", suspected_name), suspected_line)
            self._line += 1  # TT02 also counts the segment that was swallowed.
        elif not self._unknown_names and not _states_count(stated_count, true_count):
            self._add_finding("F10", "TP01", show_number_or_describe(stated_count), true_count)

    def _check_trailer(self, segment: str) -> None:
        control, count = (_get_field(segment, position, self._frame.separator) for position in (1, 2))
        self._check_width("TT", segment)
        if not 0 < len(self._header.control_number) <= IDENTIFIER_CHARS_MAX:
            # No setting allows this: check F11 needs the number to recognize the file.
            self._ledger.note(Finding("F08", "TH02", expected=IDENTIFIER_CHARS_MAX), line=1, fails=True)
        elif control.strip() != self._header.control_number:
            self._add_finding("F08", "TT01", expected=IDENTIFIER_CHARS_MAX)
        if not self._unknown_names and not _states_count(count, self._line):
            self._add_finding("F09", "TT02", show_number_or_describe(count), self._line)

    def _check_width(self, name: str, segment: str) -> None:
        fields, width = segment.split(self._frame.separator), len(get_segment_fields(self._header.version)[name])
        # Index 0 holds the segment's ID, so these are the values after the last defined field.
        if any(fields[width + 1 :]):
            # A trailer belongs to no record, so ``of="header"`` downgrades an error to a warning.
            self._ledger.note(Finding("R16", name, found=len(fields) - 1, expected=width), self._line, of="header")

    def _check_end(self) -> None:
        """Report a missing trailer, and any text after the last terminator (the tail)."""
        tail, sep = self._frame.tail, re.escape(self._frame.separator)
        name = tail.partition(self._frame.separator)[0]
        if self._previous_name == "TT":
            if tail:
                self._add_finding("F13", "")
        elif name == "TT" and self._previous_name == "TP":
            self._line += 1
            self._add_finding("F04", "TT")
        elif self._previous_name == "TH" and re.search(rf"[^\w\s{sep}]\s*PHA{sep}", tail):
            # The segments after the header end with a different character than TH09 defines.
            self._ledger.note(Finding("F03", "TH09"), line=1)
        elif tail:
            self._line += 1
            self._add_finding("F05", name if name in FOLLOWERS else "")
        elif not self._has_failed_on_unknown_segment():
            self._add_finding("F05", "TT", fails=True)

    def _add_finding(
        self, check: str, field: str, found: str = "", expected: str | int = "", *, fails: bool = False
    ) -> None:
        self._ledger.note(Finding(check, field, found=found, expected=expected), self._line, fails=fails)


def _describe_unknown_segment(name: str) -> str:
    """Return the ID of an unknown segment for a report. Describe it if it may be personal data."""
    if not name:
        return "an empty segment (two terminators in a row)"
    if name.upper() in FOLLOWERS or name in _OBSOLETE:
        return name
    return show_number_or_describe(name) if len(name) <= 3 else describe_value(name)


def _get_field(segment: str, position: int, separator: str) -> str:
    fields = segment.split(separator)
    return fields[position] if position < len(fields) else ""


def _states_count(text: str, true_count: int) -> bool:
    text = text.strip()
    return len(text) <= 12 and is_digits(text) and int(text) == true_count

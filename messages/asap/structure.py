"""Check that an ASAP file is complete and that its segments are in order (checks F03 to F10, F13, F15; rule 46).

This is the first of two passes over a file. ``checks.csv`` has the message and the default severity of each check.
"""

import re
from collections.abc import Iterator, Mapping
from types import MappingProxyType
from typing import Final, Literal, NamedTuple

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
_ENDINGS_OF_NAMES = frozenset({"PAT", "AIR"})  # A person may be named PAT or BLAIR.
_UNKNOWN_NAMES_MAX = 20

_UNKNOWN_TERMINATOR: Final = "F03"
_MISSING_TERMINATOR: Final = "F04"
_LINE_BREAK: Final = "F04.line"
_INCOMPLETE_FILE: Final = "F05"
_UNKNOWN_SEGMENT: Final = "F06"
_WRONG_ORDER: Final = "F07"
_WRONG_CONTROL_NUMBER: Final = "F08"
_WRONG_FILE_COUNT: Final = "F09"
_WRONG_PHARMACY_COUNT: Final = "F10"
_DATA_AFTER_END: Final = "F13"
_TOO_LONG: Final = "F15"
_TOO_MANY_FIELDS: Final = "R16"
_NO_FIELD: Final = ""


class _EmbeddedId(NamedTuple):
    """A segment ID at the end of a field, such as PRE in ``DSP*...*01PRE*...``. It suggests a lost terminator."""

    name: str
    may_be_person: bool
    """Whether it may only be the end of a person's name."""


class _Suspect(NamedTuple):
    """A segment that may have lost its terminator. The count in the pharmacy's trailer (TP) will settle it."""

    name: str
    line: int


class StructureChecker:
    """Scan the segments once, and report the first cause of a broken order and every wrong count."""

    def __init__(self, frame: Frame, header: Header, rules: CheckRules, ledger: ErrorCollector) -> None:
        self._frame, self._header, self._rules, self._errors = frame, header, rules, ledger
        self.content = ContentDigest(frame.separator)  # This hash recognizes a file that is sent again.
        self._line = 0  # The number of the current segment, from 1.
        self._block_start = 0  # The number of the latest PHA segment.
        self._previous_name, self._previous_text = "", ""
        self._unknown_names: set[str] = set()
        self._suspect: _Suspect | None = None

    def walk(self) -> None:
        """Report every structural error. If none of them rejects the file, its records can be read."""
        separator = self._frame.separator
        # One empty field too many is common and harmless, so one more is allowed.
        separators_max = {name: len(fields) + 1 for name, fields in get_segment_fields(self._header.version).items()}
        followers = dict(FOLLOWERS)
        if self._header.voids:  # A file that voids an earlier one has only a header and a trailer.
            followers["TH"] = frozenset({"TT"})
        allowed: frozenset[str] = frozenset({"TH"})
        # A window is a batch of consecutive segments, each as one string.
        for window in self._frame.windows():
            if not self._check_size(window):
                return
            # TH is left out: the creation time, the number and the version do not change the content.
            self.content.add_segments(window if self._line else window[1:])
            for segment in window:
                self._line += 1
                name = segment.partition(separator)[0]
                is_ordinary = (
                    name in allowed and segment.count(separator) <= separators_max[name] and "\n" not in segment
                )
                if not is_ordinary:
                    action = self._diagnose_segment(name, segment, allowed)
                    if action == "stop":
                        return
                    if action == "skip":
                        continue
                self._previous_name, self._previous_text, allowed = name, segment, followers[name]
                if name in _COUNTED:
                    self._check_count(name, segment)
        self._check_end()

    def _check_size(self, window: list[str]) -> bool:
        """Report too many segments or one that is too long. Return whether the scan can go on."""
        rules = self._rules
        if self._line + len(window) > rules.segments_max:
            self._errors.note(Finding(_TOO_LONG, _NO_FIELD, expected=f"{rules.segments_max} segments"), line=0)
            return False
        longest = max(window, key=len)
        if len(longest) > rules.segment_chars_max:
            finding = Finding(_TOO_LONG, _NO_FIELD, expected=f"{rules.segment_chars_max} characters")
            self._errors.note(finding, self._line + 1 + window.index(longest))
            return False
        return True

    def _diagnose_segment(self, name: str, segment: str, allowed: frozenset[str]) -> Literal["accept", "skip", "stop"]:
        """Report a segment that is misplaced or has too many fields or a line break. Return what the scan does next."""
        if name in allowed:
            return self._diagnose_content(name, segment)
        is_after_end = self._previous_name == "TT"
        if name not in FOLLOWERS and not is_after_end:
            self._report_unknown_segment(name)
            return "skip"
        if self._has_failed_on_unknown_segment():
            return "stop"
        if is_after_end:
            self._report(Finding(_DATA_AFTER_END, _NO_FIELD))
        else:
            self._report_misplaced_segment(name, allowed)
        return "stop"

    def _diagnose_content(self, name: str, segment: str) -> Literal["accept", "stop"]:
        """Report a segment that runs into the next one, or that contains a line break."""
        for embedded_id in self._find_embedded_ids(name, segment):
            if not embedded_id.may_be_person:
                self._report(Finding(_MISSING_TERMINATOR, name))
                return "stop"
            self._suspect = _Suspect(name, self._line)
        if "\n" in segment:
            self._report(Finding(_LINE_BREAK, name))
        return "accept"

    def _find_embedded_ids(self, name: str, segment: str) -> Iterator[_EmbeddedId]:
        """Yield each ID that ends one of the segment's fields, if a segment with that ID may follow."""
        fields = get_segment_fields(self._header.version)[name]
        for index, value in enumerate(segment.split(self._frame.separator)[1:-1]):
            for follower in FOLLOWERS[name]:
                if value.endswith(follower):
                    is_name_field = index < len(fields) and "Name" in fields[index].title
                    begins_line = value.removesuffix(follower).rstrip(" ").endswith(("\r", "\n"))
                    may_be_person = is_name_field and follower in _ENDINGS_OF_NAMES and not begins_line
                    yield _EmbeddedId(follower, may_be_person)

    def _report_unknown_segment(self, name: str) -> None:
        if name not in self._unknown_names and len(self._unknown_names) < _UNKNOWN_NAMES_MAX:
            self._unknown_names.add(name)
            self._report(Finding(_UNKNOWN_SEGMENT, _NO_FIELD, found=_describe_unknown_segment(name)))

    def _has_failed_on_unknown_segment(self) -> bool:
        """Return whether an unknown segment already explains the failure, so that its consequences need no report."""
        return bool(self._unknown_names) and self._errors.failed

    def _report_misplaced_segment(self, name: str, allowed: frozenset[str]) -> None:
        if self._follows_swallowed_segment(name):
            self._errors.note(Finding(_MISSING_TERMINATOR, self._previous_name), self._line - 1)
        elif name == "TH":
            self._report(Finding(_DATA_AFTER_END, "TH"), rejects_file=True)
        elif missing := _find_missing_framing(name, allowed):
            self._report(Finding(_INCOMPLETE_FILE, missing))
        else:
            self._report(Finding(_WRONG_ORDER, name, expected=" or ".join(sorted(allowed))))

    def _follows_swallowed_segment(self, name: str) -> bool:
        """Return whether the previous segment runs into another one, after which this segment would be in order."""
        if not self._previous_name:
            return False
        embedded_ids = self._find_embedded_ids(self._previous_name, self._previous_text)
        return any(name in FOLLOWERS[embedded_id.name] for embedded_id in embedded_ids)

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
        suspect = self._suspect
        if suspect and suspect.line > self._block_start and _states_count(stated_count, true_count + 1):
            self._count_swallowed_segment(suspect)
        elif not self._unknown_names and not _states_count(stated_count, true_count):
            found = show_number_or_describe(stated_count)
            self._report(Finding(_WRONG_PHARMACY_COUNT, "TP01", found=found, expected=true_count))

    def _count_swallowed_segment(self, suspect: _Suspect) -> None:
        """Report the lost terminator, and number the later segments as the sender does, so that TT02 agrees."""
        self._errors.note(Finding(_MISSING_TERMINATOR, suspect.name), suspect.line)
        self._line += 1

    def _check_trailer(self, segment: str) -> None:
        control, count = (_get_field(segment, position, self._frame.separator) for position in (1, 2))
        self._check_width("TT", segment)
        if not 0 < len(self._header.control_number) <= IDENTIFIER_CHARS_MAX:
            # No setting allows this: check F11 needs the number to recognize the file.
            self._errors.note(Finding(_WRONG_CONTROL_NUMBER, "TH02", expected=IDENTIFIER_CHARS_MAX), line=1, fails=True)
        elif control.strip() != self._header.control_number:
            self._report(Finding(_WRONG_CONTROL_NUMBER, "TT01", expected=IDENTIFIER_CHARS_MAX))
        if not self._unknown_names and not _states_count(count, self._line):
            self._report(Finding(_WRONG_FILE_COUNT, "TT02", found=show_number_or_describe(count), expected=self._line))

    def _check_width(self, name: str, segment: str) -> None:
        fields, width = segment.split(self._frame.separator), len(get_segment_fields(self._header.version)[name])
        # Index 0 holds the segment's ID, so these are the values after the last defined field.
        if any(fields[width + 1 :]):
            # A trailer belongs to no record, so ``of="header"`` downgrades an error to a warning.
            finding = Finding(_TOO_MANY_FIELDS, name, found=len(fields) - 1, expected=width)
            self._errors.note(finding, self._line, of="header")

    def _check_end(self) -> None:
        """Report a missing trailer, and any text after the last terminator (the tail)."""
        tail, tail_line = self._frame.tail, self._line + 1
        name = tail.partition(self._frame.separator)[0]
        if self._previous_name == "TT":
            if tail:
                self._report(Finding(_DATA_AFTER_END, _NO_FIELD))
        elif self._previous_name == "TP" and name == "TT":
            self._errors.note(Finding(_MISSING_TERMINATOR, "TT"), tail_line)
        elif self._previous_name == "TH" and _has_other_terminator(tail, self._frame.separator):
            self._errors.note(Finding(_UNKNOWN_TERMINATOR, "TH09"), line=1)
        elif tail:
            self._errors.note(Finding(_INCOMPLETE_FILE, name if name in FOLLOWERS else _NO_FIELD), tail_line)
        elif not self._has_failed_on_unknown_segment():
            self._report(Finding(_INCOMPLETE_FILE, "TT"), rejects_file=True)

    def _report(self, finding: Finding, *, rejects_file: bool = False) -> None:
        """Report a finding in the current segment. ``rejects_file`` overrides the configured severity."""
        self._errors.note(finding, self._line, fails=rejects_file)


def _find_missing_framing(name: str, allowed: frozenset[str]) -> str | None:
    """Return the header or trailer whose absence explains a misplaced segment, such as TP before a second PHA."""
    expected = [framing for framing in _FRAMING if framing in allowed]
    for framing in expected:
        if name in FOLLOWERS[framing]:
            return framing
    if name == "TT":
        return expected[0] if expected else "TP"
    return None


def _has_other_terminator(tail: str, separator: str) -> bool:
    """Return whether PHA follows some punctuation mark, which then ends the segments instead of the one in TH09."""
    escaped = re.escape(separator)
    return re.search(rf"[^\w\s{escaped}]\s*PHA{escaped}", tail) is not None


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

"""Read what can be read from a failed file, so that its replacement can be recognized (rule 47). No fill is stored from it.

ASAP is the standard file format in which pharmacies report dispensations.

Rule numbers refer to docs/rules.md.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import chain, islice
from typing import Final

from messages.asap.frame import open_frame
from messages.asap.severities import CheckRules
from messages.asap.validation_errors import Finding
from messages.asap.values import IDENTIFIER_CHARS_MAX, iso_date
from messages.errors import Malformed
from messages.files.archives import ArchiveLimits, unpack_single_file
from messages.files.text import convert_utf16_to_utf8
from store.dispensing.failed_files import AwaitedRecord

_ZERO_REPORT_PERIOD: Final = re.compile(r"#[0-9]{8}#-#([0-9]{8})#")
_FIELDS_READ: Final = 8
"""PAT08 is the last field that is needed of any segment."""
_NUMBER_CHARS_MAX: Final = 20
"""A pharmacy's number has at most ten characters, so a much longer text cannot be in the register."""


@dataclass(frozen=True, slots=True)
class SalvagedPharmacy:
    """A pharmacy that a failed file names."""

    numbers: tuple[str, ...]
    """Its DEA, NPI and NCPDP numbers, each possibly empty."""
    records: Sequence[AwaitedRecord]
    """Its readable records and zero reports."""


@dataclass(frozen=True, slots=True)
class SalvagedFile:
    """The readable content of a failed file."""

    digest: str
    """A hash of the file's content."""
    pharmacies: Sequence[SalvagedPharmacy] = ()
    """The pharmacies in the order of the file."""
    is_test: bool = False
    """Whether its header marks it as a test, which needs no follow-up."""


def salvage_file(body: bytes, rules: CheckRules, *, is_test: bool) -> SalvagedFile:
    """Read the pharmacies and records of a file without checking its structure.

    An ASAP file is a series of segments. ``fields[0]`` is a segment's name: IS (information source), PHA (pharmacy), PAT
    (patient) or DSP (dispensing record). A zero report, which states that nothing was dispensed, has its period in the third
    field of IS, and a patient whose last and first names (PAT07, PAT08) are REPORT and ZERO.
    """
    records_by_pharmacy: dict[tuple[str, ...], list[AwaitedRecord]] = {}
    records: list[AwaitedRecord] = []  # The current pharmacy's list. Records before the first PHA are dropped.
    period_ends_on = ""
    is_zero_report = False
    for fields in _read_segments(body, rules):
        if fields[0] == "IS":
            period = _ZERO_REPORT_PERIOD.match(fields[3])
            period_ends_on = iso_date(period[1]) if period else ""
        elif fields[0] == "PHA":
            records = records_by_pharmacy.setdefault(_read_numbers(fields), [])
        elif fields[0] == "PAT":
            is_zero_report = (fields[7].upper(), fields[8].upper()) == ("REPORT", "ZERO")
        elif fields[0] == "DSP" and (record := _read_record(fields, is_zero_report, period_ends_on)):
            records.append(record)
    pharmacies = [SalvagedPharmacy(numbers, records) for numbers, records in records_by_pharmacy.items()]
    return SalvagedFile(hashlib.sha256(body).hexdigest(), pharmacies, is_test)


def _read_segments(body: bytes, rules: CheckRules) -> Iterator[list[str]]:
    """Yield the first fields of each segment, within the limits of a valid file."""
    if len(body) > rules.body_bytes_max:
        return
    try:
        # A frame is the file with its delimiters. If they cannot be determined, the result is a validation ``Finding``
        # instead.
        frame = open_frame(convert_utf16_to_utf8(unpack_single_file(body, ArchiveLimits(rules.body_bytes_max))))
    except Malformed:
        return
    if isinstance(frame, Finding):
        return
    # ``windows`` yields the complete segments in batches, and ``tail`` is the text after the last terminator.
    terminated = islice(chain.from_iterable(frame.windows()), rules.segments_max)
    unterminated = frame.tail.rpartition(frame.separator)[0]  # Its last field may be cut short.
    for segment in chain(terminated, [unterminated]):
        fields = [text.strip() for text in segment.split(frame.separator, _FIELDS_READ + 1)]
        yield fields + [""] * _FIELDS_READ


def _read_numbers(pha: Sequence[str]) -> tuple[str, ...]:
    """Return the DEA number (PHA03), the NPI (PHA01) and the NCPDP pharmacy number (PHA02)."""
    return tuple(number[:_NUMBER_CHARS_MAX] for number in (pha[3].upper(), pha[1], pha[2]))


def _read_record(dsp: Sequence[str], is_zero_report: bool, period_ends_on: str) -> AwaitedRecord | None:
    prescription_number = dsp[2]
    filled_on = iso_date(dsp[5])
    if is_zero_report:
        last_day = period_ends_on or filled_on
        return AwaitedRecord(prescription_number="", filled_on=last_day) if last_day else None
    if filled_on and prescription_number.isprintable() and 0 < len(prescription_number) <= IDENTIFIER_CHARS_MAX:
        return AwaitedRecord(prescription_number, filled_on)
    return None

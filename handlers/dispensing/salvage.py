"""Read what can be read from a failed file, to learn which data is missing (rule 47). No fill is stored from it."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain, islice
from typing import Final

from messages.asap.frame import Frame, open_frame
from messages.asap.records import STATUSES
from messages.asap.severities import CheckRules
from messages.asap.validation_errors import Finding
from messages.asap.values import IDENTIFIER_CHARS_MAX, canonical_quantity, iso_date
from messages.errors import Malformed
from messages.files.archives import ArchiveLimits, unpack_single_file
from messages.files.text import convert_utf16_to_utf8
from store.dispensing.failed_files import AwaitedRecord

_ZERO_REPORT_PERIOD: Final = re.compile(r"#[0-9]{8}#-#([0-9]{8})#")
_FIELDS_READ: Final = 9
"""DSP09 is the last field that is needed of any segment."""
_NUMBER_CHARS_MAX: Final = 20
"""A pharmacy's number has at most ten characters, so a much longer text cannot be in the register."""


@dataclass(frozen=True, slots=True)
class SalvagedPharmacy:
    """A pharmacy that a failed file names."""

    numbers: tuple[str, ...]
    """Its DEA, NPI and NCPDP numbers, each possibly empty."""
    records: list[AwaitedRecord] = field(default_factory=list)
    """Its readable records."""
    revision_texts: dict[AwaitedRecord, str] = field(default_factory=dict)
    """The text of each revision as it would be stored, which shows whether the revision was applied before."""
    zero_days: list[str] = field(default_factory=list)
    """The last day of each zero report."""


@dataclass(frozen=True, slots=True)
class SalvagedFile:
    """The readable content of a failed file."""

    digest: str = ""
    """Unused. It keeps the released constructor working."""
    pharmacies: Sequence[SalvagedPharmacy] = ()
    """The pharmacies in the order of the file."""
    is_test: bool = False
    """Whether its header marks it as a test, which needs no follow-up."""
    is_complete: bool = False
    """Whether every record could be read."""


def salvage_file(body: bytes, rules: CheckRules, *, is_test: bool) -> SalvagedFile:
    """Read the pharmacies and records of a file without checking its structure."""
    frame = _open(body, rules)
    if frame is None:
        return SalvagedFile(is_test=is_test)
    pharmacies: dict[tuple[str, ...], SalvagedPharmacy] = {}
    pharmacy = record = None
    counts: Counter[str] = Counter()  # The segments by name.
    readable_count = 0
    stated_count = period_ends_on = patient_text = ""
    is_zero_report = False
    for text, fields in _read_segments(frame, rules):
        name = fields[0]
        counts[name] += 1
        if name == "IS":
            period = _ZERO_REPORT_PERIOD.match(fields[3])
            period_ends_on = iso_date(period[1]) if period else ""
        elif name == "PHA":
            numbers = _read_numbers(fields)
            pharmacy = pharmacies.setdefault(numbers, SalvagedPharmacy(numbers))
        elif name == "PAT":
            patient_text = text
            is_zero_report = (fields[7].upper(), fields[8].upper()) == ("REPORT", "ZERO")
        elif name == "DSP" and pharmacy:
            record = _read_record(fields)
            if is_zero_report and (last_day := period_ends_on or iso_date(fields[5])):
                pharmacy.zero_days.append(last_day)
                readable_count += 1
            elif record:
                pharmacy.records.append(record)
                readable_count += 1
                if record.status == "revise":
                    pharmacy.revision_texts[record] = patient_text + frame.terminator + text
        elif name in ("PRE", "CDI", "AIR") and pharmacy and record in pharmacy.revision_texts:
            pharmacy.revision_texts[record] += frame.terminator + text
        elif name == "TT":
            stated_count = fields[2].lstrip("0")
    # Each record has one DSP and one PRE segment, so it is counted even if one of the two is damaged.
    are_all_readable = readable_count >= max(counts["DSP"], counts["PRE"], 1)
    is_complete = are_all_readable and stated_count == str(counts.total())
    return SalvagedFile(pharmacies=list(pharmacies.values()), is_test=is_test, is_complete=is_complete)


def _open(body: bytes, rules: CheckRules) -> Frame | None:
    """Return the file with its delimiters, or None if it is too large or they cannot be determined."""
    if len(body) > rules.body_bytes_max:
        return None
    try:
        frame = open_frame(convert_utf16_to_utf8(unpack_single_file(body, ArchiveLimits(rules.body_bytes_max))))
    except Malformed:
        return None
    return None if isinstance(frame, Finding) else frame


def _read_segments(frame: Frame, rules: CheckRules) -> Iterator[tuple[str, list[str]]]:
    """Yield the text and the first fields of each segment, within the limits of a valid file."""
    terminated = islice(chain.from_iterable(frame.windows()), rules.segments_max)
    unterminated = frame.tail.rpartition(frame.separator)[0]  # Its last field may be cut short.
    for segment in filter(None, chain(terminated, [unterminated])):
        fields = [text.strip() for text in segment.split(frame.separator, _FIELDS_READ + 1)]
        yield segment, fields + [""] * _FIELDS_READ


def _read_numbers(pha: Sequence[str]) -> tuple[str, ...]:
    """Return the DEA number (PHA03), the NPI (PHA01) and the NCPDP pharmacy number (PHA02)."""
    return tuple(number[:_NUMBER_CHARS_MAX] for number in (pha[3].upper(), pha[1], pha[2]))


def _read_record(dsp: Sequence[str]) -> AwaitedRecord | None:
    prescription_number = dsp[2]
    filled_on = iso_date(dsp[5])
    if filled_on and prescription_number.isprintable() and 0 < len(prescription_number) <= IDENTIFIER_CHARS_MAX:
        return AwaitedRecord(prescription_number, filled_on, STATUSES.get(dsp[1], "new"), canonical_quantity(dsp[9]))
    return None

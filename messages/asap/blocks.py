"""Read the pharmacies, records and zero reports of an ASAP file. This is the second pass, after the structure was checked.

A block is one pharmacy's section of the file, from its PHA segment to its TP trailer. A zero report is written as a
record for the patient "REPORT ZERO".
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import date
from typing import Final, NamedTuple

from messages.asap.dispensing import VOID
from messages.asap.frame import Frame
from messages.asap.positions import DSP_DATE_FILLED, DSP_STATUS, PHA_DEA, PHA_NAME, PHA_NCPDP, PHA_NPI
from messages.asap.records import Patient, RecordReader
from messages.asap.report import PharmacyCounts
from messages.asap.severities import CheckRules
from messages.asap.validation_errors import ErrorCollector, Finding, pharmacy_label, sanitize_identifier
from messages.asap.values import Header, Memo, Pharmacy, Record, ZeroReport

_PERIOD = re.compile(r"\s*#([0-9]{8})#-#([0-9]{8})#")
# IS03 is free text. If it begins with #...# or with a date, the sender meant it as a period.
_SHOULD_BE_PERIOD = re.compile(r"\s*(?:#[^#]*#|[0-9]{8}(?![0-9]))")
_PERIOD_DAYS_MAX: Final = 366


class Period(NamedTuple):
    """The first and last day of a zero report, as ISO dates. ``counts`` is False if the period has an error."""

    begins_on: str
    ends_on: str
    counts: bool


class ZeroReportReader:
    """Read the zero reports of one file (rule 42).

    The sender's message (IS03) can state a period, as in ``#20260101#-#20260107#``. It applies to every pharmacy below
    that IS segment, and is checked only once.
    """

    def __init__(self, rules: CheckRules, ledger: ErrorCollector, dates: Memo[str]) -> None:
        self._today, self._ledger, self._dates = rules.today.isoformat(), ledger, dates
        self._message, self._message_line = "", 0
        self._message_period: Period | None = None

    def set_message(self, message: str, line: int) -> None:
        """Set the sender's message (IS03) that applies to the following zero reports."""
        self._message, self._message_line, self._message_period = message, line, None

    def read(
        self, pharmacy: Pharmacy, dsp: Sequence[str], line: int, *, patient_line: int, beside_records: bool
    ) -> ZeroReport:
        """Return a zero report for the period in IS03, or else for the single day in DSP05.

        ``beside_records`` says that the same pharmacy block also has ordinary records.
        """
        day = self._dates[dsp[DSP_DATE_FILLED]]  # The date in ISO 8601, or an empty string if it is invalid.
        if _SHOULD_BE_PERIOD.match(self._message):
            period = self._read_message_period()
        else:
            period = self._check_period("DSP05", day, day, line, pharmacy)
        is_valid = period.counts and pharmacy.is_valid
        if dsp[DSP_STATUS] == VOID:  # A zero report cannot be voided.
            is_valid &= self._add_finding(Finding("R01.zero", "DSP01"), line, pharmacy)
        if beside_records:  # The records contradict the patient name "REPORT ZERO" (PAT07).
            is_valid &= self._add_finding(Finding("R27.zero", "PAT07"), patient_line, pharmacy)
        return ZeroReport(
            pharmacy=pharmacy.index, begins_on=period.begins_on, ends_on=period.ends_on, line=line, is_valid=is_valid
        )

    def _read_message_period(self) -> Period:
        if self._message_period is None:
            match = _PERIOD.match(self._message)
            first_day, last_day = match.groups() if match else ("", "")
            self._message_period = self._check_period(
                "IS03", self._dates[first_day], self._dates[last_day], self._message_line
            )
        return self._message_period

    def _check_period(
        self, field: str, begins_on: str, ends_on: str, line: int, pharmacy: Pharmacy | None = None
    ) -> Period:
        finding = self._find_period_error(field, begins_on, ends_on)
        is_valid = finding is None or self._add_finding(finding, line, pharmacy)
        return Period(begins_on, ends_on, counts=is_valid)

    def _find_period_error(self, field: str, begins_on: str, ends_on: str) -> Finding | None:
        """Check that a period has two real dates in order (R03), ends by today (R04), and spans at most a year (R12)."""
        if not begins_on or ends_on < begins_on:
            return Finding("R03.zero", field)
        if ends_on > self._today:
            return Finding("R04.zero", field)
        days = (date.fromisoformat(ends_on) - date.fromisoformat(begins_on)).days + 1
        return Finding("R12.zero", field, found=days) if days > _PERIOD_DAYS_MAX else None

    def _add_finding(self, finding: Finding, line: int, pharmacy: Pharmacy | None) -> bool:
        """Add a finding, and return whether the zero report is still valid. A finding in IS03 has no pharmacy."""
        fault = self._ledger.note(finding, line, pharmacy=None if pharmacy is None else pharmacy.label)
        return fault is None or fault.severity != "error"


_ENDS_RECORD = frozenset({"PAT", "DSP", "TP"})


@dataclass(slots=True)
class Tally:
    """The running counts of a pharmacy's records. Records with errors are rejected, and those with warnings are stored."""

    total: int = 0
    with_errors: int = 0
    with_warnings: int = 0

    def build_counts(self, pharmacy: Pharmacy) -> PharmacyCounts:
        """Return the counts of this pharmacy for a report."""
        return PharmacyCounts(
            dea=sanitize_identifier(pharmacy.dea) or "",
            ncpdp=sanitize_identifier(pharmacy.ncpdp) or "",
            npi=sanitize_identifier(pharmacy.npi) or "",
            total=self.total,
            valid=self.total - self.with_errors,
            with_warnings=self.with_warnings,
            with_errors=self.with_errors,
        )


def read_pharmacy(
    pha: Sequence[str], findings: Sequence[Finding], index: int, line: int, ledger: ErrorCollector
) -> Pharmacy:
    """Return the pharmacy of a PHA segment, and add its findings to the ledger."""
    npi = pha[PHA_NPI].strip()
    ncpdp = pha[PHA_NCPDP].strip()
    dea = pha[PHA_DEA].strip().upper()
    label = pharmacy_label(dea, ncpdp, npi)
    results = [ledger.note(finding, line, pharmacy=label) for finding in findings]
    faults = tuple(fault for fault in results if fault is not None)  # None means that the check is turned off.
    is_valid = not any(fault.severity == "error" for fault in faults)
    return Pharmacy(
        index=index,
        line=line,
        dea=dea,
        ncpdp=ncpdp,
        npi=npi,
        # This number is the pharmacy's key in the database.
        dispenser=dea or npi or ncpdp,
        name=pha[PHA_NAME].strip(),
        fields=pha,
        faults=faults,
        is_valid=is_valid,
    )


class BlockReader:
    """Assemble records and zero reports in one pass over the segments that ``frame`` yields.

    ``may_be_padded`` is False if the first pass saw no field with surrounding spaces, which saves a search in every
    segment.
    """

    def __init__(
        self, frame: Frame, header: Header, rules: CheckRules, ledger: ErrorCollector, *, may_be_padded: bool = True
    ) -> None:
        self._frame, self._ledger = frame, ledger
        self._reader = RecordReader(frame, header.version, rules, ledger, may_be_padded=may_be_padded)
        self._zero_reader = ZeroReportReader(rules, ledger, self._reader.dates)
        # The DSP fields, DSP line and PAT line of each zero report in the current block.
        self._pending_zero_reports: list[tuple[Sequence[str], int, int]] = []
        self.pharmacies: list[Pharmacy] = []
        self.tallies: list[Tally] = []
        self.zero_reports: list[ZeroReport] = []

    def records(self) -> Iterator[Record]:
        """Yield the records of the file, and collect its pharmacies and zero reports along the way.

        The segments of a record are held until the next DSP, PAT or TP shows that the record is complete. The loop runs
        for every segment, so its steps are inline.
        """
        separator = self._frame.separator
        patient = Patient(text="", line=0, fields=(), findings=(), is_zero=False)
        dsp = pre = air = ""
        cdi: list[str] = []
        line = dsp_line = 0
        # A window is a batch of consecutive segments, each as one string.
        for window in self._frame.windows():
            for segment in window:
                line += 1
                name = segment.partition(separator)[0]
                if name == "PRE":
                    pre = segment
                elif name == "AIR":
                    air = segment
                elif name == "CDI":
                    cdi.append(segment)
                elif name in _ENDS_RECORD:
                    record = self._read_dispensation(patient, (dsp, pre, cdi, air), dsp_line) if dsp else None
                    if record is not None:
                        yield record
                    dsp, cdi, air = "", [], ""
                    if name == "DSP":
                        dsp, dsp_line = segment, line
                    elif name == "PAT":
                        patient = self._reader.patient(segment, line)
                    else:
                        self._end_block()
                elif name == "TT":  # The trailer of the whole file.
                    return  # A setting may allow data after the trailer (check F13), but it is never read.
                else:
                    self._read_header_segment(name, segment, line)

    def _read_dispensation(
        self, patient: Patient, texts: tuple[str, str, Sequence[str], str], line: int
    ) -> Record | None:
        """Read and count a record from the texts of its DSP, PRE, CDI and AIR. Return None for a zero report."""
        if patient.is_zero:
            dsp_text, *_ = texts
            dsp, _is_clean = self._reader.segments["DSP"].read(dsp_text)
            self._pending_zero_reports.append((dsp, line, patient.line))
            return None
        # The record belongs to the pharmacy whose PHA segment was read last.
        record = self._reader.record(self.pharmacies[-1], patient, texts, line)
        tally = self.tallies[-1]
        tally.total += 1
        if not record.is_valid:
            tally.with_errors += 1
        elif record.faults:  # The faults of a valid record are all warnings.
            tally.with_warnings += 1
        return record

    def _read_header_segment(self, name: str, text: str, line: int) -> None:
        """Read a TH (file header), IS (sender) or PHA (pharmacy) segment, and add its findings to the ledger."""
        if name not in {"TH", "IS", "PHA"}:  # an unknown segment that a setting allows (check F06)
            return
        fields = self._reader.segments[name].read_normalized(text)
        if name == "PHA":
            findings = self._reader.checks.pharmacy(fields)
            self.pharmacies.append(read_pharmacy(fields, findings, len(self.pharmacies), line, self._ledger))
            self.tallies.append(Tally())
            return
        if name == "IS":
            sender_message = fields[3]  # IS03. Index 0 holds the segment's ID.
            self._zero_reader.set_message(message=sender_message, line=line)
        for finding in self._reader.checks.segment(name, fields):
            # A header belongs to no record, so ``of="header"`` downgrades an error to a warning.
            self._ledger.note(finding, line, of="header")

    def _end_block(self) -> None:
        """Read the block's zero reports. They wait until here, because it matters whether the block also has records."""
        for dsp, line, patient_line in self._pending_zero_reports:
            pharmacy, has_records = self.pharmacies[-1], self.tallies[-1].total > 0
            self.zero_reports.append(
                self._zero_reader.read(pharmacy, dsp, line, patient_line=patient_line, beside_records=has_records)
            )
        self._pending_zero_reports.clear()

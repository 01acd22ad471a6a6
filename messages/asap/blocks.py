"""Read a file in a second pass, after its structure was checked: pharmacies, records and zero reports."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import date
from typing import Final, NamedTuple

from messages.asap.dispensing import VOID
from messages.asap.frame import Frame
from messages.asap.records import Patient, RecordReader
from messages.asap.report import PharmacyCounts
from messages.asap.severities import CheckRules
from messages.asap.validation_errors import Finding, Ledger, pharmacy_label, printable
from messages.asap.values import Header, Memo, Pharmacy, Record, ZeroReport

_PERIOD = re.compile(r"\s*#([0-9]{8})#-#([0-9]{8})#")
# A text between two #, or a date, should be a period. Anything else is an ordinary message.
_SHOULD_BE_PERIOD = re.compile(r"\s*(?:#[^#]*#|[0-9]{8}(?![0-9]))")
_DAYS_MAX: Final = 366


class Period(NamedTuple):
    """The first and last day of a zero report. A period with an error does not count."""

    begins_on: str
    ends_on: str
    counts: bool


class ZeroReports:
    """Read the zero reports of one file (rule 42). A period in IS03 is valid for all pharmacies below it, and checked once."""

    def __init__(self, rules: CheckRules, ledger: Ledger, dates: Memo[str]) -> None:
        self._today, self._ledger, self._dates = rules.today.isoformat(), ledger, dates
        self._message, self._message_line = "", 0
        self._of_message: Period | None = None

    def under(self, message: str, line: int) -> None:
        """Use this IS03 for the zero reports that follow."""
        self._message, self._message_line, self._of_message = message, line, None

    def read(
        self, pharmacy: Pharmacy, dsp: Sequence[str], line: int, *, patient_line: int, beside_records: bool
    ) -> ZeroReport:
        """Return a zero report. Its period is in IS03, or is the one day of DSP05."""
        day = self._dates[dsp[5]]
        if not _SHOULD_BE_PERIOD.match(self._message):
            period = self._judged("DSP05", day, day, line, pharmacy)
        elif self._of_message is None:
            found = _PERIOD.match(self._message)
            begins_on, ends_on = map(self._dates.__getitem__, found.groups() if found else ("", ""))
            period = self._of_message = self._judged("IS03", begins_on, ends_on, self._message_line)
        else:
            period = self._of_message
        counts = period.counts and pharmacy.is_valid
        if dsp[1] == VOID:
            counts &= self._note(Finding("R01.zero", "DSP01"), line, pharmacy)
        if beside_records:
            counts &= self._note(Finding("R27.zero", "PAT07"), patient_line, pharmacy)
        return ZeroReport(pharmacy.index, period.begins_on, period.ends_on, line, counts)

    def _judged(self, field: str, begins_on: str, ends_on: str, line: int, pharmacy: Pharmacy | None = None) -> Period:
        found = self._finding(field, begins_on, ends_on)
        return Period(begins_on, ends_on, found is None or self._note(found, line, pharmacy))

    def _finding(self, field: str, begins_on: str, ends_on: str) -> Finding | None:
        """Check a period: it has two real dates in order (check R03), is over (check R04), and has at most a year (check R12)."""
        if not begins_on or ends_on < begins_on:
            return Finding("R03.zero", field)
        if ends_on > self._today:
            return Finding("R04.zero", field)
        days = (date.fromisoformat(ends_on) - date.fromisoformat(begins_on)).days + 1
        return Finding("R12.zero", field, days) if days > _DAYS_MAX else None

    def _note(self, finding: Finding, line: int, pharmacy: Pharmacy | None) -> bool:
        """Note a fault. Return whether the zero report still counts. A fault in IS03 belongs to no pharmacy."""
        fault = self._ledger.note(finding, line, pharmacy=None if pharmacy is None else pharmacy.label)
        return fault is None or fault.severity != "error"


_ENDS_RECORD = frozenset({"PAT", "DSP", "TP"})


@dataclass(slots=True)
class Tally:
    """The number of a pharmacy's records. Those with errors cannot be stored, those with warnings can."""

    total: int = 0
    with_errors: int = 0
    with_warnings: int = 0

    def counts_of(self, pharmacy: Pharmacy) -> PharmacyCounts:
        """Return the counts of this pharmacy for a report."""
        return PharmacyCounts(
            dea=printable(pharmacy.dea) or "",
            ncpdp=printable(pharmacy.ncpdp) or "",
            npi=printable(pharmacy.npi) or "",
            total=self.total,
            valid=self.total - self.with_errors,
            with_warnings=self.with_warnings,
            with_errors=self.with_errors,
        )


def read_pharmacy(pha: Sequence[str], findings: Sequence[Finding], index: int, line: int, ledger: Ledger) -> Pharmacy:
    """Return the pharmacy of a PHA segment, and note its findings."""
    npi, ncpdp, dea = pha[1].strip(), pha[2].strip(), pha[3].strip().upper()
    label = pharmacy_label(dea, ncpdp, npi)
    noted = [ledger.note(finding, line, pharmacy=label) for finding in findings]
    faults = tuple(fault for fault in noted if fault is not None)
    is_valid = not any(fault.severity == "error" for fault in faults)
    return Pharmacy(index, line, dea, ncpdp, npi, dea or npi or ncpdp, pha[4].strip(), pha, faults, is_valid)


class Blocks:
    """Walk over the segments once and assemble records and zero reports."""

    def __init__(
        self, frame: Frame, header: Header, rules: CheckRules, ledger: Ledger, *, may_be_padded: bool = True
    ) -> None:
        self._frame, self._ledger = frame, ledger
        self._reader = RecordReader(frame, header.version, rules, ledger, may_be_padded=may_be_padded)
        self._zero_reader = ZeroReports(rules, ledger, self._reader.dates)
        self._zeros: list[tuple[Sequence[str], int, int]] = []
        self.pharmacies: list[Pharmacy] = []
        self.tallies: list[Tally] = []
        self.zero_reports: list[ZeroReport] = []

    def records(self) -> Iterator[Record]:
        """Yield the records of the file. Collect its pharmacies and zero reports on the way."""
        separator = self._frame.separator
        patient = Patient("", 0, (), (), False)
        dsp = pre = air = ""
        cdi: list[str] = []
        line = dsp_line = 0
        for window in self._frame.windows():
            for piece in window:
                line += 1
                name = piece.partition(separator)[0]
                if name == "PRE":
                    pre = piece
                elif name == "AIR":
                    air = piece
                elif name == "CDI":
                    cdi.append(piece)
                elif name in _ENDS_RECORD:
                    record = self._read_dispensation(patient, (dsp, pre, cdi, air), dsp_line) if dsp else None
                    if record is not None:
                        yield record
                    dsp, cdi, air = "", [], ""
                    if name == "DSP":
                        dsp, dsp_line = piece, line
                    elif name == "PAT":
                        patient = self._reader.patient(piece, line)
                    else:
                        self._end_block()
                elif name == "TT":
                    return  # a setting may allow more data after it (check F13): it is not read
                else:
                    self._read_other(name, piece, line)

    def _read_dispensation(
        self, patient: Patient, texts: tuple[str, str, Sequence[str], str], line: int
    ) -> Record | None:
        if patient.is_zero:
            dsp = self._reader.segments["DSP"].read(texts[0])[0]
            self._zeros.append((dsp, line, patient.line))
            return None
        record = self._reader.record(self.pharmacies[-1], patient, texts, line)
        tally = self.tallies[-1]
        tally.total += 1
        if not record.is_valid:
            tally.with_errors += 1
        elif record.faults:
            tally.with_warnings += 1
        return record

    def _read_other(self, name: str, text: str, line: int) -> None:
        if name not in {"TH", "IS", "PHA"}:  # an unknown segment that a setting allows (check F06)
            return
        fields = self._reader.segments[name].read_plain(text)
        if name == "PHA":
            findings = self._reader.checks.pharmacy(fields)
            self.pharmacies.append(read_pharmacy(fields, findings, len(self.pharmacies), line, self._ledger))
            self.tallies.append(Tally())
            return
        if name == "IS":
            self._zero_reader.under(fields[3], line)
        for finding in self._reader.checks.segment(name, fields):
            self._ledger.note(finding, line, of="header")

    def _end_block(self) -> None:
        """Read the zero reports of a pharmacy. Only now we know whether it has records too."""
        for dsp, line, patient_line in self._zeros:
            pharmacy, has_records = self.pharmacies[-1], self.tallies[-1].total > 0
            self.zero_reports.append(
                self._zero_reader.read(pharmacy, dsp, line, patient_line=patient_line, beside_records=has_records)
            )
        self._zeros.clear()

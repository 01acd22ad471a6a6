"""Run the store's checks on a submission. The result is the records to store, and the report (rules 46, 47)."""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache, cached_property

from handlers.dispensing.json_records import LIST_VERSION
from handlers.dispensing.parsing import Detail, ReadSubmission, Run
from handlers.dispensing.register_checks import OUTDATED, REPORTED_TWICE, UNKNOWN_VOIDED, RegisterChecks, Source
from messages.asap.report import FileReport
from messages.asap.validation_errors import Fault, Finding, Ledger, Subject, printable
from messages.record_layout import with_json_names
from store.dispensing.dispensations import Content, Identity, with_marks
from store.dispensing.submissions import OpenError, correction_key


@dataclass(frozen=True, slots=True)
class StoredRun:
    """Records to store, one after the other, of one pharmacy and one status. ``lines`` has the place of each."""

    pharmacy: int
    status: str
    contents: Sequence[Content]
    lines: Sequence[int]


class CheckedSubmission:
    """A submission with the store's checks: the records to store, and the report with all faults.

    Nothing is stored of the pharmacies in ``barred``. Storing the records can find more faults (the ``note_`` methods).
    """

    def __init__(self, read: ReadSubmission, register_checks: RegisterChecks, sources: Sequence[Source]) -> None:
        self._read, self._register_checks, self._sources = read, register_checks, sources
        self._ledger = Ledger(read.rules, read.report.faults, read.report.faults_total)
        self._severities = cache(self._ids_by_severity)
        self._with_errors, self._with_warnings = [0] * len(sources), [0] * len(sources)
        self._voids = self._voids_in_error = 0
        self._unknown_revision_lines: set[int] = set()
        self.errors = list(read.errors)
        self.barred = self._note_pharmacies()
        self._drop_errors_of_others()
        self.runs: list[StoredRun] = []
        for run in read.runs:
            if run.pharmacy in self.barred:
                self._bar(run)
            else:
                self.runs.append(self._run(run))
        if read.report.form == "test":  # it gets every check, but nothing is stored (check F14)
            self.runs, self.errors = [], []

    @cached_property
    def report(self) -> FileReport:
        """Return the report. Read it after the records are stored, because it does not change any more."""
        read, faults = self._read.report, self._ledger.listed
        barred_zeros = sum(zero.pharmacy in self.barred for zero in self._read.zero_reports)
        return replace(
            read,
            pharmacies=tuple(
                replace(
                    counts,
                    valid=counts.valid - wrong,
                    with_errors=counts.with_errors + wrong,
                    with_warnings=counts.with_warnings + warned,
                )
                for counts, wrong, warned in zip(read.pharmacies, self._with_errors, self._with_warnings, strict=True)
            ),
            faults=tuple(map(with_json_names, faults)) if read.version == LIST_VERSION else faults,
            faults_total=self._ledger.total,
            zero_reports_in_error=read.zero_reports_in_error + barred_zeros,
            voids=self._voids,
            voids_in_error=self._voids_in_error,
        )

    @property
    def revised_identities(self) -> set[Identity]:
        """Return the keys of the records that were sent as revisions."""
        identities: set[Identity] = set()
        for run in self.runs:
            if run.status == "revise":
                identities.update(content[:6] for content in run.contents)
        return identities

    def note_unknown(self, pharmacy: int, finding: Finding, content: Content, line: int) -> None:
        """Note a revision or a void of an unknown record (check R29, rule 49)."""
        is_void = finding is UNKNOWN_VOIDED
        fault = self._note(finding, pharmacy, content, line, of="void" if is_void else "record")
        is_error = fault is not None and fault.severity == "error"
        if is_void:
            self._voids_in_error += is_error
        elif is_error:
            self._reject(pharmacy, content, "R29")
        elif fault is not None:
            self._with_warnings[pharmacy] += not content.warnings
            self._unknown_revision_lines.add(line)

    def note_outdated(self, pharmacy: int, content: Content, line: int, *, is_void: bool) -> None:
        """Note a revision or a void that a newer message undoes (check R33, rule 49)."""
        self._note(OUTDATED, pharmacy, content, line, of="void" if is_void else "record")

    def note_repeating(self, identities: Iterable[Identity]) -> None:
        """Note the new records that may report a fill twice (check R32)."""
        self.note_duplicates(dict.fromkeys(identities, REPORTED_TWICE))

    def note_duplicates(self, findings: Mapping[Identity, Finding]) -> None:
        """Note the new and revised records that are active beside another record of their fill (check R32)."""
        unnoted = dict(findings)
        for run in self.runs:
            if not unnoted or run.status == "void":
                continue
            for content, line in zip(run.contents, run.lines, strict=True):
                if finding := unnoted.pop(content[:6], None):
                    self._report((finding,), run.pharmacy, content, line)
                    is_counted = bool(content.warnings) or line in self._unknown_revision_lines
                    self._with_warnings[run.pharmacy] += not is_counted

    def note_differing(self, findings: Mapping[Content, Finding]) -> None:
        """Note the duplicates that differ from the stored record (check R34)."""
        for run in self.runs if findings else ():
            for content, line in zip(run.contents, run.lines, strict=True):
                if content in findings:
                    self._report((findings[content],), run.pharmacy, content, line)
                    self._with_warnings[run.pharmacy] += not content.warnings

    def note_void(self, findings: Mapping[str, Finding], *, voided: int) -> None:
        """Note why a void did not withdraw the whole transaction (check R29, rules 49 and 61)."""
        noted = [
            self._ledger.note(finding, 1, pharmacy=pharmacy or None, of="void")
            for pharmacy, finding in findings.items()
        ]
        self._voids_in_error = sum(fault is not None and fault.severity == "error" for fault in noted)
        self._voids = voided + self._voids_in_error

    def _note_pharmacies(self) -> frozenset[int]:
        """Note what is wrong with the pharmacies; return those barred by it (check R21, rule 61)."""
        barred = set()
        for pharmacy, source in zip(self._read.pharmacies, self._sources, strict=True):
            if source.finding is not None and pharmacy.is_valid:
                fault = self._ledger.note(source.finding, pharmacy.line, pharmacy=pharmacy.label)
                if fault is not None and fault.severity == "error":
                    barred.add(pharmacy.index)
        return frozenset(barred)

    def _drop_errors_of_others(self) -> None:
        """Drop the open errors of pharmacies for which the sender may not report. It cannot correct them (rules 47, 61)."""
        foreign = {
            one.dea or one.npi or one.ncpdp
            for one, source in zip(self._read.pharmacies, self._sources, strict=True)
            if one.index in self.barred and source.is_foreign
        }
        if foreign:
            self.errors = [error for error in self.errors if error.dispenser not in foreign]

    def _run(self, run: Run) -> StoredRun:
        """Check the records of a run. Voids need no checks, because they only name the record to withdraw."""
        if run.status == "void":
            return StoredRun(run.pharmacy, run.status, run.contents, run.lines)
        is_new = run.status == "new"
        days = {detail.dispensed_on for detail in run.details}
        if is_new and self._register_checks.has_no_findings(days, self._sources[run.pharmacy]):
            return StoredRun(run.pharmacy, run.status, run.contents, run.lines)
        records = zip(run.contents, run.lines, run.details, strict=True)
        kept = (self._record(run.pharmacy, *record, is_new=is_new) for record in records)
        good = [(content, line) for content, line in zip(kept, run.lines, strict=True) if content is not None]
        return StoredRun(
            run.pharmacy, run.status, [content for content, _ in good], array("L", [line for _, line in good])
        )

    def _bar(self, run: Run) -> None:
        """Count the records of a barred pharmacy as in error."""
        self._with_errors[run.pharmacy] += len(run.contents)
        self._with_warnings[run.pharmacy] -= sum(bool(content.warnings) for content in run.contents)
        if not self._sources[run.pharmacy].is_foreign:
            self.errors += [_open_error(content, "R21") for content in run.contents]

    def _record(self, pharmacy: int, content: Content, line: int, detail: Detail, *, is_new: bool) -> Content | None:
        marks, findings = self._register_checks.record(content, detail, self._sources[pharmacy], is_new=is_new)
        if not findings:
            return with_marks(content, marks, content.warnings) if marks else content
        warnings, errors = self._severities(tuple(findings))
        self._report(findings, pharmacy, content, line)
        if errors:
            self._reject(pharmacy, content, errors)
            return None
        if content.warnings:
            warnings = f"{content.warnings} {warnings}".strip()
        else:
            self._with_warnings[pharmacy] += bool(warnings)
        return with_marks(content, marks, warnings)

    def _ids_by_severity(self, findings: tuple[Finding, ...]) -> tuple[str, str]:
        """Return the ids of the checks that are warnings, and of those that are errors."""
        severities = [(finding.check, self._read.rules.severity(finding.check)) for finding in findings]
        return (
            " ".join(check.partition(".")[0] for check, severity in severities if severity == "warning"),
            " ".join(check.partition(".")[0] for check, severity in severities if severity == "error"),
        )

    def _report(self, findings: Sequence[Finding], pharmacy: int, content: Content, line: int) -> None:
        for finding in findings:
            if self._ledger.lists(finding):
                self._note(finding, pharmacy, content, self._line(finding, line))
            else:  # a late file has as many of these as records
                self._ledger.count(finding)

    def _note(
        self, finding: Finding, pharmacy: int, content: Content, line: int, *, of: Subject = "record"
    ) -> Fault | None:
        return self._ledger.note(
            finding,
            line,
            pharmacy=self._read.pharmacies[pharmacy].label,
            prescription=printable(content.prescription_number),
            fill_date=content.filled_on,
            of=of,
        )

    def _line(self, finding: Finding, line: int) -> int:
        """Return the line of the finding. In a file, the ingredients of a record follow after DSP and PRE."""
        if finding.ingredient is None or self._read.report.version == LIST_VERSION:
            return line
        return line + 2 + finding.ingredient

    def _reject(self, pharmacy: int, content: Content, checks: str) -> None:
        self._with_errors[pharmacy] += 1
        self._with_warnings[pharmacy] -= bool(content.warnings)
        self.errors.append(_open_error(content, checks))


def _open_error(content: Content, checks: str) -> OpenError:
    return OpenError(*correction_key(content), checks)

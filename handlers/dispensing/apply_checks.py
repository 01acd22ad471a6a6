"""Apply the checks that need the database to a parsed submission, and build its status report (rules 46, 47).

A run is a series of consecutive records with the same pharmacy and status. A pharmacy is referred to by its index in
the submission, and is "barred" if nothing may be stored for it. It is "foreign" if it is registered for other
submitters.
"""

from __future__ import annotations

from array import array
from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache, cached_property

from handlers.dispensing._comparison import Differences, SentRecord, identify_fill
from handlers.dispensing.differing import outline_fill
from handlers.dispensing.json_records import LIST_VERSION
from handlers.dispensing.parsing import Detail, ParsedSubmission, Run
from handlers.dispensing.register_checks import (
    FAILED_TRANSACTION,
    OTHER_OWNER,
    OUTDATED,
    REPORTED_TWICE,
    UNKNOWN_VOIDED,
    PharmacyRegistration,
    RegisterChecks,
)
from messages.asap.report import FileReport
from messages.asap.validation_errors import ErrorCollector, Fault, Finding, Subject, sanitize_identifier
from messages.record_layout import translate_to_json_names
from store.dispensing.awaited_changes import AwaitedChange
from store.dispensing.dispensations import Content, copy_with_flags
from store.dispensing.submissions import OpenError, correction_key
from store.fill_rows import RecordKey


@dataclass(frozen=True, slots=True)
class StoredRun:
    """Consecutive records of one pharmacy and status that are ready to store. ``lines`` has their line numbers."""

    pharmacy: int
    status: str
    contents: Sequence[Content]
    lines: Sequence[int]


def list_records(runs: Iterable[StoredRun], only_fills: Container[object] | None = None) -> Iterator[SentRecord]:
    """Yield the records of some runs in their order, or only the records of the fills in ``only_fills``."""
    for run in runs:
        for content, line in zip(run.contents, run.lines, strict=True):
            if only_fills is None or identify_fill(content) in only_fills:
                yield SentRecord(content, run.status, run.pharmacy, line)


class CheckedSubmission:
    """A submission with the store's checks: the records to store, and the report with all faults.

    Nothing is stored of the pharmacies in ``barred``. Storing the records can find more faults (the ``note_`` methods).
    """

    def __init__(
        self, read: ParsedSubmission, register_checks: RegisterChecks, sources: Sequence[PharmacyRegistration]
    ) -> None:
        self._parsed = read
        self._register_checks = register_checks
        self._sources = sources  # The entry of each pharmacy in the register of dispensers.
        # The ledger starts with the faults that the parser has found. ``rules`` has the severity of each check.
        self._ledger = ErrorCollector(read.rules, read.report.faults, read.report.faults_total, read.report.unlisted)
        self._labels = [pharmacy.label for pharmacy in read.pharmacies]
        self._severities = cache(self._ids_by_severity)
        # These are added to the parser's record counts of each pharmacy. A record that had a warning and is then
        # rejected moves from one count to the other, so the second one can be negative.
        self._with_errors = [0] * len(sources)
        self._with_warnings = [0] * len(sources)
        self._voids = 0
        self._voids_in_error = 0
        self.is_void_of_failed_file = False
        self.unmatched_counts = [0] * len(sources)  # Each pharmacy's revisions and voids that matched nothing.
        self._unknown_revision_lines: set[int] = set()
        self._doubled_lines = {fault.line for fault in read.report.faults if fault.check == "R32"}
        # The late records of each pharmacy. They need no correction, so the report gives them only one line.
        self._late_counts = [0] * len(sources)
        self._first_late: dict[int, tuple[Finding, Content, int]] = {}
        self._summarizes_late = read.rules.severity("R31") == "warning"
        self.errors = list(read.errors)  # The rejected records, which stay open until they are corrected.
        self.rejected_lines: set[int] = set()  # The lines of the records that the checks here have rejected.
        self.barred = self._check_pharmacies()
        self._drop_unauthorized_errors()
        self.runs: list[StoredRun] = []
        for run in read.runs:
            if run.pharmacy in self.barred:
                self._reject_run(run)
            else:
                self.runs.append(self._check_run(run))
        # A report's ``form`` is the type of submission. A test file gets every check, but nothing is stored (check F14).
        if read.report.form == "test":
            self.runs = []
            self.errors = []

    @cached_property
    def report(self) -> FileReport:
        """Return the report. Read it after the records are stored, because it does not change any more."""
        parsed = self._parsed.report
        pharmacies = tuple(
            replace(
                counts,
                valid=counts.valid - rejected,
                with_errors=counts.with_errors + rejected,
                with_warnings=min(counts.with_warnings + warned, counts.valid - rejected),
            )
            for counts, rejected, warned in zip(parsed.pharmacies, self._with_errors, self._with_warnings, strict=True)
        )
        self._report_late_records()
        faults = self._ledger.listed
        if parsed.version == LIST_VERSION:  # The submission is a JSON list and not an ASAP file.
            faults = tuple(map(translate_to_json_names, faults))
        barred_zero_reports = sum(zero_report.pharmacy in self.barred for zero_report in self._parsed.zero_reports)
        return replace(
            parsed,
            pharmacies=pharmacies,
            faults=faults,
            faults_total=self._ledger.total,
            unlisted=self._ledger.unlisted,
            zero_reports_in_error=parsed.zero_reports_in_error + barred_zero_reports,
            voids=self._voids,
            voids_in_error=self._voids_in_error,
        )

    @property
    def revised_identities(self) -> set[RecordKey]:
        """Return the keys of the records that were sent as revisions."""
        identities: set[RecordKey] = set()
        for run in self.runs:
            if run.status == "revise":
                identities.update(content.identity for content in run.contents)
        return identities

    def relocate(self, located: Mapping[int, Sequence[Content | None]]) -> None:
        """Replace the records of some runs, by their index, with the same records under the numbers to store them by.

        A record without a replacement is another dispenser's, and is rejected (check R29).
        """
        runs = []
        for index, run in enumerate(self.runs):
            runs += self._split_run(run, located[index]) if index in located else [run]
        self.runs = runs

    def _split_run(self, run: StoredRun, located: Sequence[Content | None]) -> list[StoredRun]:
        """Return one run for each number. Records under different numbers do not affect each other, so they may be reordered."""
        contents: dict[str, list[Content]] = defaultdict(list)
        lines: dict[str, list[int]] = defaultdict(list)
        for sent, content, line in zip(run.contents, located, run.lines, strict=True):
            if content is None:
                self._add_fault(OTHER_OWNER, run.pharmacy, sent, line, of="void" if run.status == "void" else "record")
                self._reject(SentRecord(sent, run.status, run.pharmacy, line), "R29")
            else:
                contents[content.dispenser].append(content)
                lines[content.dispenser].append(line)
        return [StoredRun(run.pharmacy, run.status, contents[number], lines[number]) for number in contents]

    def note_unknown(self, pharmacy: int, finding: Finding, content: Content, line: int) -> None:
        """Note a revision or a void of an unknown record (check R29, rule 49)."""
        is_void = finding is UNKNOWN_VOIDED
        fault = self._add_fault(finding, pharmacy, content, line, of="void" if is_void else "record")
        is_error = fault is not None and fault.severity == "error"
        if is_void:
            if is_error:
                self._voids_in_error += 1
        elif is_error:
            self._reject(SentRecord(content, "revise", pharmacy, line), "R29")
        elif fault is not None:
            if not content.warnings:
                self._with_warnings[pharmacy] += 1
            self._unknown_revision_lines.add(line)

    def note_outdated(self, pharmacy: int, content: Content, line: int, *, is_void: bool) -> None:
        """Note a revision or a void that a newer message undoes (check R33, rule 49)."""
        self._add_fault(OUTDATED, pharmacy, content, line, of="void" if is_void else "record")

    def note_repeating(self, identities: Iterable[RecordKey]) -> None:
        """Note the new records that may report a fill twice (check R32)."""
        self.note_duplicates(dict.fromkeys(identities, REPORTED_TWICE))

    def note_duplicates(self, findings: Mapping[RecordKey, Finding]) -> None:
        """Note the new and revised records that are active beside another record of their fill (check R32)."""
        unreported = dict(findings)
        for run in self.runs:
            if not unreported or run.status == "void":
                continue
            for content, line in zip(run.contents, run.lines, strict=True):
                if finding := unreported.pop(content.identity, None):
                    self._report_findings((finding,), run.pharmacy, content, line)
                    self._doubled_lines.add(line)
                    is_counted = bool(content.warnings) or line in self._unknown_revision_lines
                    if not is_counted:
                        self._with_warnings[run.pharmacy] += 1

    def note_differences(self, differences: Differences) -> None:
        """Note the records that are not in effect as they were sent (checks R32 to R34)."""
        for (content, status, pharmacy, line), finding in sorted(differences.items(), key=lambda item: item[0].line):
            is_doubled = line in self._doubled_lines
            if is_doubled and finding.check.startswith("R32"):
                continue
            self._report_findings((finding,), pharmacy, content, line)
            is_counted = is_doubled or bool(content.warnings) or line in self._unknown_revision_lines
            # Voids and outdated records have counts of their own.
            if not (is_counted or status == "void" or finding.check.startswith("R33")):
                self._with_warnings[pharmacy] += 1

    def note_remaining(self, differences: Differences) -> None:
        """Note the fills that are still active after the void of their whole transaction (checks R32 and R33)."""
        for (content, *_), finding in differences.items():
            prescription = sanitize_identifier(content.prescription_number)
            self._ledger.note(
                finding, 0, pharmacy=content.dispenser, prescription=prescription, fill_date=content.filled_on
            )

    def note_differing(self, findings: Mapping[Content, Finding]) -> None:
        """Note the duplicates that differ from the stored record (check R34)."""
        if not findings:
            return
        for run in self.runs:
            for content, line in zip(run.contents, run.lines, strict=True):
                if content in findings:
                    self._report_findings((findings[content],), run.pharmacy, content, line)
                    if not content.warnings:
                        self._with_warnings[run.pharmacy] += 1

    def note_void(self, findings: Mapping[str, Finding], *, voided: int) -> None:
        """Note why a void did not withdraw the whole transaction (check R29, rules 49 and 61)."""
        noted = [
            self._ledger.note(finding, 1, pharmacy=pharmacy or None, of="void")
            for pharmacy, finding in findings.items()
        ]
        self._voids_in_error = sum(fault is not None and fault.severity == "error" for fault in noted)
        self._voids = voided + self._voids_in_error
        self.is_void_of_failed_file = FAILED_TRANSACTION in findings.values()

    def _check_pharmacies(self) -> frozenset[int]:
        """Note what is wrong with the pharmacies; return those barred by it (check R21, rule 61)."""
        barred = set()
        for pharmacy, source in zip(self._parsed.pharmacies, self._sources, strict=True):
            if source.finding is not None and pharmacy.is_valid:
                fault = self._ledger.note(source.finding, pharmacy.line, pharmacy=pharmacy.label)
                if fault is not None and fault.severity == "error":
                    barred.add(pharmacy.index)
        return frozenset(barred)

    def _drop_unauthorized_errors(self) -> None:
        """Drop the open errors of pharmacies for which the sender may not report. It cannot correct them (rules 47, 61)."""
        foreign = {
            pharmacy.dea or pharmacy.npi or pharmacy.ncpdp
            for pharmacy, source in zip(self._parsed.pharmacies, self._sources, strict=True)
            if pharmacy.index in self.barred and source.is_foreign
        }
        if foreign:
            self.errors = [error for error in self.errors if error.dispenser not in foreign]

    def _check_run(self, run: Run) -> StoredRun:
        """Check the records of a run. Voids need no checks, because they only name the record to withdraw."""
        if run.status == "void":
            return StoredRun(run.pharmacy, run.status, run.contents, run.lines)
        is_new = run.status == "new"
        days = {detail.dispensed_on for detail in run.details}
        if is_new and self._register_checks.has_no_findings(days, self._sources[run.pharmacy]):
            return StoredRun(run.pharmacy, run.status, run.contents, run.lines)
        accepted_contents = []
        accepted_lines = array("L")
        for content, line, detail in zip(run.contents, run.lines, run.details, strict=True):
            accepted = self._check_record(run.pharmacy, content, line, detail, is_new=is_new)
            if accepted is not None:
                accepted_contents.append(accepted)
                accepted_lines.append(line)
        return StoredRun(run.pharmacy, run.status, accepted_contents, accepted_lines)

    def _reject_run(self, run: Run) -> None:
        """Count the records of a barred pharmacy as in error."""
        self._with_errors[run.pharmacy] += len(run.contents)
        self._with_warnings[run.pharmacy] -= sum(bool(content.warnings) for content in run.contents)
        if not self._sources[run.pharmacy].is_foreign:
            # R21 is the check that the pharmacy is registered.
            self.errors += [
                _open_error(SentRecord(content, run.status, run.pharmacy, line), "R21")
                for content, line in zip(run.contents, run.lines, strict=True)
            ]

    def _check_record(
        self, pharmacy: int, content: Content, line: int, detail: Detail, *, is_new: bool
    ) -> Content | None:
        """Return the record with its flags (late, exempt, not reportable) and warnings, or None if it is rejected."""
        marks, findings = self._register_checks.record(content, detail, self._sources[pharmacy], is_new=is_new)
        if not findings:
            return copy_with_flags(content, marks, content.warnings) if marks else content
        warnings, errors = self._severities(tuple(findings))
        self._report_findings(findings, pharmacy, content, line)
        if errors:
            self._reject(SentRecord(content, "new" if is_new else "revise", pharmacy, line), errors)
            return None
        if content.warnings:
            warnings = f"{content.warnings} {warnings}".strip()
        elif warnings:
            self._with_warnings[pharmacy] += 1
        return copy_with_flags(content, marks, warnings)

    def _ids_by_severity(self, findings: tuple[Finding, ...]) -> tuple[str, str]:
        """Return the IDs of the warnings and of the errors, separated by spaces. R21.submitter is shortened to R21."""
        severities = [(finding.check, self._parsed.rules.severity(finding.check)) for finding in findings]
        return (
            " ".join(check.partition(".")[0] for check, severity in severities if severity == "warning"),
            " ".join(check.partition(".")[0] for check, severity in severities if severity == "error"),
        )

    def _report_findings(self, findings: Sequence[Finding], pharmacy: int, content: Content, line: int) -> None:
        """Add a record's findings to the report. Once its list is full, they are only counted."""
        for finding in findings:
            if finding.check == "R31" and self._summarizes_late:
                self._late_counts[pharmacy] += 1
                self._first_late.setdefault(pharmacy, (finding, content, line))
            elif self._ledger.lists(finding, self._labels[pharmacy]):
                self._add_fault(finding, pharmacy, content, self._locate_finding(finding, line))
            else:  # Counting is cheaper, and a file may have a finding for every record.
                self._ledger.count(finding, self._labels[pharmacy])

    def _report_late_records(self) -> None:
        """Add one warning for each pharmacy with late records. It names the first of them."""
        for pharmacy, (finding, content, line) in self._first_late.items():
            count = self._late_counts[pharmacy]
            warning = finding if count == 1 else Finding("R31.several", "DSP05", expected=count)
            self._add_fault(warning, pharmacy, content, line)

    def _add_fault(
        self, finding: Finding, pharmacy: int, content: Content, line: int, *, of: Subject = "record"
    ) -> Fault | None:
        return self._ledger.note(
            finding,
            line,
            pharmacy=self._labels[pharmacy],
            prescription=sanitize_identifier(content.prescription_number),
            fill_date=content.filled_on,
            of=of,
        )

    def _locate_finding(self, finding: Finding, line: int) -> int:
        """Return the line of the finding. In a file, the ingredients of a record follow after DSP and PRE."""
        if finding.ingredient is None or self._parsed.report.version == LIST_VERSION:
            return line
        # ``line`` is that of the dispensing segment (DSP). The prescriber segment (PRE) follows it, and ``ingredient`` counts
        # from 0.
        return line + 2 + finding.ingredient

    def _reject(self, record: SentRecord, checks: str) -> None:
        self.rejected_lines.add(record.line)
        self._with_errors[record.pharmacy] += 1
        if record.content.warnings:
            self._with_warnings[record.pharmacy] -= 1
        self.errors.append(_open_error(record, checks))


def _open_error(record: SentRecord, checks: str) -> OpenError:
    awaited = AwaitedChange(record.status, record.content.quantity)
    return OpenError(*correction_key(record.content), checks, awaited, record.line, outline_fill(record.content))

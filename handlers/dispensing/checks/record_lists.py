"""Parse a list of JSON records into a submission, with the same status report as an ASAP file (rules 45, 46).

A record's position in the list, counted from 1, serves as its line.
"""

from collections.abc import Sequence
from datetime import datetime
from typing import Final

from handlers.dispensing.checks.json_records import RecordChecks, dispensed_on, dispenser_findings, normalize_record
from handlers.dispensing.checks.parsing import (
    Detail,
    ParsedSubmission,
    add_key,
    build_check_rules,
    build_open_error,
    collect_patients,
    group_into_runs,
)
from handlers.program.policy import Policy
from messages.asap.blocks import Tally, read_pharmacy
from messages.asap.report import FileReport
from messages.asap.severities import CheckRules
from messages.asap.validation_errors import ErrorCollector, Fault, Finding, Subject, sanitize_identifier
from messages.asap.values import ContentDigest, Pharmacy, Status
from messages.dispensation import DispensationRecordsSubmitted, Dispenser, Record
from messages.record_layout import to_segment
from store.contract import format_db_timestamp
from store.dispensing.dispensations import Content, copy_with_flags
from store.dispensing.submissions import OpenError

LIST_VERSION: Final = "JSON"
"""What the status report of a list has in place of an ASAP version."""


class _ListReader:
    """Check the records of a list one by one, and count them for each dispenser."""

    def __init__(self, rules: CheckRules, created_at: str) -> None:
        self._checks = RecordChecks(rules)
        self._today = rules.today
        self._created_at = created_at
        self.collector = ErrorCollector(rules)
        self.digest = ContentDigest()  # A repeated submission is recognized by this hash of all its records.
        self.pharmacies: dict[tuple[object, ...], Pharmacy] = {}
        self.tallies: list[Tally] = []
        self.valid_records: list[tuple[int, Status, Content, int, Detail]] = []  # As ``group_into_runs`` takes them.
        self.errors: list[OpenError] = []

    def read(self, sent: Record, line: int) -> None:
        """Collect a valid record. For an invalid one, collect the values by which its correction is recognized."""
        original = sent.to_json()
        record = normalize_record(sent)
        pharmacy = self._get_or_add_pharmacy(record.dispenser, line)
        self.digest.add_record(original)
        content = self._checks.content(record, original, reported_at=self._created_at)
        findings = self._checks.findings(record, content, is_as_sent=record is sent)
        faults = self._report(findings, record, content, pharmacy, line) if findings else ()

        tally = self.tallies[pharmacy.index]
        tally.total += 1
        if not pharmacy.is_valid or any(fault.severity == "error" for fault in faults):
            tally.with_errors += 1
            error = build_open_error(
                content,
                (*faults, *pharmacy.faults),
                self._today,
                status=record.status,
                line=line,
                pharmacy=pharmacy.index,
            )
            self.errors.append(error)
            add_key(faults, error.identity)
            return
        if faults:
            add_key(faults, content.identity)
            tally.with_warnings += 1
            content = copy_with_flags(content, flags="", warnings=" ".join(fault.check for fault in faults))
        # The later checks of deadlines and exemptions need these values, which are not stored.
        detail = Detail(
            dispensed_on(record),
            record.patient.location or "",
            record.treatment_type or "",
            record.dosage_units or "",
        )
        self.valid_records.append((pharmacy.index, record.status, content, line, detail))

    def _report(
        self, findings: Sequence[Finding], record: Record, content: Content, pharmacy: Pharmacy, line: int
    ) -> list[Fault]:
        """Add a record's findings to the status report. Return their faults, unless the checks are turned off."""
        prescription = sanitize_identifier(content.prescription_number)
        subject: Subject = "void" if record.status == "void" else "record"
        faults = [
            self.collector.note(
                finding,
                line,
                pharmacy=pharmacy.label,
                prescription=prescription,
                fill_date=content.filled_on or None,
                of=subject,
            )
            for finding in findings
        ]
        return [fault for fault in faults if fault is not None]

    def _get_or_add_pharmacy(self, dispenser: Dispenser, line: int) -> Pharmacy:
        """Return the dispenser as a pharmacy. Note its faults once, at its first record."""
        values = tuple(vars(dispenser).values())
        if values not in self.pharmacies:
            pha = to_segment("PHA", vars(dispenser), Dispenser)
            index = len(self.pharmacies)
            self.pharmacies[values] = read_pharmacy(pha, dispenser_findings(dispenser), index, line, self.collector)
            self.tallies.append(Tally())
        return self.pharmacies[values]


def parse_record_list(
    message: DispensationRecordsSubmitted, now: datetime, policy: Policy, *, sent_at: datetime | None = None
) -> ParsedSubmission:
    """Check a list of records like a file. Records with errors are reported, and left out of those to store."""
    rules = build_check_rules(policy, policy.local_date(now))
    made_at = message.created_at or sent_at  # An undated list is ordered by its timestamp, as a single record is.
    created_at = format_db_timestamp(min(made_at or now, now))
    reader = _ListReader(rules, created_at)
    for line, record in enumerate(message.records, start=1):
        reader.read(record, line)
    pharmacies = tuple(reader.pharmacies.values())
    listed, unlisted = reader.collector.split()
    report = FileReport(
        version=LIST_VERSION,
        transaction=message.transaction,
        form="records",
        pharmacies=tuple(
            tally.build_counts(pharmacy) for pharmacy, tally in zip(pharmacies, reader.tallies, strict=True)
        ),
        faults=listed,
        faults_total=reader.collector.total,
        unlisted=unlisted,
    )
    runs = group_into_runs(reader.valid_records)
    return ParsedSubmission(
        report=report,
        control_number=message.transaction,  # The sender's ID for this submission.
        created_at=created_at,
        content_digest=str(reader.digest),
        rules=rules,
        pharmacies=pharmacies,
        zero_reports=(),
        runs=runs,
        errors=tuple(reader.errors),
        patients=collect_patients(runs),
        made_at=made_at,  # Unlike ``created_at``, this is not capped at the time of receipt.
    )

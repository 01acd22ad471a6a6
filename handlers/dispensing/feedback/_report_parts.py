"""Cut a status report down to some of its pharmacies, for a contact who may see only those (rule 47)."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

from messages.asap.report import FileReport
from messages.asap.validation_errors import Fault, FaultList, pharmacy_label


def restrict_report(report: FileReport, indexes: Sequence[int], *, zero_reports: int) -> FileReport:
    """Return the report for some of its pharmacies only. Nobody may read about another pharmacy's prescriptions."""
    if len(indexes) == len(report.pharmacies):
        return report
    pharmacies = tuple(report.pharmacies[index] for index in indexes)
    labels = [pharmacy_label(pharmacy.dea, pharmacy.ncpdp, pharmacy.npi) for pharmacy in pharmacies]
    report = _restrict_faults(report, dict.fromkeys(labels))
    has_records = any(pharmacy.total for pharmacy in pharmacies)
    has_errors = any(fault.severity == "error" for fault in report.faults)
    # If there are no records, an error must belong to a zero report.
    rejected_zero_reports = 1 if has_errors and not has_records else 0
    return replace(
        report,
        pharmacies=pharmacies,
        zero_reports=zero_reports + rejected_zero_reports,
        zero_reports_in_error=rejected_zero_reports,
    )


def _restrict_faults(report: FileReport, labels: Collection[str | None]) -> FileReport:
    """Keep the faults of these pharmacies and of the whole file.

    A report lists only a limited number of faults. Those that it had to leave out take the places of the dropped ones.
    """
    own_faults = [fault for fault in report.faults if fault.pharmacy in labels or _is_about_whole_file(fault)]
    own_unlisted = {label: report.unlisted[label] for label in labels if label in report.unlisted}
    fault_list = FaultList(len(report.faults), own_faults)
    for examples, _counts in own_unlisted.values():
        for fault in examples:
            fault_list.add(fault)

    if report.unlisted:
        unlisted_count = sum(sum(unlisted.counts.values()) for unlisted in own_unlisted.values())
    else:  # A stored report does not say whose the unlisted faults are.
        unlisted_count = report.faults_total - len(report.faults)
    total = len(own_faults) + unlisted_count
    return replace(report, faults=fault_list.faults, faults_total=total, unlisted=own_unlisted)


def _is_about_whole_file(fault: Fault) -> bool:
    return not (fault.pharmacy or fault.prescription)

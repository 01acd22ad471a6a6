"""Cut a status report down to some of its pharmacies, for a contact who may see only those (rule 47)."""

from collections.abc import Collection, Sequence
from dataclasses import replace

from messages.asap.report import FileReport, PharmacyCounts
from messages.asap.validation_errors import Fault, FaultList, pharmacy_label


def restrict_report(
    report: FileReport, indexes: Sequence[int], *, zero_reports: int, rejected_voids: int = 0
) -> FileReport:
    """Return the report for some of its pharmacies only. Nobody may read about another pharmacy's prescriptions.

    ``zero_reports`` counts these pharmacies' accepted zero reports, and ``rejected_voids`` their share of ``voids_in_error``.
    """
    if len(indexes) == len(report.pharmacies):
        return report
    pharmacies = tuple(report.pharmacies[index] for index in indexes)
    labels = [pharmacy_label(pharmacy.dea, pharmacy.ncpdp, pharmacy.npi) for pharmacy in pharmacies]
    report = _restrict_faults(report, dict.fromkeys(labels))
    rejected_zero_reports = _count_rejected_zero_reports(report, pharmacies, zero_reports, rejected_voids)
    return replace(
        report,
        pharmacies=pharmacies,
        zero_reports=zero_reports + rejected_zero_reports,
        zero_reports_in_error=rejected_zero_reports,
        voids_in_error=rejected_voids,
    )


def _count_rejected_zero_reports(
    report: FileReport, pharmacies: Sequence[PharmacyCounts], accepted_zero_reports: int, rejected_voids: int
) -> int:
    """Return these pharmacies' share of the file's rejected zero reports. ``report`` has only the faults that they may see."""
    errors = [fault for fault in report.faults if fault.severity == "error"]
    if not errors:
        return 0
    # A pharmacy with neither records nor an accepted zero report has sent one that was rejected.
    count = max(sum(not pharmacy.total for pharmacy in pharmacies) - accepted_zero_reports, 0)
    has_rejected_records = rejected_voids or any(pharmacy.with_errors for pharmacy in pharmacies)
    if not has_rejected_records and any(fault.pharmacy for fault in errors):  # Such as a zero report beside records.
        count = max(count, 1)
    return min(count, report.zero_reports_in_error)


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

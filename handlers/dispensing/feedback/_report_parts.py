"""Cut a status report down to some of its pharmacies, for a contact who may see only those (rule 47)."""

from collections.abc import Collection, Sequence
from dataclasses import replace

from messages.asap.report import FileReport, PharmacyCounts
from messages.asap.validation_errors import pharmacy_label, split_faults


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
    report = _restrict_faults(report, set(labels))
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
    """Keep the faults of these pharmacies and of the whole file. Unlisted ones take the places of the dropped ones."""
    all_faults = report.all_faults
    own_faults = [
        fault for fault in all_faults if fault.pharmacy in labels or not (fault.pharmacy or fault.prescription)
    ]
    listed, unlisted = split_faults(own_faults, len(report.faults))
    unknown_count = report.faults_total - len(all_faults)  # A stored report does not say whose the unlisted faults are.
    return replace(report, faults=listed, unlisted=unlisted, faults_total=len(own_faults) + unknown_count)

"""Describe the risk indicators of a patient report whose thresholds were not reached, or may not have been.

There are three indicators (``rule``): many prescribers and pharmacies, an opioid together with a benzodiazepine, and a
high daily dose in morphine milligram equivalents (MME). An ``Assessment`` is the result for one of them. Its
``highest`` is the peak number of prescribers, days of overlap or MME per day. Unless the assessment is complete, that
is only a lower bound, so only a complete assessment may say "no" or "at most" (rule 93).
"""

from __future__ import annotations

from messages.history_report import Assessment, HistoryReport, Thresholds
from workers.patient_report.fills import is_treatment_methadone
from workers.patient_report.wording import count, format_number


def describe_not_reached(report: HistoryReport) -> list[str]:
    """Return a sentence for each indicator that is known not to be reached."""
    if report.thresholds is None:
        return []
    return [
        _describe_upper_bound(assessment, report, report.thresholds)
        for assessment in reversed(report.assessments or ())
        if assessment.result == "not_reached" and assessment.is_complete
    ]


def describe_undetermined(report: HistoryReport) -> list[str]:
    """Return a sentence for each indicator that could not be determined."""
    if report.thresholds is None:
        return []
    sentences = []
    for assessment in reversed(report.assessments or ()):
        is_uncertain = assessment.result == "cannot_tell" or not assessment.is_complete
        if is_uncertain and assessment.result != "reached":
            sentences.append(_describe_lower_bound(assessment, report.thresholds))
    return sentences


def _describe_upper_bound(assessment: Assessment, report: HistoryReport, thresholds: Thresholds) -> str:
    """Describe an indicator that is known to have stayed below its threshold."""
    if assessment.rule == "prescribers_and_dispensers":
        return (
            f"At most {_describe_providers(assessment, thresholds)}."
            if assessment.highest
            else "No prescriber or pharmacy of a monitored drug."
        )
    if assessment.rule == "opioid_with_benzodiazepine":
        return "No day with opioid and benzodiazepine."
    opioids = [fill for fill in report.fills if fill.drug_class == "opioid"]
    if not opioids and not assessment.highest:
        return "No opioid."
    sentences = []
    if assessment.highest:
        sentences.append(f"At most {format_number(assessment.highest)} MME a day (threshold {thresholds.daily_mme}).")
    # The assessment is complete, so an opioid without an MME can only be one of these two.
    drugs_without_mme = {
        "Methadone from a treatment program" if is_treatment_methadone(fill) else "Buprenorphine"
        for fill in opioids
        if not fill.mme_per_day
    }
    sentences += [f"{name} is an opioid, but has no MME." for name in sorted(drugs_without_mme)]
    return " ".join(sentences) or "No day with an opioid yet."


def _describe_lower_bound(assessment: Assessment, thresholds: Thresholds) -> str:
    if assessment.rule == "prescribers_and_dispensers":
        return (
            f"At least {_describe_providers(assessment, thresholds)}."
            if assessment.highest
            else "The number of prescribers is not known."
        )
    if assessment.rule == "opioid_with_benzodiazepine":
        return "An opioid with a benzodiazepine cannot be ruled out."
    peak = "The daily MME is not known"
    if assessment.highest:
        peak = f"A peak of at least {format_number(assessment.highest)} MME a day"
    return f"{peak} (threshold {thresholds.daily_mme})."


def _describe_providers(assessment: Assessment, thresholds: Thresholds) -> str:
    prescribers = count(int(assessment.highest), "prescriber")
    pharmacies = count(assessment.pharmacies or 0, "pharmacy", "pharmacies")
    providers = f"{prescribers} and {pharmacies}"
    threshold = f"{thresholds.prescribers} prescribers and {thresholds.pharmacies} pharmacies"
    return f"{providers} within {thresholds.window_days} days (threshold {threshold})"

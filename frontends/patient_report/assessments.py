"""Describe the risk indicators of a patient report whose thresholds were not reached, or may not have been.

There are three indicators (``rule``): many prescribers and pharmacies, an opioid together with a benzodiazepine, and a
high daily dose in morphine milligram equivalents (MME). An ``Assessment`` is the result for one of them. Its
``highest`` is the peak number of prescribers, days of overlap or MME per day. Unless the assessment is complete, that
is only a lower bound, so only a complete assessment may say "no" or give a maximum (rule 93).
"""

from frontends.patient_report.fills import is_treatment_methadone, may_be_animal
from frontends.patient_report.wording import count, format_number
from messages.history_report import Assessment, Fill, HistoryReport, Thresholds

_NOT_IN_MME = "is an opioid but is not included in the MME calculation."


def describe_not_reached(report: HistoryReport) -> list[str]:
    """Return a sentence for each indicator that is known not to be reached."""
    if report.thresholds is None:
        return []
    sentences = [
        _describe_upper_bound(assessment, report, report.thresholds)
        for assessment in reversed(report.assessments or ())
        if assessment.result == "not_reached"
    ]
    if sentences and any(map(may_be_animal, report.fills)):
        sentences.append("This leaves out what may be an animal's, which would not reach these thresholds either.")
    return sentences


def describe_undetermined(report: HistoryReport) -> list[str]:
    """Return a sentence for each indicator that could not be determined."""
    if report.thresholds is None:
        return []
    undetermined = (
        assessment for assessment in reversed(report.assessments or ()) if assessment.result == "cannot_tell"
    )
    return [_describe_lower_bound(assessment, report.thresholds) for assessment in undetermined]


def describe_provider_threshold(thresholds: Thresholds) -> str:
    """Return the threshold for prescribers and pharmacies in words. A site may count only one of the two."""
    prescribers = count(thresholds.prescribers, "prescriber") if thresholds.prescribers else ""
    pharmacies = count(thresholds.pharmacies, "pharmacy", "pharmacies") if thresholds.pharmacies else ""
    return " and ".join(filter(None, (prescribers, pharmacies)))


def _describe_upper_bound(assessment: Assessment, report: HistoryReport, thresholds: Thresholds) -> str:
    """Describe an indicator that is known to have stayed below its threshold."""
    if assessment.rule == "prescribers_and_dispensers":
        return (
            f"No more than {_describe_providers(assessment, thresholds, 'any')}."
            if assessment.highest
            else "No prescribers or pharmacies for monitored drugs."
        )
    if assessment.rule == "opioid_with_benzodiazepine":
        return "No days with both an opioid and a benzodiazepine."
    # The remaining indicator is the daily dose. A fill is a dispensed prescription.
    opioids = [fill for fill in report.fills if fill.drug_class == "opioid"]
    if not opioids and not assessment.highest:
        return "No opioid fills."
    sentences = []
    if assessment.highest:
        sentences.append(
            f"The peak dose was {format_number(assessment.highest)} MME/day (threshold: {thresholds.daily_mme})."
        )
    if any(map(_is_buprenorphine, opioids)):
        sentences.append(f"Buprenorphine {_NOT_IN_MME}")
    if any(map(is_treatment_methadone, opioids)):
        sentences.append(f"Methadone from a treatment program {_NOT_IN_MME}")
    return " ".join(sentences) or "No days with an opioid supply so far."


def _is_buprenorphine(fill: Fill) -> bool:
    """Recognize an injection too, which has no daily dose. Its MME is 0, whereas that of an unknown dose is None."""
    has_zero_mme = fill.mme_per_day == 0 and not is_treatment_methadone(fill)
    return has_zero_mme or (not fill.mme_per_day and "buprenorphine" in fill.drug.casefold())


def _describe_lower_bound(assessment: Assessment, thresholds: Thresholds) -> str:
    if assessment.rule == "prescribers_and_dispensers":
        return (
            f"At least {_describe_providers(assessment, thresholds, 'one')}."
            if assessment.highest
            else "The number of prescribers is unknown."
        )
    if assessment.rule == "opioid_with_benzodiazepine":
        return "An opioid and benzodiazepine overlap cannot be ruled out."
    peak = "The daily MME is unknown"
    if assessment.highest:
        peak = f"The peak dose was at least {format_number(assessment.highest)} MME/day"
    return f"{peak} (threshold: {thresholds.daily_mme})."


def _describe_providers(assessment: Assessment, thresholds: Thresholds, determiner: str) -> str:
    prescribers = count(int(assessment.highest), "prescriber")
    pharmacies = count(assessment.pharmacies or 0, "pharmacy", "pharmacies")
    providers = f"{prescribers} and {pharmacies}"
    threshold = describe_provider_threshold(thresholds)
    return f"{providers} in {determiner} {thresholds.window_days}-day period (threshold: {threshold})"

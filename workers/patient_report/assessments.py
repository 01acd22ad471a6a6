"""Word the assessments of a report. Only a complete one that was not reached may say "no" or "at most" (rule 93)."""

from __future__ import annotations

from messages.history_report import Assessment, HistoryReport, Thresholds
from workers.patient_report.fills import is_treatment
from workers.patient_report.wording import count, number


def not_reached(report: HistoryReport) -> list[str]:
    """Return a sentence for each indicator that is known not to be reached."""
    if (limits := report.thresholds) is None:
        return []
    found = (one for one in reversed(report.assessments or ()) if one.result == "not_reached" and one.is_complete)
    return [_at_most(one, report, limits) for one in found]


def cannot_tell(report: HistoryReport) -> list[str]:
    """Return a sentence for each indicator that may be reached or not."""
    if (limits := report.thresholds) is None:
        return []
    found = (one for one in reversed(report.assessments or ()) if one.result != "reached")
    return [_at_least(one, limits) for one in found if one.result == "cannot_tell" or not one.is_complete]


def _at_most(one: Assessment, report: HistoryReport, limits: Thresholds) -> str:
    if one.rule == "prescribers_and_dispensers":
        return f"At most {_people(one, limits)}." if one.highest else "No prescriber or pharmacy of a monitored drug."
    if one.rule == "opioid_with_benzodiazepine":
        return "No day with opioid and benzodiazepine."
    opioids = [fill for fill in report.fills if fill.drug_class == "opioid"]
    if not opioids and not one.highest:
        return "No opioid."
    highest = [f"At most {number(one.highest)} MME a day (threshold {limits.daily_mme})."] if one.highest else []
    without_mme = {
        "Methadone from a treatment program" if is_treatment(fill) else "Buprenorphine"
        for fill in opioids
        if not fill.mme_per_day
    }
    apart = [f"{name} is an opioid, but has no MME." for name in sorted(without_mme)]
    return " ".join(highest + apart) or "No day with an opioid yet."


def _at_least(one: Assessment, limits: Thresholds) -> str:
    if one.rule == "prescribers_and_dispensers":
        return f"At least {_people(one, limits)}." if one.highest else "The number of prescribers is not known."
    if one.rule == "opioid_with_benzodiazepine":
        return "An opioid with a benzodiazepine cannot be ruled out."
    known = f"A peak of at least {number(one.highest)} MME a day" if one.highest else "The daily MME is not known"
    return f"{known} (threshold {limits.daily_mme})."


def _people(one: Assessment, limits: Thresholds) -> str:
    people = f"{count(int(one.highest), 'prescriber')} and {count(one.pharmacies or 0, 'pharmacy', 'pharmacies')}"
    threshold = f"{limits.prescribers} prescribers and {limits.pharmacies} pharmacies"
    return f"{people} within {limits.window_days} days (threshold {threshold})"

"""Join each indicator of a patient report with the fills that caused it, and sum up those that lie in the past."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date

from frontends.patient_report.rows import Row
from frontends.patient_report.timeline import (
    CLASSES,
)
from frontends.patient_report.wording import count, format_date_without_current_year, format_period, readable
from messages.history_report import (
    HistoryReport,
    Indicator,
    Prescriber,
)
from messages.values.alert_gaps import is_short_gap


@dataclass(frozen=True, slots=True)
class Finding:
    """One indicator with the fills that caused it. ``is_now``: the threshold is reached today."""

    indicator: Indicator
    causes: Sequence[Row]
    is_now: bool

    @property
    def prescribers(self) -> int:
        """Return how many prescribers these fills have. An indicator counts the people under one number once."""
        if self.indicator.rule == "prescribers_and_dispensers":
            return int(self.indicator.value)
        return len({row.prescriber.no for row in self.causes})

    @property
    def pharmacies(self) -> int:
        """Return how many pharmacies dispensed them. An older saved report has no count."""
        return self.indicator.pharmacies or len({row.pharmacy.no for row in self.causes})

    @property
    def by_prescriber(self) -> Mapping[str, int]:
        """Return the number of fills of each prescriber, the most first. Equal names are followed by the DEA number and NPI."""
        names = {row.prescriber.no: row.prescriber.name.casefold() for row in self.causes}
        shared_names = {name for name, prescribers in Counter(names.values()).items() if prescribers > 1}
        fill_counts = Counter(
            _name_with_numbers(row.prescriber) if names[row.prescriber.no] in shared_names else row.prescriber.name
            for row in self.causes
        )
        return {name: fill_counts[name] for name in sorted(fill_counts, key=lambda name: (-fill_counts[name], name))}


@dataclass(frozen=True, slots=True)
class EarlierFinding:
    """All past periods in which one rule's threshold was reached."""

    highest: Finding
    """The period with the highest value, or the latest of those. For an overlap, it is the latest period."""
    days: str
    """When the threshold was reached, in words."""


def is_current_warning(indicator: Indicator, report: HistoryReport) -> bool:
    """Return whether a threshold is still reached on the day of the report."""
    return indicator.last_day >= report.made_on


def build_findings(report: HistoryReport, rows: Sequence[Row]) -> list[Finding]:
    """Return the indicators: those of today first, then the latest."""
    rows_by_number = {row.fill.no: row for row in rows}
    findings = []
    for indicator in report.indicators or ():
        causes = _interleave_drugs([rows_by_number[fill_number] for fill_number in indicator.fills])
        findings.append(Finding(indicator, causes, is_now=is_current_warning(indicator, report)))
    return sorted(findings, key=lambda finding: (not finding.is_now, -finding.indicator.day.toordinal()))


def _interleave_drugs(rows: Sequence[Row]) -> list[Row]:
    """Put one fill of each drug first, because a sentence names four at most."""
    seen_drugs: list[str] = []
    rank_within_drug = {}
    for row in rows:
        seen_drugs.append(row.fill.drug)
        rank_within_drug[row.fill.no] = seen_drugs.count(row.fill.drug)
    return sorted(rows, key=lambda row: (rank_within_drug[row.fill.no], CLASSES.index(row.fill.drug_class)))


def summarize_earlier(all_findings: Sequence[Finding], *, from_on: date, today: date) -> list[EarlierFinding]:
    """Return one summary for each rule whose threshold was reached before today. ``from_on`` begins the report's period."""
    findings_by_rule: dict[str, list[Finding]] = defaultdict(list)
    for finding in all_findings:
        if not finding.is_now:
            findings_by_rule[finding.indicator.rule].append(finding)
    summaries = []
    for rule, findings in findings_by_rule.items():
        highest = findings[0]
        if rule != "opioid_with_benzodiazepine":  # The value of an overlap is only its length.
            highest = max(findings, key=lambda finding: finding.indicator.value)
        indicators = [finding.indicator for finding in findings]
        summaries.append(EarlierFinding(highest, describe_days(indicators, from_on, today)))
    return summaries


def _name_with_numbers(prescriber: Prescriber) -> str:
    numbers = {"DEA": prescriber.dea, "NPI": prescriber.npi}
    labels = [f"{kind} {number}" for kind, number in numbers.items() if number]
    return f"{readable(prescriber.name)} [{', '.join(labels)}]" if labels else prescriber.name


def describe_days(indicators: Iterable[Indicator], report_from_on: date, today: date) -> str:
    """Write when one rule's threshold was reached, such as "on 150 days from July 10 to December 11".

    Short gaps do not end a period. If there are several periods, the latest is named.
    """
    ordered = sorted(indicators, key=lambda indicator: indicator.day)
    first_on = ordered[0].day
    last_on = ordered[-1].last_day
    perhaps_before = " and possibly earlier" if first_on == report_from_on else ""
    if len(ordered) == 1:
        return format_period(first_on, last_on, today) + perhaps_before
    days = sum((indicator.last_day - indicator.day).days + 1 for indicator in ordered)
    text = (
        f"on {count(days, 'day')} from {format_date_without_current_year(first_on, today)} to "
        f"{format_date_without_current_year(last_on, today)}{perhaps_before}"
    )
    period_starts = _find_period_starts(ordered)
    if len(period_starts) == 1:
        return text
    return f"{text}, in {count(len(period_starts), 'period')} (most recently {format_period(period_starts[-1], last_on, today)})"


def _find_period_starts(ordered: Iterable[Indicator]) -> list[date]:
    starts = []
    last_on = date.min
    for indicator in ordered:
        if not is_short_gap(last_on, indicator.day):
            starts.append(indicator.day)
        last_on = indicator.last_day
    return starts

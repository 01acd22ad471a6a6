"""Describe what a patient report may be missing. Every format of the report shows this first.

A *similar person* is a patient whose records may belong to the same person, but are not in the report. ``complete_to``
is the time up to which the report includes all received records.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from frontends.patient_report.wording import count, format_inline_date, format_timestamp
from messages.history import Period
from messages.history_report import CAUTION_AGE_MAX, Caution, HistoryReport, ListedPerson, Pharmacy, Similar

_LATE_DAYS: Final = 3
"""A pharmacy is named once this many days are unreported. A closed weekend accounts for two."""
_PERIODS_NAMED: Final = 6
"""A pharmacy that sends no zero reports has up to a hundred periods a year, which would bury its row."""


@dataclass(frozen=True, slots=True)
class LatePharmacy:
    """A pharmacy of this patient whose newest fills may be missing."""

    pharmacy: Pharmacy
    days: int
    """The number of unreported days before the day of the report."""


def late_pharmacies(report: HistoryReport) -> Iterator[LatePharmacy]:
    """Yield the pharmacies that have not reported the last days of the period, for reports from before release 0.7.0."""
    for pharmacy in report.pharmacies:
        if pharmacy.overdue_days is not None:  # Newer reports have a caution instead.
            continue
        # ``reported_to`` ends the days that were reported without a gap. After a gap, which has its own warning,
        # ``resumed_to`` is the latest reported day.
        last_reported_on = pharmacy.resumed_to or pharmacy.reported_to
        if last_reported_on is not None and last_reported_on < report.period.to_on:
            days = (report.made_on - last_reported_on).days - 1
            if days >= _LATE_DAYS:
                yield LatePharmacy(pharmacy.model_copy(update={"reported_to": last_reported_on}), days)


def describe_reported_days(pharmacy: Pharmacy) -> str:
    """Return the text for a pharmacy's row, such as "Reported through Jul 1, 2026, except Jun 2, 2026", or an empty text."""
    periods = pharmacy.missing_periods or ()
    # A report from before release 0.8.0 does not say which days were skipped.
    through = (pharmacy.resumed_to if periods else None) or pharmacy.reported_to
    if through is None:
        return f"Data is missing for {_describe_periods(periods)}" if periods else ""
    text = f"Reported through {format_inline_date(through)}"
    exceptions = [period for period in periods if period.from_on <= through]
    return f"{text}, except {_describe_periods(exceptions)}" if exceptions else text


def list_older_missing_days(report: HistoryReport) -> Iterator[str]:
    """Yield a sentence about each pharmacy's days that are too old for a caution, for formats that have no row for it."""
    for pharmacy in report.pharmacies:
        older = [
            period for period in pharmacy.missing_periods or () if period.from_on < report.made_on - CAUTION_AGE_MAX
        ]
        if older:
            yield f"Data from {pharmacy.name} is missing for {_describe_periods(older)}.".replace("\u00a0", " ")


def _describe_periods(periods: Sequence[Period]) -> str:
    """Name the most recent periods, and say when the others begin. A single other one is shorter to name."""
    earlier = periods[:-_PERIODS_NAMED] if len(periods) > _PERIODS_NAMED + 1 else ()
    texts = [_format_period(period) for period in periods[len(earlier) :]]
    if earlier:
        texts.append(f"and {count(len(earlier), 'earlier period')} from {format_inline_date(earlier[0].from_on)} on")
    return "; ".join(texts)


def _format_period(period: Period) -> str:
    first, last = format_inline_date(period.from_on), format_inline_date(period.to_on)
    return first if period.from_on == period.to_on else f"{first} to {last}"


def list_similar_persons(
    report: HistoryReport, listed: Sequence[ListedPerson] = ()
) -> Sequence[Similar | ListedPerson]:
    """Return the people who may be the same patient. A report without fills has no patient, so its reply lists them."""
    return (report.patient.similar or ()) if report.patient else listed


def is_weak_match(person: Similar | ListedPerson) -> bool:
    """Return whether a similar person is probably somebody else, and so no reason for a caution (rule 85)."""
    return person.likeness == "weak"


def describe_cutoff(report: HistoryReport) -> str:
    """Say up to when the report is complete. Only the caution ``records_pending`` says that this is too long ago."""
    return f"This report includes records received through {format_timestamp(report.complete_to)}."


def list_cautions(report: HistoryReport, listed: Sequence[ListedPerson] = ()) -> list[Caution]:
    """Return the report's warnings, and those that its other fields imply.

    ``listed`` are the similar persons that the reply names next to the report. Reports of version 0.1.0 have no
    warnings, and treated an unknown drug as harmless.
    """
    implied = {}
    if _predates_assessments(report):
        implied["not_assessed"] = (
            "This report was generated by an earlier version of the system and may be missing doses, overlaps and older fills. "
            "Please run a new search."
        )
    if not all(map(is_weak_match, list_similar_persons(report, listed))):
        implied["similar_persons"] = "Fills for a patient with similar details are not included in this report."
    if _is_of_first_release(report) and report.complete_to < report.made_at:
        implied["records_pending"] = (
            "The most recent records are not included in this report yet. Please search again later."
        )
    existing_codes = {caution.code for caution in report.cautions}
    return [
        *report.cautions,
        *(Caution(code=code, text=text) for code, text in implied.items() if code not in existing_codes),
    ]


def _predates_assessments(report: HistoryReport) -> bool:
    """Return whether the report has risk thresholds, but is too old to say whether each was reached."""
    return report.thresholds is not None and report.assessments is None


def _is_of_first_release(report: HistoryReport) -> bool:
    """Return whether version 0.1.0 made the report. Later reports have assessments, or at least an empty list of cautions."""
    return report.assessments is None and (report.thresholds is not None or "cautions" not in report.model_fields_set)


def list_notices(report: HistoryReport) -> list[str]:
    """Return the report's standard notices, without the warnings that they repeat for older clients."""
    caution_texts = {caution.text for caution in report.cautions}
    return [text for text in report.notices if text not in caution_texts]


def has_mme(report: HistoryReport) -> bool:
    """Return whether the report shows morphine milligram equivalents (MME).

    It does not for some roles (rule 98) or for animals.
    """
    return report.thresholds is not None and (report.patient is None or report.patient.animal_name is None)

"""Describe what a patient report may be missing. Every format of the report shows this first.

A *caution* is a data quality warning. A *similar person* is a patient whose records may belong to the same person, but
are not in the report. ``complete_to`` is the time up to which the report includes all received records.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from messages.history_report import Caution, HistoryReport, ListedPerson, Pharmacy, Similar
from workers.patient_report.wording import format_inline_date

_LATE_DAYS: Final = 3
"""A pharmacy is named once this many days are unreported. A closed weekend accounts for two."""


@dataclass(frozen=True, slots=True)
class LatePharmacy:
    """A pharmacy of this patient whose newest fills may be missing."""

    pharmacy: Pharmacy
    days: int
    """The number of unreported days before the day of the report."""


def late_pharmacies(report: HistoryReport) -> Iterator[LatePharmacy]:
    """Yield the pharmacies that have not reported the last days of the period."""
    for pharmacy in report.pharmacies:
        # ``reported_to`` ends the days that were reported without a gap. After a gap, which has its own warning,
        # ``resumed_to`` is the latest reported day.
        last_reported_on = pharmacy.resumed_to or pharmacy.reported_to
        if last_reported_on is not None and last_reported_on < report.period.to_on:
            days = (report.made_on - last_reported_on).days - 1
            if days >= _LATE_DAYS:
                yield LatePharmacy(pharmacy.model_copy(update={"reported_to": last_reported_on}), days)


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
    complete_to = report.complete_to
    return f"This report has the records received up to {format_inline_date(complete_to.date())} at\u00a0{complete_to:%H:%M}."


def list_cautions(report: HistoryReport, listed: Sequence[ListedPerson] = ()) -> list[Caution]:
    """Return the report's warnings, and those that its other fields imply.

    ``listed`` are the similar persons that the reply names next to the report. Reports of version 0.1.0 have no
    warnings, and treated an unknown drug as harmless.
    """
    implied = {}
    if report.thresholds is not None and report.assessments is None:
        implied["not_assessed"] = (
            "An earlier version made this report. It may lack doses, overlaps and older supplies. Ask for a new one."
        )
    if not all(map(is_weak_match, list_similar_persons(report, listed))):
        implied["similar_persons"] = "Fills of a similar person are not in this report."
    if _is_of_first_release(report) and report.complete_to < report.made_at:
        implied["records_pending"] = "The newest records are not in this report yet. Ask again in a few minutes."
    existing_codes = {caution.code for caution in report.cautions}
    return [
        *report.cautions,
        *(Caution(code=code, text=text) for code, text in implied.items() if code not in existing_codes),
    ]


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

"""Name what a report lacks. Every form of the report says this before anything else."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from messages.history_report import Caution, HistoryReport, ListedPerson, Pharmacy, Similar
from workers.patient_report.wording import inline

_LATE_DAYS: Final = 3
"""A pharmacy that has not reported for so many days is named. A closed weekend is two."""


@dataclass(frozen=True, slots=True)
class LatePharmacy:
    """A pharmacy of this patient whose newest fills may be missing."""

    pharmacy: Pharmacy
    days: int


def late_pharmacies(report: HistoryReport) -> Iterator[LatePharmacy]:
    """Yield the pharmacies that have not reported the last days of the period."""
    for pharmacy in report.pharmacies:
        last_reported_on = pharmacy.resumed_to or pharmacy.reported_to  # Skipped days have their own caution.
        if last_reported_on is not None and last_reported_on < report.period.to_on:
            days = (report.made_on - last_reported_on).days - 1
            if days >= _LATE_DAYS:
                yield LatePharmacy(pharmacy.model_copy(update={"reported_to": last_reported_on}), days)


def similar_to(report: HistoryReport, listed: Sequence[ListedPerson] = ()) -> Sequence[Similar | ListedPerson]:
    """Return who may be the same patient. Beside a report without fills they are ``listed`` in the answer."""
    return (report.patient.similar or ()) if report.patient else listed


def is_weak(person: Similar | ListedPerson) -> bool:
    """Return whether a similar person is probably somebody else, and so no reason for a caution (rule 85)."""
    return person.likeness == "weak"


def included(report: HistoryReport) -> str:
    """Say up to when the report is complete. Only the caution ``records_pending`` says that this is too long ago."""
    at = report.complete_to
    return f"This report has the records received up to {inline(at.date())} at\u00a0{at:%H:%M}."


def cautions_of(report: HistoryReport, listed: Sequence[ListedPerson] = ()) -> list[Caution]:
    """Return the cautions of a report, and those that its other fields imply.

    Reports of version 0.1.0 have no cautions, and took an unknown drug for a harmless one.
    """
    implied = {}
    if report.thresholds is not None and report.assessments is None:
        implied["not_assessed"] = (
            "An earlier version made this report. It may lack doses, overlaps and older supplies. Ask for a new one."
        )
    if not all(map(is_weak, similar_to(report, listed))):
        implied["similar_persons"] = "Fills of a similar person are not in this report."
    if _is_of_first_release(report) and report.complete_to < report.made_at:
        implied["records_pending"] = "The newest records are not in this report yet. Ask again in a few minutes."
    given = {one.code for one in report.cautions}
    return [*report.cautions, *(Caution(code=code, text=text) for code, text in implied.items() if code not in given)]


def _is_of_first_release(report: HistoryReport) -> bool:
    """Tell a report of version 0.1.0. Later ones have assessments, or for other readers at least an empty list of cautions."""
    return report.assessments is None and (report.thresholds is not None or "cautions" not in report.model_fields_set)


def notices_of(report: HistoryReport) -> list[str]:
    """Return the standing texts of a report. For older clients they repeat the cautions, which are left out here."""
    said = {one.text for one in report.cautions}
    return [text for text in report.notices if text not in said]


def has_mme(report: HistoryReport) -> bool:
    """Return whether the report gives daily amounts. Some readers get none (rule 98), and animals have none."""
    return report.thresholds is not None and (report.patient is None or report.patient.animal_name is None)

"""Build the rows of a patient report's table, with the remarks on each fill."""

from collections.abc import Sequence
from dataclasses import dataclass

from frontends.patient_report._daily_doses import DayRange
from frontends.patient_report.fills import (
    is_superseded,
    may_be_animal,
    name_animals,
    remarks,
)
from frontends.patient_report.wording import format_number
from messages.history_report import (
    Fill,
    HistoryReport,
    Pharmacy,
    Prescriber,
)


@dataclass(frozen=True, slots=True)
class Row:
    """One row of the table: a fill with its prescriber, its pharmacy and its remarks."""

    fill: Fill
    prescriber: Prescriber
    pharmacy: Pharmacy
    note: str
    animal: str = ""
    """The animal for which it was filled, if the report is about several."""


def build_rows(report: HistoryReport, overlaps: Sequence[DayRange]) -> list[Row]:
    """Return a row for each fill. ``overlaps`` are the runs of days with both an opioid and a benzodiazepine."""
    prescribers = {prescriber.no: prescriber for prescriber in report.prescribers}
    pharmacies = {pharmacy.no: pharmacy for pharmacy in report.pharmacies}
    animals = name_animals(report)
    return [
        Row(
            fill,
            prescribers[fill.prescriber],
            pharmacies[fill.pharmacy],
            _build_note(fill, report, overlaps),
            animal=animals.get(fill.no, ""),
        )
        for fill in report.fills
    ]


def _build_note(fill: Fill, report: HistoryReport, overlaps: Sequence[DayRange]) -> str:
    """Return the remarks on a fill, including its part in a high dose or in an opioid-benzodiazepine overlap."""
    high_doses = [
        indicator.value
        for indicator in report.indicators or ()
        if indicator.rule == "daily_mme" and fill.no in indicator.fills
    ]
    notes = list(remarks(fill, report))
    if high_doses and max(high_doses) != fill.mme_per_day:
        notes.append(f"contributes to a total of {format_number(max(high_doses))} MME/day")
    can_overlap = fill.drug_class in ("opioid", "benzodiazepine") and not (is_superseded(fill) or may_be_animal(fill))
    if can_overlap and any(fill.starts_on <= run.last and run.first <= fill.ends_on for run in overlaps):
        notes.append("opioid/benzodiazepine overlap")
    if fill.payment == "Private pay":
        notes.append("private pay")
    text = ", ".join(dict.fromkeys(notes))
    return text[:1].upper() + text[1:]

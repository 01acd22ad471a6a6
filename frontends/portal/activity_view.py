"""Prepare the heading and the rows of the page for a report on a prescriber or pharmacy."""

from collections import Counter
from collections.abc import Sequence
from functools import cache
from typing import Final, NamedTuple

from frontends.patient_report import fills, wording
from messages.history_report import Fill, HistoryReport, Pharmacy, Prescriber

_NAMED_MAX: Final = 3
"""A hospital's number can have hundreds of prescribers. The heading names the most frequent, and the rows name all."""


class ActivityRow(NamedTuple):
    """A fill, with the texts of its cells."""

    fill: Fill
    filled_on: str
    written_on: str
    patient: str
    born_on: str
    prescriber: str
    pharmacy: str
    remarks: str


def build_rows(report: HistoryReport) -> list[ActivityRow]:
    """Return a row for each fill. A page has thousands, so each date and name is formatted only once."""
    format_day = cache(wording.format_inline_date)
    patients = {patient.no: patient for patient in report.patients or ()}
    patient_names = {number: wording.patient_name(patient) for number, patient in patients.items()}
    prescribers = _label_registrants(report.prescribers)
    pharmacies = _label_registrants(report.pharmacies)
    return [
        ActivityRow(
            fill=fill,
            filled_on=format_day(fill.filled_on),
            written_on="unknown" if "written_on_unknown" in fill.marks else format_day(fill.written_on),
            patient=patient_names[fill.identity],
            born_on=format_day(patients[fill.identity].date_of_birth),
            prescriber=wording.readable(fill.prescriber_name) if fill.prescriber_name else prescribers[fill.prescriber],
            pharmacy=pharmacies[fill.pharmacy],
            remarks=", ".join(fills.remarks(fill, report)),
        )
        for fill in report.fills
    ]


def _label_registrants(registrants: Sequence[Prescriber | Pharmacy]) -> dict[int, str]:
    """Return the names by list number. Namesakes, such as the branches of a chain, also get their DEA number or NPI."""
    names = {registrant.no: wording.readable(registrant.name) for registrant in registrants}
    counts = Counter(names.values())
    for registrant in registrants:
        if counts[names[registrant.no]] > 1 and (number := registrant.dea or registrant.npi):
            names[registrant.no] += f" ({number})"
    return names


def describe_reported_prescribers(rows: list[ActivityRow]) -> str:
    """Return the names that pharmacies reported for a number that no account has, such as "Joel Ash (3 fills)"."""
    counts = Counter(row.prescriber for row in rows)
    texts = [f"{name} ({wording.count(number, 'fill')})" for name, number in counts.most_common(_NAMED_MAX)]
    if len(counts) > _NAMED_MAX:
        texts.append(f"and {wording.count(len(counts) - _NAMED_MAX, 'other name')}")
    return ", ".join(texts)


def describe_totals(report: HistoryReport) -> str:
    """Return the totals of this page. One patient may have several name variants, so the patients are counted by name."""
    summary = report.summary
    names = {
        (patient.last_name, patient.first_name, patient.date_of_birth, patient.animal_name)
        for patient in report.patients or ()
    }
    is_pharmacy = (report.subject or "").startswith("pharmacy ")
    totals = (
        wording.count(summary.fills, "fill"),
        wording.count(summary.prescriptions, "prescription"),
        wording.count(len(names), "patient name"),
        wording.count(summary.prescribers, "prescriber")
        if is_pharmacy
        else wording.count(summary.pharmacies, "pharmacy", "pharmacies"),
        wording.count(summary.private_pay, "private pay fill"),
    )
    return ", ".join(totals)

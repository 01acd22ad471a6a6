"""Print the answers of `pmp history`: patient reports, lists of matching people, and a prescriber's or pharmacy's fills.

A fill is the record of one dispensed prescription. MME is the dose in morphine milligram equivalents. The wording comes from
``workers.patient_report``, so that the terminal shows the same text as the portal.
"""

from __future__ import annotations

from collections.abc import Sequence

from messages.history import Animal, Criteria
from messages.history_report import Fill, HistoryAnswer, HistoryReport, ListedPerson
from workers.cli.output import counted, hint, print_list, print_table, say, say_folded
from workers.patient_report.fills import amount, dose, drug_name, has_days, has_end
from workers.patient_report.gaps import cautions_of, included, notices_of
from workers.patient_report.page import differences, report_summary
from workers.patient_report.view import Row, view
from workers.patient_report.wording import among_listed, brief, inline, patient_name, readable, sex


def print_candidates(answer: HistoryAnswer, criteria: Criteria) -> None:
    """Print the numbered list of people who may be the requested patient."""

    def compare_with_request(person: ListedPerson) -> str:
        return "same" if person.is_exact else f"other {differences(person, criteria)}"

    print_list(
        "Which patient is it?",
        answer.persons,
        {
            "no": lambda person: person.no,
            "name": patient_name,
            "born": lambda person: inline(person.date_of_birth),
            "sex": lambda person: sex(person.gender),
            "town": lambda person: readable(person.town),
            "compared with your request": compare_with_request,
        },
        json=False,
    )
    for person in answer.persons:
        relation_to_others = among_listed(person)
        if relation_to_others:
            say_folded(f"{person.no}. {relation_to_others}")
    if answer.text:
        hint(answer.text)


def print_missing_report(answer: HistoryAnswer, criteria: Criteria) -> None:
    """Explain why an answer has no report."""
    patient = f"{criteria.first_name} {criteria.last_name}, born {inline(criteria.date_of_birth)}"
    if answer.animal is not None:
        patient = f"an animal of {patient}"
    say(f"Nobody found for {patient}." if answer.outcome == "no-data" else f"There is no report for {patient}.")
    if answer.text:
        say_folded(answer.text)


def print_patient_report(report: HistoryReport, candidates: Sequence[ListedPerson], animal: Animal | None) -> None:
    """Print a report's summary, its fills as a table, the alerts that users posted, and who viewed the patient's data."""
    _print_summary(report_summary(report, candidates, animal))
    report_view = view(report)  # the fills in display order, in groups
    rows = [
        _format_patient_row(row, with_dose=report_view.is_clinical) for _, group in report_view.groups for row in group
    ]
    columns = ("no", "filled", "drug", "qty", "days", "until", "MME a day", "prescriber", "pharmacy", "note")
    print_table(counted(len(rows), "fill"), columns, rows)
    for alert in report.alerts or ():
        say_folded(f"Alert of {inline(alert.posted_at.date())} by {alert.author} ({alert.concern}): {alert.text}")
    if report.access is not None:  # Only the patient's own copy has the access log.
        say()
        access_rows = [(inline(entry.at.date()), entry.name, entry.role, entry.on_behalf_of) for entry in report.access]
        print_table("Who looked", ("day", "name", "role", "on behalf of"), access_rows, empty="nobody")
    _print_notices(report)


def _print_summary(summary: str) -> None:
    """Print each line wrapped to the terminal, keeping its indentation."""
    for line in summary.splitlines():
        if not line:
            say()
            continue
        text = line.lstrip()
        say_folded(text, indent=line.removesuffix(text), rest=" " * 16)
    say()


def _print_notices(report: HistoryReport) -> None:
    say()
    for notice in notices_of(report):
        say_folded(notice)


def _format_patient_row(row: Row, *, with_dose: bool) -> tuple[object, ...]:
    fill = row.fill
    return (
        fill.no,
        inline(fill.filled_on),
        drug_name(fill),
        amount(fill),
        fill.days_supply if has_days(fill) else "unknown",
        brief(fill.ends_on) if has_end(fill) else "unknown",
        dose(fill) if with_dose else "",
        readable(row.prescriber.name),
        readable(row.pharmacy.name),
        row.note,
    )


def print_activity_report(report: HistoryReport) -> None:
    """Print the fills of a prescriber or a pharmacy, newest first."""
    period = f"{inline(report.period.from_on)} to {inline(report.period.to_on)}"
    columns = ("no", "filled", "patient", "born", "drug", "qty", "days", "prescription", "prescriber", "pharmacy")
    rows = [_format_activity_row(report, fill) for fill in report.fills]
    print_table(f"{counted(len(rows), 'fill')} of {report.subject}, {period}", columns, rows)
    for data_warning in cautions_of(report):
        say_folded(data_warning.text)
    say_folded(included(report))
    _print_notices(report)


def _format_activity_row(report: HistoryReport, fill: Fill) -> tuple[object, ...]:
    # A fill refers to its patient, prescriber and pharmacy by their positions in the report's lists, starting at 1.
    patient = (report.patients or ())[fill.identity - 1]
    prescriber = report.prescribers[fill.prescriber - 1]
    pharmacy = report.pharmacies[fill.pharmacy - 1]
    return (
        fill.no,
        inline(fill.filled_on),
        patient_name(patient),
        inline(patient.date_of_birth),
        drug_name(fill),
        amount(fill),
        fill.days_supply if has_days(fill) else "unknown",
        fill.prescription_number,
        readable(prescriber.name),
        readable(pharmacy.name),
    )

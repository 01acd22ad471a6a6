"""Print the answers of `pmp history`: patient reports, lists of matching people, and a prescriber's or pharmacy's fills.

The wording comes from ``frontends.patient_report``, so that the terminal shows the same text as the portal.
"""

from collections.abc import Sequence

from frontends.cli.output import print_line, print_list, print_table, print_wrapped
from frontends.command_support.terminal import print_stderr
from frontends.patient_report.fills import amount, drug_name, format_mme_cell, has_days, has_known_end, list_unmatched
from frontends.patient_report.gaps import describe_cutoff, list_cautions, list_notices, list_older_missing_days
from frontends.patient_report.page import describe_differences, report_summary
from frontends.patient_report.rows import Row
from frontends.patient_report.view import build_view
from frontends.patient_report.wording import (
    among_listed,
    format_inline_date,
    format_month_day,
    patient_name,
    readable,
    sex,
)
from handlers.program.dates import format_count
from messages.history import Animal, Criteria
from messages.history_report import Fill, HistoryAnswer, HistoryReport, ListedPerson


def print_candidates(answer: HistoryAnswer, criteria: Criteria) -> None:
    """Print the numbered list of people who may be the requested patient."""

    def compare_with_request(person: ListedPerson) -> str:
        return "same" if person.is_exact else f"different {describe_differences(person, criteria)}"

    print_list(
        "Select the patient",
        answer.persons,
        {
            "no": lambda person: person.no,
            "name": patient_name,
            "date of birth": lambda person: format_inline_date(person.date_of_birth),
            "sex": lambda person: sex(person.gender),
            "city": lambda person: readable(person.town),
            "compared with your request": compare_with_request,
        },
        json=False,
    )
    for person in answer.persons:
        if person.addresses:
            print_wrapped(f"{person.no}. Addresses: {'; '.join(person.addresses)}.")
        # This is a sentence on how the person compares with the other candidates, or empty.
        relation_to_others = among_listed(person)
        if relation_to_others:
            print_wrapped(f"{person.no}. {relation_to_others}")
    if answer.text:
        print_stderr(answer.text)


def print_missing_report(answer: HistoryAnswer, criteria: Criteria) -> None:
    """Explain why an answer has no report."""
    patient = f"{criteria.first_name} {criteria.last_name}, born {format_inline_date(criteria.date_of_birth)}"
    if answer.animal is not None:
        patient = f"an animal owned by {patient}"
    print_line(
        f"No matching patient was found for {patient}."
        if answer.outcome == "no-data"
        else f"There is no report for {patient}."
    )
    if answer.text:
        print_wrapped(answer.text)


def print_patient_report(report: HistoryReport, candidates: Sequence[ListedPerson], animal: Animal | None) -> None:
    """Print a report's summary, its fills as a table, the alerts that users posted, and who viewed the patient's data."""
    _print_summary(report_summary(report, candidates, animal))
    report_view = build_view(report)  # the fills in display order, in groups
    # ``is_clinical`` says whether the report shows doses in MME. The label of each group is not printed.
    rows = [
        _format_patient_row(row, with_dose=report_view.is_clinical) for _, group in report_view.groups for row in group
    ]
    columns = ("no", "filled", "drug", "qty", "days", "supply ends", "MME/day", "prescriber", "pharmacy", "note")
    print_table(format_count(len(rows), "fill"), columns, rows)
    for sentence in list_older_missing_days(report):
        print_wrapped(sentence)
    for alert in report.alerts or ():
        print_wrapped(
            f"Patient alert posted on {format_inline_date(alert.posted_at.date())} by "
            f"{alert.author} ({alert.concern}): {alert.text}"
        )
    if report.access is not None:  # Only an administrator's report and the patient's own copy have the access log.
        print_line()
        access_rows = [
            (
                format_inline_date(entry.at.date()),
                entry.name,
                f"{entry.role} (office work, no report)" if entry.is_office_work else entry.role,
                entry.on_behalf_of,
            )
            for entry in report.access
        ]
        print_table("Who accessed these records", ("date", "name", "role", "on behalf of"), access_rows, empty="no one")
    _print_notices(report)


def _print_summary(summary: str) -> None:
    """Print each line wrapped to the terminal, keeping its indentation."""
    for line in summary.splitlines():
        if not line:
            print_line()
            continue
        text = line.lstrip()
        # ``rest`` indents the continuation of a wrapped line.
        print_wrapped(text, indent=line.removesuffix(text), rest=" " * 22)
    print_line()


def _print_notices(report: HistoryReport) -> None:
    print_line()
    for notice in list_notices(report):
        print_wrapped(notice)


def _format_patient_row(row: Row, *, with_dose: bool) -> tuple[object, ...]:
    fill = row.fill
    return (
        fill.no,
        format_inline_date(fill.filled_on),
        drug_name(fill),
        amount(fill),
        fill.days_supply if has_days(fill) else "unknown",
        format_month_day(fill.ends_on) if has_known_end(fill) else "unknown",
        format_mme_cell(fill) if with_dose else "",
        readable(row.prescriber.name),
        readable(row.pharmacy.name),
        row.note,
    )


def print_activity_report(report: HistoryReport) -> None:
    """Print the fills of a prescriber or a pharmacy, newest first."""
    period = f"{format_inline_date(report.period.from_on)} to {format_inline_date(report.period.to_on)}"
    columns = (
        "no",
        "filled",
        "patient",
        "date of birth",
        "drug",
        "qty",
        "days",
        "prescription",
        "prescriber",
        "pharmacy",
    )
    rows = [_format_activity_row(report, fill) for fill in report.fills]
    print_table(f"{format_count(len(rows), 'fill')} for {report.subject}, {period}", columns, rows)
    if unmatched := list_unmatched(report):
        print_wrapped(
            f"No matching search was found for these fills: {', '.join(str(fill.no) for fill in unmatched)}. "
            "A search may have used a different name or date of birth than the pharmacy reported."
        )
    for data_warning in list_cautions(report):
        print_wrapped(data_warning.text)
    for sentence in list_older_missing_days(report):
        print_wrapped(sentence)
    print_wrapped(describe_cutoff(report))
    _print_notices(report)


def _format_activity_row(report: HistoryReport, fill: Fill) -> tuple[object, ...]:
    # A fill refers to its patient, prescriber and pharmacy by their positions in the report's lists, starting at 1.
    patient = (report.patients or ())[fill.identity - 1]
    prescriber = report.prescribers[fill.prescriber - 1]
    pharmacy = report.pharmacies[fill.pharmacy - 1]
    return (
        fill.no,
        format_inline_date(fill.filled_on),
        patient_name(patient),
        format_inline_date(patient.date_of_birth),
        drug_name(fill),
        amount(fill),
        fill.days_supply if has_days(fill) else "unknown",
        fill.prescription_number,
        readable(fill.prescriber_name or prescriber.name),
        readable(pharmacy.name),
    )

"""Say whom a report on a prescriber or pharmacy is about, and which of its fills name someone else (rules 97, 100, 102)."""

from __future__ import annotations

from collections.abc import Sequence

from handlers.history.activity_reports.prescriber_fills import FullName, is_among_names, read_prescriber_name
from handlers.history.activity_reports.subjects import Subject
from handlers.history.contents.supplies import Dispensed
from messages.history_report import Caution, HistoryReport


def describe_subject(report: HistoryReport, subject: Subject, fills: Sequence[Dispensed]) -> HistoryReport:
    """Return the report with its subject's name, and with the prescriber's name on each fill that names someone else.

    ``fills`` are the report's fills, in the same order.
    """
    own_names = subject.full_names
    expected_names = {
        prescriber.no: own_names or ((prescriber.last_name, prescriber.first_name),)
        for prescriber in report.prescribers
    }
    lines = list(report.fills)
    for position, (line, fill) in enumerate(zip(report.fills, fills, strict=True)):
        name = read_prescriber_name(fill.original)
        if any(name) and not is_among_names(name, expected_names[line.prescriber]):
            lines[position] = line.model_copy(update={"prescriber_name": _format_name(name)})
    is_identified = subject.is_pharmacy or bool(own_names)  # Otherwise several people may have the number.
    updates: dict[str, object] = {"fills": tuple(lines)}
    if is_identified and subject.name:
        updates["subject_name"] = subject.name
    line_numbers = tuple(line.no for line in lines if line.prescriber_name)
    if own_names and line_numbers:
        caution = _warn_of_other_names(line_numbers, subject)
        updates["cautions"] = (*report.cautions, caution)
        updates["notices"] = (*report.notices, caution.text)
    return report.model_copy(update=updates)


def _format_name(name: FullName) -> str:
    last_name, first_name = name
    return f"{first_name} {last_name}".strip()


def _warn_of_other_names(line_numbers: tuple[int, ...], subject: Subject) -> Caution:
    fills = f"Fill {line_numbers[0]} has" if len(line_numbers) == 1 else f"{len(line_numbers):,} fills have"
    text = (
        f"{fills} a number of {subject.name}, but another prescriber's name. "
        "Contact the pharmacy to verify who wrote the prescription."
    )
    return Caution(code="other_prescriber", text=text, fills=line_numbers)

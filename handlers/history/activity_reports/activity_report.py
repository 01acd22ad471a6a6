"""Say whom a report on a prescriber or pharmacy is about, and which of its fills name someone else (rules 97, 100, 102)."""

from collections.abc import Sequence

from handlers.history.activity_reports.prescriber_fills import FullName, is_among_names, read_prescriber_name
from handlers.history.activity_reports.subjects import Subject
from handlers.history.contents.supplies import Dispensed
from messages.history_report import Caution, Fill, HistoryReport


def describe_subject(report: HistoryReport, subject: Subject, fills: Sequence[Dispensed]) -> HistoryReport:
    """Return the report with its subject's name, and with the prescriber's name on each fill that names someone else.

    ``fills`` are the report's fills, in the same order.
    """
    lines = _mark_other_prescribers(report, subject, fills)
    updates: dict[str, object] = {"fills": lines}
    # Without a single account for the number, several prescribers may share it, and then no name is the wrong one.
    is_known_prescriber = bool(subject.full_names)
    if subject.name and (subject.is_pharmacy or is_known_prescriber):
        updates["subject_name"] = subject.name
    marked_line_numbers = tuple(line.no for line in lines if line.prescriber_name)
    if is_known_prescriber and marked_line_numbers:
        caution = _warn_of_other_names(marked_line_numbers, subject)
        updates["cautions"] = (*report.cautions, caution)
        updates["notices"] = (*report.notices, caution.text)
    return report.model_copy(update=updates)


def _mark_other_prescribers(report: HistoryReport, subject: Subject, fills: Sequence[Dispensed]) -> tuple[Fill, ...]:
    """Return the report's lines. Each whose fill has an unexpected name for its prescriber shows that name."""
    own_names = subject.full_names
    expected_names = {
        prescriber.no: own_names or ((prescriber.last_name, prescriber.first_name),)
        for prescriber in report.prescribers
    }
    lines = []
    for line, fill in zip(report.fills, fills, strict=True):
        name = read_prescriber_name(fill.original)
        is_unexpected = any(name) and not is_among_names(name, expected_names[line.prescriber])
        lines.append(line.model_copy(update={"prescriber_name": _format_name(name)}) if is_unexpected else line)
    return tuple(lines)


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

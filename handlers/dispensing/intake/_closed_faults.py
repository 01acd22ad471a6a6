"""Find the errors of a resent submission that no longer need a correction (rule 47).

For example, a file has seven rejected records, and a second file corrects six. If the first is sent again, its report still has
all seven errors, but asks for only one correction. A record that the second file got wrong again is still to be corrected.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import replace

from handlers.dispensing.checks.apply_checks import CheckedSubmission
from handlers.dispensing.checks.parsing import ParsedSubmission
from messages.asap.report import FileReport
from messages.asap.validation_errors import Fault, sanitize_identifier, split_faults
from store.contract import Transaction
from store.dispensing import dispensers, listed_records
from store.dispensing.listed_records import UncorrectedRecord
from store.dispensing.submissions import is_about_pharmacy


async def mark_closed_errors(
    tx: Transaction, submission: ParsedSubmission, checked: CheckedSubmission, *, sender: str
) -> FileReport:
    """Return the status report, with the errors marked whose records have no open error."""
    report = checked.report
    if all(fault.severity != "error" for fault in report.faults):
        return report
    register = await dispensers.load_by_number(tx, {pharmacy.dispenser for pharmacy in submission.pharmacies}) or {}
    # An error may be stored under any of its pharmacy's numbers, or under none. A barred pharmacy's errors stay as they are.
    numbers_by_label: dict[str | None, set[str]] = {}
    for pharmacy in submission.pharmacies:
        if pharmacy.index not in checked.barred:
            registered = register.get(pharmacy.dispenser)
            numbers_by_label[pharmacy.label] = {"", pharmacy.dispenser, *(registered.numbers if registered else ())}
    all_numbers = set().union(*numbers_by_label.values())
    uncorrected = _Uncorrected(await listed_records.load_uncorrected(tx, all_numbers, sender=sender))

    def mark(fault: Fault) -> Fault:
        numbers = numbers_by_label.get(fault.pharmacy)
        is_closed = fault.severity == "error" and numbers is not None and not uncorrected.may_include(fault, numbers)
        return fault.close() if is_closed else fault

    listed, unlisted = split_faults([mark(fault) for fault in report.all_faults], submission.rules.faults_listed)
    return replace(report, faults=listed, unlisted=unlisted)


class _Uncorrected:
    """The records that need a correction. A value that was itself invalid is empty, and matches any other."""

    def __init__(self, records: Sequence[UncorrectedRecord]) -> None:
        self._numbers = {record.dispenser for record in records}
        self._days: defaultdict[tuple[str, str | None], set[str]] = defaultdict(set)
        for record in records:
            self._days[record.dispenser, sanitize_identifier(record.prescription_number)].add(record.filled_on)

    def may_include(self, fault: Fault, numbers: Iterable[str]) -> bool:
        """Return whether an error may be about one of these records. ``numbers`` are those of its pharmacy."""
        if is_about_pharmacy(fault.as_json()):
            return not self._numbers.isdisjoint(numbers)
        if not (fault.prescription or fault.fill_date):  # A rejected zero report has no open error to close.
            return True
        prescriptions = (fault.prescription, None)
        days = {day for number in numbers for one in prescriptions for day in self._days.get((number, one), ())}
        return bool(days) and (not fault.fill_date or not days.isdisjoint(("", fault.fill_date)))

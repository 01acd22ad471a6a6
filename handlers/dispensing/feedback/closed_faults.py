"""Find the errors of an earlier submission that no longer need a correction (rule 47).

For example, a file has seven rejected records, and a second file corrects six. The list ``faults`` still has all seven errors of
the first, and so has the reply if it is sent again, but they ask for only one correction. A record that the second file got wrong
again is still to be corrected.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from typing import Final

from handlers.context import AnyContext
from handlers.dispensing.checks.parsing import build_check_rules
from handlers.dispensing.checks.register_checks import load_register_checks
from messages.asap.report import FileReport
from messages.asap.validation_errors import Fault, pharmacy_label, sanitize_identifier
from store.dispensing import listed_records
from store.dispensing.listed_records import UncorrectedRecord
from store.dispensing.submissions import is_about_pharmacy

_SUBMITTER_CHECK: Final = "R21.submitter"
"""It opens no errors, because the sender cannot correct that pharmacy's records. So their absence shows nothing."""


async def load_marker(context: AnyContext, report: FileReport, *, sender: str) -> Callable[[Fault], Fault]:
    """Return a function that marks an error of this report as closed if its record has no open error."""
    has_errors = report.form == "records" and any(fault.severity == "error" for fault in report.faults)
    numbers_by_label = await _load_numbers(context, report, sender) if has_errors else {}
    all_numbers = set().union(*numbers_by_label.values())
    records = await listed_records.load_uncorrected(context.tx, all_numbers, sender=sender) if all_numbers else []
    uncorrected = _Uncorrected(records)

    def mark(fault: Fault) -> Fault:
        numbers = numbers_by_label.get(fault.pharmacy)
        if fault.severity != "error" or numbers is None or fault.check_id == _SUBMITTER_CHECK:
            return fault
        return fault if uncorrected.may_include(fault, numbers) else fault.close()

    return mark


async def _load_numbers(context: AnyContext, report: FileReport, sender: str) -> dict[str | None, set[str]]:
    """Return the numbers that each pharmacy's errors may be stored under, which include the empty one."""
    pharmacies = [(pharmacy.dea, pharmacy.npi, pharmacy.ncpdp) for pharmacy in report.pharmacies if pharmacy.total]
    all_numbers = {number for numbers in pharmacies for number in numbers if number}
    register = await load_register_checks(context.tx, all_numbers, (), today=context.today, programme=context.programme)
    rules = build_check_rules(context.policy, context.today)
    numbers_by_label = {}
    for dea, npi, ncpdp in pharmacies:
        label, entry = (
            pharmacy_label(dea, ncpdp, npi),
            register.source((dea, npi, ncpdp), declared_type="", sender=sender),
        )
        if not (entry.is_foreign and rules.severity(_SUBMITTER_CHECK) == "error"):
            numbers_by_label[label] = {"", dea or npi or ncpdp, *(entry.known.numbers if entry.known else ())}
    return numbers_by_label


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

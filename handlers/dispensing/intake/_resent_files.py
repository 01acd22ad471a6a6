"""Compare a submission that is sent again with the stored records, and email each warning only once (rules 47, 48).

A pharmacy is *settled* if an earlier attempt has processed its records, so that nothing is stored for it again. But those
records may have changed since. For example, a pharmacy sends a file on Monday, voids one of its fills on Tuesday, and sends
Monday's file again on Wednesday and Thursday. Both replies warn that the fill stays void, but only Wednesday's is emailed.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from handlers.context import AnyContext
from handlers.dispensing.checks.apply_checks import CheckedSubmission, StoredRun, list_records
from handlers.dispensing.checks.comparison import Differences, SentRecord, compare_with_stored
from handlers.dispensing.checks.former_numbers import resolve_former_numbers
from handlers.dispensing.checks.parsing import ParsedSubmission
from handlers.dispensing.checks.register_checks import PharmacyRegistration, load_checks_and_registrations
from handlers.dispensing.checks.replacements import order_replacements
from handlers.dispensing.intake.repeats import SettledPharmacies
from messages.asap.report import RESULT_CHECKS, FileReport, is_variant
from store.contract import Transaction
from store.dispensing import repeats, submissions, unlisted_faults
from store.dispensing.dispensations import Content
from store.fill_rows import FillKey

_RECOMPUTED_CHECKS: Final = ("R33", "R34")
"""The warnings that a record is outdated, or differs from the stored one. The comparison finds them again if they still hold.

It does not find most warnings that a fill is reported twice (R32), so those are kept from the earlier report while
both records are active.
"""
type _StoredReport = Mapping[str, Any]
type _Warnings = dict[str, str | None]
"""A key that identifies each warning about the stored result, with the label of its pharmacy."""


@dataclass(frozen=True, slots=True)
class ResentFile:
    """What has become of the settled pharmacies' records. The default stands for a first attempt."""

    earlier_seq: int = 0
    earlier_report: _StoredReport = field(default_factory=dict)
    settled: SettledPharmacies = field(default_factory=SettledPharmacies)
    """Its report lacks the warnings that ``differences`` replaces."""
    differences: Differences = field(default_factory=dict)
    registrations: Sequence[PharmacyRegistration] = ()
    """Each pharmacy's entry in the register of dispensers."""

    @classmethod
    async def compare(
        cls, context: AnyContext, submission: ParsedSubmission, earlier_seq: int, earlier_report: _StoredReport
    ) -> ResentFile:
        """Compare the records that the earlier attempt accepted, if their sender may still report them."""
        unlisted = [fault async for _, fault in unlisted_faults.iter_faults(context.tx, earlier_seq)]
        full_report = {**earlier_report, "faults": [*earlier_report["faults"], *unlisted]}
        settled = SettledPharmacies.of(submission, full_report)
        settled_runs = tuple(run for run in submission.runs if run.pharmacy in settled.places)
        products = {product for run in settled_runs for content in run.contents for product in content.products}
        register_checks, registrations = await load_checks_and_registrations(context, submission.pharmacies, products)
        checked = CheckedSubmission(replace(submission, runs=settled_runs), register_checks, registrations)
        checked.relocate(await resolve_former_numbers(context.tx, checked.runs, registrations))
        runs = await order_replacements(context.tx, checked.runs)
        accepted = list(_list_accepted_records(runs, full_report))
        return cls(
            earlier_seq=earlier_seq,
            earlier_report=earlier_report,
            settled=replace(settled, report=await _drop_outdated_warnings(context.tx, full_report, accepted)),
            differences=await compare_with_stored(context.tx, accepted),
            registrations=registrations,
        )

    @property
    def is_first_attempt(self) -> bool:
        """Return whether the submission was not sent before."""
        return not self.earlier_seq

    def is_unchanged(self, report: FileReport) -> bool:
        """Return whether the earlier report still describes the result."""
        has_same_warnings = _index_warnings(self.earlier_report["faults"]) == _index_listed_warnings(report)
        return has_same_warnings and not any(fault.is_closed for fault in report.all_faults)

    async def store_new_warnings(self, tx: Transaction, report: FileReport) -> None:
        """Add the warnings that no earlier attempt had to the stored faults. They go last, so that cursors stay valid."""
        if not self.differences:
            return
        unlisted = {position: fault async for position, fault in unlisted_faults.iter_faults(tx, self.earlier_seq)}
        stored = _index_warnings([*self.earlier_report["faults"], *unlisted.values()])
        warnings = (fault for fault in report.all_faults if fault.check in RESULT_CHECKS)
        new = [warning for warning in warnings if _identify_warning(warning.as_json()) not in stored]
        await unlisted_faults.insert(tx, self.earlier_seq, new, after=max(unlisted, default=0))

    async def record_new_warnings(
        self, context: AnyContext, submission: ParsedSubmission, report: FileReport
    ) -> set[int]:
        """Store which warnings are being emailed. Return the indexes of the settled pharmacies that have a new one."""
        if self.is_first_attempt:
            await _record_unlisted_warnings(context, report)
        if not self.differences:
            return set()
        labels = await self._record_warnings_of_resend(context, report)
        return {index for index in self.settled.places if submission.pharmacies[index].label in labels}

    async def _record_warnings_of_resend(self, context: AnyContext, report: FileReport) -> set[str | None]:
        """Store the warnings that no earlier attempt has emailed, and return the labels of their pharmacies."""
        emailed = await repeats.load_emailed_warnings(context.tx, self.earlier_seq)
        warnings = _index_listed_warnings(report) | _index_unlisted_warnings(report)
        new_keys = warnings.keys() - emailed - _index_warnings(self.earlier_report["faults"]).keys()
        if new_keys:
            await repeats.put_emailed_warnings(context.tx, self.earlier_seq, emailed | new_keys)
        return {warnings[key] for key in new_keys}

    def restore_settled(self, blanked: Sequence[PharmacyRegistration], indexes: set[int]) -> list[PharmacyRegistration]:
        """Put back the register entries of some settled pharmacies, so that their contacts get the email."""
        return [self.registrations[index] if index in indexes else entry for index, entry in enumerate(blanked)]


async def _record_unlisted_warnings(context: AnyContext, report: FileReport) -> None:
    """Store the warnings for which a first attempt's report has no room. It will not show that they were emailed."""
    if unlisted := _index_unlisted_warnings(report):
        await repeats.put_emailed_warnings(context.tx, context.seq, unlisted)


def _list_accepted_records(runs: Sequence[StoredRun], earlier_report: _StoredReport) -> Iterator[SentRecord]:
    rejected_lines = {fault["line"] for fault in earlier_report["faults"] if fault["severity"] == "error"}
    return (record for record in list_records(runs) if record.line not in rejected_lines)


async def _drop_outdated_warnings(
    tx: Transaction, report: _StoredReport, accepted: Sequence[SentRecord]
) -> _StoredReport:
    """Return a report without the warnings that are recomputed, and those of a duplicate that has been voided since."""
    kept = [fault for fault in report["faults"] if fault["check"] not in _RECOMPUTED_CHECKS]
    doubled_lines = {fault["line"] for fault in kept if _is_about_two_records(fault)}
    doubled = {record.line: record.content for record in accepted if record.line in doubled_lines}
    active_counts = await _count_active(tx, doubled.values())
    resolved_lines = {line for line, content in doubled.items() if active_counts[_name_fill(content)] < 2}
    current = [fault for fault in kept if not (fault["line"] in resolved_lines and _is_about_two_records(fault))]
    return {**report, "faults": current}


async def _count_active(tx: Transaction, contents: Iterable[Content]) -> Counter[tuple[str, str, int]]:
    prescriptions = {(content.dispenser, content.prescription_number) for content in contents}
    stored = await submissions.load_stored_records(tx, prescriptions) if prescriptions else ()
    return Counter(_name_fill(record.identity) for record in stored if record.state == "active")


def _is_about_two_records(fault: Mapping[str, Any]) -> bool:
    return fault["check"] == "R32" and not is_variant(fault["message"], "R32.active")


def _name_fill(record: Content | FillKey) -> tuple[str, str, int]:
    return record.dispenser, record.prescription_number, record.fill_number


def _index_listed_warnings(report: FileReport) -> _Warnings:
    return _index_warnings(fault.as_json() for fault in report.faults)


def _index_unlisted_warnings(report: FileReport) -> _Warnings:
    """Return the warnings that a report only counts. Those of one pharmacy and check share a key."""
    return {
        f"{fault.pharmacy} {fault.check}": fault.pharmacy for fault in report.unlisted if fault.check in RESULT_CHECKS
    }


def _index_warnings(faults: Iterable[Mapping[str, Any]]) -> _Warnings:
    return {_identify_warning(fault): fault["pharmacy"] for fault in faults if fault["check"] in RESULT_CHECKS}


def _identify_warning(fault: Mapping[str, Any]) -> str:
    return f"{fault['line']} {fault['message']}"

"""Compare a submission that is sent again with the stored records, and email each warning only once (rules 47, 48).

Nothing is stored again for a settled pharmacy, but its records may have been revised or voided since the first attempt.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from handlers.context import AnyContext
from handlers.dispensing._comparison import Differences, compare_with_stored
from handlers.dispensing._replacements import order_replacements
from handlers.dispensing.apply_checks import CheckedSubmission, list_records
from handlers.dispensing.former_numbers import resolve_former_numbers
from handlers.dispensing.parsing import ParsedSubmission
from handlers.dispensing.register_checks import PharmacyRegistration, load_checks_and_registrations
from handlers.dispensing.repeats import SettledPharmacies
from messages.asap.report import RESULT_CHECKS, FileReport
from store.dispensing import repeats

_RECOMPUTED_CHECKS: Final = ("R33", "R34")
"""The comparison finds these warnings again if they still hold. Most warnings R32 are found only while records are stored."""


@dataclass(frozen=True, slots=True)
class ResentFile:
    """What has become of the settled pharmacies' records. The default stands for a first attempt."""

    earlier_seq: int = 0
    earlier_report: Mapping[str, Any] = field(default_factory=dict)
    settled: SettledPharmacies = field(default_factory=SettledPharmacies)
    """Its report lacks the warnings that ``differences`` replaces."""
    differences: Differences = field(default_factory=dict)
    sources: Sequence[PharmacyRegistration] = ()

    @classmethod
    async def compare(
        cls, context: AnyContext, read: ParsedSubmission, earlier_seq: int, report: Mapping[str, Any]
    ) -> ResentFile:
        """Compare the records that the attempt with this report accepted, if their sender may still report them."""
        settled = SettledPharmacies.of(read, report)
        runs = tuple(run for run in read.runs if run.pharmacy in settled.places)
        products = {product for run in runs for content in run.contents for product in content.products}
        register_checks, sources = await load_checks_and_registrations(context, read.pharmacies, products)
        checked = CheckedSubmission(replace(read, runs=runs), register_checks, sources)
        checked.relocate(await resolve_former_numbers(context.tx, checked.runs, sources))
        records = list_records(await order_replacements(context.tx, checked.runs))
        rejected_lines = {fault["line"] for fault in report["faults"] if fault["severity"] == "error"}
        accepted = (record for record in records if record.line not in rejected_lines)
        differences = await compare_with_stored(context.tx, accepted)
        return cls(earlier_seq, report, replace(settled, report=_drop_recomputed(report)), differences, sources)

    def has_same_warnings(self, report: FileReport) -> bool:
        """Return whether the earlier report still describes the result."""
        return _describe_warnings(self.earlier_report["faults"]) == _describe_warnings(_list_faults(report))

    async def record_new_warnings(self, context: AnyContext, read: ParsedSubmission, report: FileReport) -> set[int]:
        """Return the indexes of the settled pharmacies with warnings that were not emailed yet, and store that they are now."""
        unlisted = _describe_unlisted_warnings(report)
        if unlisted and not self.earlier_seq:  # The stored report will not show that they were emailed.
            await repeats.put_emailed_warnings(context.tx, context.seq, unlisted)
        if not self.differences:
            return set()
        emailed = await repeats.load_emailed_warnings(context.tx, self.earlier_seq)
        warnings = _describe_warnings(_list_faults(report)) | unlisted
        new_warnings = warnings.keys() - emailed - _describe_warnings(self.earlier_report["faults"]).keys()
        if new_warnings:
            await repeats.put_emailed_warnings(context.tx, self.earlier_seq, emailed | new_warnings)
        labels = {warnings[warning] for warning in new_warnings}
        return {index for index in self.settled.places if read.pharmacies[index].label in labels}

    def restore_settled(self, sources: Sequence[PharmacyRegistration], indexes: set[int]) -> list[PharmacyRegistration]:
        """Return the register entries with those of some settled pharmacies, so that their contacts get the email."""
        return [self.sources[index] if index in indexes else source for index, source in enumerate(sources)]


def _drop_recomputed(report: Mapping[str, Any]) -> dict[str, Any]:
    kept = [fault for fault in report["faults"] if fault["check"] not in _RECOMPUTED_CHECKS]
    return {**report, "faults": kept}


def _list_faults(report: FileReport) -> Iterable[Mapping[str, Any]]:
    return (fault.as_json() for fault in report.faults)


def _describe_unlisted_warnings(report: FileReport) -> dict[str, str | None]:
    """Do as ``_describe_warnings`` for the unlisted ones. Those of one pharmacy and check count as one."""
    return {
        f"{label} {check}": label
        for label, unlisted in report.unlisted.items()
        for check in RESULT_CHECKS.intersection(unlisted.counts)
    }


def _describe_warnings(faults: Iterable[Mapping[str, Any]]) -> dict[str, str | None]:
    """Return a text that identifies each warning about the result, with the label of its pharmacy."""
    return {
        f"{fault['line']} {fault['message']}": fault["pharmacy"] for fault in faults if fault["check"] in RESULT_CHECKS
    }

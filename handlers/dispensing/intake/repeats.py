"""Decide what remains to be done when a submission is sent again (rules 48, 49).

A pharmacy is "barred" if the first attempt stored nothing for it because of the register of dispensers (check R21).
Barred pharmacies are processed again, with the timestamp of the first attempt. All other pharmacies are "settled": they
only appear in the status report.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import timedelta
from typing import Any

from handlers.context import AnyContext
from handlers.dispensing.checks.parsing import ParsedSubmission
from handlers.dispensing.checks.register_checks import PharmacyRegistration
from messages.asap.report import FileReport, PharmacyCounts
from messages.asap.validation_errors import ErrorCollector, Fault
from store.contract import format_db_timestamp, parse_timestamp
from store.dispensing import repeats
from store.dispensing.dispensations import Content, Counts
from store.dispensing.submissions import OpenError
from store.fill_rows import RecordKey

_UNREGISTERED = PharmacyRegistration(known=None, facility="", finding=None)


@dataclass(frozen=True, slots=True)
class SettledPharmacies:
    """The earlier report on a transaction with all of its faults, and the indexes (``places``) of its settled pharmacies."""

    report: Mapping[str, Any] = field(default_factory=dict)
    places: frozenset[int] = frozenset()

    @classmethod
    def of(cls, read: ParsedSubmission, report: Mapping[str, Any]) -> SettledPharmacies:
        """Return which pharmacies the register did not keep out (check R21), according to the earlier report."""
        errors = [fault for fault in report["faults"] if fault["severity"] == "error"]
        unregistered_labels = {fault["pharmacy"] for fault in errors if fault["check"] == "R21"}
        # Before 0.18.0, only the listed faults were stored, so other errors may have displaced an R21 error.
        # In that case, every pharmacy of which nothing was accepted counts as barred.
        is_truncated = _may_omit_errors(report)
        barred = set()
        for pharmacy, counts in zip(read.pharmacies, report["pharmacies"], strict=False):
            if counts["valid"]:
                continue
            may_be_unlisted = is_truncated and (counts["total"] or report.get("zero_reports_in_error"))
            if pharmacy.label in unregistered_labels or may_be_unlisted:
                barred.add(pharmacy.index)
        return cls(report, frozenset(range(len(read.pharmacies))) - barred)

    def drop_settled(self, read: ParsedSubmission) -> ParsedSubmission:
        """Return the submission without anything to store for the settled pharmacies."""
        if not self.places:
            return read
        retried_numbers = {pharmacy.dispenser for pharmacy in read.pharmacies if pharmacy.index not in self.places}
        return replace(
            read,
            report=self._restore_report(read),
            # ``fields`` are a pharmacy's details in the file. Without them, its stored details are not updated again.
            pharmacies=tuple(
                replace(pharmacy, fields=()) if pharmacy.index in self.places else pharmacy
                for pharmacy in read.pharmacies
            ),
            zero_reports=tuple(zero for zero in read.zero_reports if zero.pharmacy not in self.places),
            runs=tuple(run for run in read.runs if run.pharmacy not in self.places),
            errors=tuple(error for error in read.errors if error.dispenser in retried_numbers),
        )

    def blank_settled(self, registrations: Sequence[PharmacyRegistration]) -> list[PharmacyRegistration]:
        """Blank out the register entries of settled pharmacies, so that they are not checked or emailed again."""
        return [_UNREGISTERED if index in self.places else entry for index, entry in enumerate(registrations)]

    def counts(self, place: int) -> Counts:
        """Return the counts that a pharmacy starts with. What took effect before is a duplicate now."""
        if place not in self.places:
            return Counts()
        block = self.report["pharmacies"][place]
        return Counts(duplicates=block["valid"] - block["voids_not_found"], voids_not_found=block["voids_not_found"])

    def _restore_report(self, read: ParsedSubmission) -> FileReport:
        """Return the parser's report, with the first attempt's counts and faults for the settled pharmacies.

        A submission is validated in two stages: by the parser, and then against the database. The second stage is not repeated
        for settled pharmacies, so its results come from the earlier report.
        """
        faults = self._find_earlier_faults(read)
        accepted_voids = {fault.line for fault in faults if fault.check_id == "R29.canceled"}
        errors = ErrorCollector(read.rules, (*read.report.all_faults, *faults), read.report.faults_total + len(faults))
        errors.drop_record_errors(accepted_voids)
        listed, unlisted = errors.split()
        return replace(
            read.report,
            pharmacies=self._restore_counts(read.report),
            faults=listed,
            unlisted=unlisted,
            faults_total=errors.total,
        )

    def _restore_counts(self, report: FileReport) -> tuple[PharmacyCounts, ...]:
        pharmacies = list(report.pharmacies)
        for index in self.places:
            earlier_counts = self.report["pharmacies"][index]
            pharmacies[index] = replace(
                pharmacies[index],
                valid=earlier_counts["valid"],
                with_warnings=earlier_counts["with_warnings"],
                with_errors=earlier_counts["with_errors"],
            )
        return tuple(pharmacies)

    def _find_earlier_faults(self, read: ParsedSubmission) -> list[Fault]:
        """Return the settled pharmacies' faults that only the earlier report has."""
        labels = {read.pharmacies[index].label for index in self.places}
        parsed = {(fault.check, fault.line) for fault in read.report.all_faults}
        return [
            Fault(**fault, ending="")  # A stored message already includes its closing sentence.
            for fault in self.report["faults"]
            if fault["pharmacy"] in labels and (fault["check"], fault["line"]) not in parsed
        ]


def _may_omit_errors(report: Mapping[str, Any]) -> bool:
    """Return whether a report's list of faults, which has the errors first, was cut off before the first warning."""
    faults = report["faults"]
    return all(fault["severity"] == "error" for fault in faults) and len(faults) < report["faults_total"]


async def backdate_to_first_attempt(context: AnyContext, read: ParsedSubmission, contact: str) -> ParsedSubmission:
    """Return a submission with the time of its first attempt, if any, so that it undoes no correction made since.

    ``contact`` is the person who uploaded the file, if any.
    """
    first = None
    for digest in reversed(read.digests):
        first = first or await repeats.find_first_attempt(
            context.tx, context.envelope.sender, read.control_number, content_digest=digest, contact=contact
        )
    if first is None:
        return read
    created_at = min(first.created_at, read.created_at)
    prescriptions = {(content.dispenser, content.prescription_number) for run in read.runs for content in run.contents}
    prescriptions |= {(error.dispenser, error.prescription_number) for error in read.errors}
    # These are the records that later messages have changed, each with the time of its last version.
    change_times = await repeats.load_changed_records(context.tx, prescriptions, first.seq)
    # If two versions have the same time, the later message wins. That would be this one, so it is dated just before.
    just_before = format_db_timestamp(parse_timestamp(created_at) - timedelta(microseconds=1))

    def backdate(content: Content) -> Content:
        is_tie = change_times.get(content.identity) == created_at
        timestamp = just_before if is_tie else created_at
        return content if content.reported_at == timestamp else content._replace(reported_at=timestamp)

    runs = tuple(replace(run, contents=[backdate(content) for content in run.contents]) for run in read.runs)
    errors = _drop_corrected_errors(read.errors, change_times)
    return replace(read, created_at=created_at, made_at=None, runs=runs, errors=errors)


def _drop_corrected_errors(errors: Sequence[OpenError], changed_keys: Iterable[RecordKey]) -> tuple[OpenError, ...]:
    """Return the errors of rejected records that none of the changed records corrects."""
    fills_by_prescription: dict[tuple[object, ...], list[tuple[str, str, str]]] = {}
    for dispenser, prescription_number, filled_on, fill_number, _quantity, partial_fill in changed_keys:
        fills = fills_by_prescription.setdefault((dispenser, prescription_number), [])
        fills.append((str(filled_on), str(fill_number), str(partial_fill)))
    uncorrected = []
    for error in errors:
        fills = fills_by_prescription.get((error.dispenser, error.prescription_number), [])
        if not any(_corrects_error(fill, error) for fill in fills):
            uncorrected.append(error)
    return tuple(uncorrected)


def _corrects_error(fill: tuple[str, str, str], error: OpenError) -> bool:
    """Return whether a fill of the same prescription corrects the error. An invalid field is empty, and matches any value."""
    expected_values = (error.filled_on, error.fill_number, error.partial_fill)
    return all(expected in ("", actual) for expected, actual in zip(expected_values, fill, strict=True))

"""Decide what is left to do of a transaction that is sent again (rules 48, 49).

The pharmacies that the register kept out are tried again, as of the first attempt. The others are only reported on.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import timedelta
from typing import Any

from handlers.context import AnyContext
from handlers.dispensing.parsing import ReadSubmission
from handlers.dispensing.register_checks import Source
from messages.asap.report import FileReport
from messages.asap.validation_errors import Fault
from store.contract import as_moment, as_text
from store.dispensing import repeats
from store.dispensing.dispensations import Content, Counts
from store.dispensing.submissions import OpenError

_NOBODY = Source(known=None, facility="", finding=None)


@dataclass(frozen=True, slots=True)
class Settled:
    """The earlier report on a transaction, and the places of the pharmacies that are not tried again."""

    report: Mapping[str, Any] = field(default_factory=dict)
    places: frozenset[int] = frozenset()

    @classmethod
    def of(cls, read: ReadSubmission, report: Mapping[str, Any]) -> Settled:
        """Return which pharmacies the register did not keep out (check R21), according to the earlier report."""
        errors = [fault for fault in report["faults"] if fault["severity"] == "error"]
        named = {fault["pharmacy"] for fault in errors if fault["check"] == "R21"}
        # A full list of errors may leave that one out. Then every pharmacy counts of which nothing took effect.
        is_cut = len(errors) == len(report["faults"]) < report["faults_total"]
        barred = {
            pharmacy.index
            for pharmacy, block in zip(read.pharmacies, report["pharmacies"], strict=False)
            if not block["valid"]
            and (pharmacy.label in named or (is_cut and (block["total"] or report.get("zero_reports_in_error"))))
        }
        return cls(report, frozenset(range(len(read.pharmacies))) - barred)

    def rest_of(self, read: ReadSubmission) -> ReadSubmission:
        """Return the submission without anything to store for the settled pharmacies."""
        if not self.places:
            return read
        numbers = {pharmacy.dispenser for pharmacy in read.pharmacies if pharmacy.index not in self.places}
        return replace(
            read,
            report=self._with_earlier_errors(read),
            pharmacies=tuple(
                replace(pharmacy, fields=()) if pharmacy.index in self.places else pharmacy
                for pharmacy in read.pharmacies
            ),
            zero_reports=tuple(zero for zero in read.zero_reports if zero.pharmacy not in self.places),
            runs=tuple(run for run in read.runs if run.pharmacy not in self.places),
            errors=tuple(error for error in read.errors if error.dispenser in numbers),
        )

    def sources(self, sources: Sequence[Source]) -> list[Source]:
        """Return the sources without those of the settled pharmacies, which get no second check and no second e-mail."""
        return [_NOBODY if place in self.places else source for place, source in enumerate(sources)]

    def counts(self, place: int) -> Counts:
        """Return the counts that a pharmacy starts with. What took effect before is a duplicate now."""
        if place not in self.places:
            return Counts()
        block = self.report["pharmacies"][place]
        return Counts(duplicates=block["valid"] - block["voids_not_found"], voids_not_found=block["voids_not_found"])

    def _with_earlier_errors(self, read: ReadSubmission) -> FileReport:
        """Return the reader's report, with the errors that the store found in the settled pharmacies."""
        report, pharmacies = read.report, list(read.report.pharmacies)
        for place in self.places:
            block = self.report["pharmacies"][place]
            pharmacies[place] = replace(
                pharmacies[place], **{name: block[name] for name in ("valid", "with_warnings", "with_errors")}
            )
        labels = {read.pharmacies[place].label for place in self.places}
        listed = {(fault.check, fault.line) for fault in report.faults}
        earlier = tuple(
            Fault(**fault, ending="")
            for fault in self.report["faults"]
            if fault["pharmacy"] in labels and (fault["check"], fault["line"]) not in listed
        )
        faults = sorted((*report.faults, *earlier), key=lambda fault: fault.severity == "warning")
        return replace(
            report,
            pharmacies=tuple(pharmacies),
            faults=tuple(faults[: read.rules.faults_listed]),
            faults_total=report.faults_total + len(earlier),
        )


async def as_of_first_attempt(context: AnyContext, read: ReadSubmission, contact: str) -> ReadSubmission:
    """Return a submission with the time of its first attempt, if any, so that it undoes no correction made since."""
    first = await repeats.first_attempt(
        context.tx, context.envelope.sender, read.control_number, content_digest=read.content_digest, contact=contact
    )
    if first is None:
        return read
    created_at = min(first.created_at, read.created_at)
    prescriptions = {content[:2] for run in read.runs for content in run.contents}
    changed = await repeats.changed_since(context.tx, prescriptions | {error[:2] for error in read.errors}, first.seq)
    # Between equal times the later message wins, and that would be this one.
    just_before = as_text(as_moment(created_at) - timedelta(microseconds=1))

    def dated(content: Content) -> Content:
        said_at = just_before if changed.get(content[:6]) == created_at else created_at
        return content if content.said_at == said_at else content._replace(said_at=said_at)

    corrected: dict[tuple[object, ...], list[tuple[str, str, str]]] = {}
    for dispenser, number, filled_on, fill_number, _, partial_fill in changed:
        corrected.setdefault((dispenser, number), []).append((str(filled_on), str(fill_number), str(partial_fill)))
    return replace(
        read,
        created_at=created_at,
        made_at=None,
        runs=tuple(replace(run, contents=[dated(content) for content in run.contents]) for run in read.runs),
        errors=tuple(error for error in read.errors if not _is_among(error, corrected.get(error[:2], ()))),
    )


def _is_among(error: OpenError, fills: Sequence[tuple[str, str, str]]) -> bool:
    """Return whether one of these fills of its prescription corrects the error. A field that was wrong matches any value."""
    wanted = (error.filled_on, error.fill_number, error.partial_fill)
    return any(all(own in ("", value) for own, value in zip(wanted, fill, strict=True)) for fill in fills)

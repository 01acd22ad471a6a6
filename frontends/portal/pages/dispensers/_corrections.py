"""Turn file status reports and open errors into what a pharmacy's pages show: an outcome, and the records to correct."""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import date
from itertools import filterfalse
from typing import Final

from frontends.portal import wording
from frontends.portal.pages.dispensers.fill import WEB_FORM_FILE_NAMES, prefill_from_error
from messages.asap.form_messages import format_form_error
from messages.asap.report import is_void_of_rejected
from messages.list import OpenError, Submission
from messages.problems import problems
from messages.results import ReportedFault, SubmissionReport

_OUTCOMES: Final = {
    "accepted": ("Accepted", "good", "Submission accepted"),
    "partly_accepted": ("Partially accepted", "look", "Some records need to be corrected"),
    "refused": ("Rejected", "act", "Submission rejected"),
    "failed": ("Rejected", "act", "File rejected"),
    "zero_report": ("Accepted", "good", "Zero report accepted"),
    "test": ("Test only", "", "Test file validated"),
    "void": ("Void", "", "Void received"),
}
"""For each result of a submission: the text of its tag, the tag's style, and the title of the page."""


@dataclass(frozen=True, slots=True)
class Correction:
    """What to correct in one record. Without a prescription number, it is about the file or the pharmacy."""

    prescription: str
    filled_on: str
    advice: Sequence[str]
    for_vendor: Sequence[str] = ()
    """Technical details for the vendor of the pharmacy's software."""
    pharmacy: str = ""
    answers: Mapping[str, str] | None = None
    """What an open error fills in on the form for one fill."""
    heading: str = ""
    """What to call it, if it is not about a prescription."""
    error: OpenError | None = None
    """The open error, which decides what the user can do about it."""
    has_form: bool = True
    """Whether the portal's form can correct the record. It cannot if the portal may not report for its pharmacy."""


@dataclass(frozen=True, slots=True)
class Outcome:
    """The report on a submission, as a page shows it."""

    report: SubmissionReport
    tag: str
    tone: str
    """The style of the tag: "good", "look" (warning), "act" (error) or none."""
    title: str
    errors: Sequence[Correction]
    warnings: Sequence[Correction]


def describe_submission(submission: Submission) -> Outcome:
    """Describe an earlier submission. One from the web form gets messages in the form's words instead of ASAP's."""
    report = SubmissionReport.model_validate(submission.report)
    if submission.file_name in WEB_FORM_FILE_NAMES:
        faults = [
            fault.model_copy(update={"message": format_form_error(fault), "for_vendor": ""}) for fault in report.faults
        ]
        outcome = describe_report(report.model_copy(update={"faults": tuple(faults)}))
        # ``submission.fill`` is the key of the fill that was entered. Its warnings no longer matter once it is voided.
        is_in_doubt = outcome.warnings and submission.fill is not None and submission.fill.is_active
        return replace(outcome, tag="Accepted with a warning", tone="look") if is_in_doubt else outcome
    return describe_report(report)


def describe_report(report: SubmissionReport) -> Outcome:
    """Describe a file status report, with its errors and warnings grouped by record."""
    # ``verdict`` equals ``status`` if there are records. Otherwise it is the type of submission, which hides a failure.
    is_partial = report.status != "accepted" and report.verdict in ("zero_report", "void")
    tag, tone, title = _OUTCOMES[report.status if is_partial else report.verdict]
    faults = [fault for fault in report.faults if not fault.is_closed]
    errors = _group_corrections(filter(_belongs_to_error, faults))
    warnings = _group_corrections(filterfalse(_belongs_to_error, faults))
    if len(faults) < len(report.faults) and not errors:  # The file was uploaded again after its correction.
        tone, title = "good", "No correction needed"
    return Outcome(report, tag=tag, tone=tone, title=title, errors=errors, warnings=warnings)


def _belongs_to_error(fault: ReportedFault) -> bool:
    return fault.severity != "warning" or is_void_of_rejected(fault.message)


def _group_corrections(faults: Iterable[ReportedFault]) -> Sequence[Correction]:
    """Return one correction for each record that has errors."""
    by_record: dict[tuple[str, str, str], list[ReportedFault]] = {}
    for fault in faults:
        record_key = (fault.prescription or "", fault.fill_date or "", fault.pharmacy or "")
        by_record.setdefault(record_key, []).append(fault)
    has_several_pharmacies = len({pharmacy for _, _, pharmacy in by_record if pharmacy}) > 1
    return [
        _build_correction(prescription, filled_on, record_faults, pharmacy if has_several_pharmacies else "")
        for (prescription, filled_on, pharmacy), record_faults in by_record.items()
    ]


def _build_correction(prescription: str, filled_on: str, faults: Sequence[ReportedFault], pharmacy: str) -> Correction:
    advice = list(dict.fromkeys(fault.message for fault in faults))
    for_vendor = [fault.for_vendor for fault in faults if fault.for_vendor]
    return Correction(prescription, _format_date(filled_on), advice, for_vendor=for_vendor, pharmacy=pharmacy)


def describe_open_error(error: OpenError, names: dict[str, str]) -> Correction:
    """Describe an open error. A report explains only its first errors, so the others get the general text of their checks."""
    pharmacy = names.get(error.dispenser, error.dispenser) if names else ""
    if error.problem == "failed_file":
        return _describe_failed_file(error, pharmacy)
    answers = prefill_from_error(error)
    if faults := [ReportedFault.model_validate(fault) for fault in error.faults]:
        correction = _build_correction(error.prescription_number, error.filled_on, faults, pharmacy)
        return replace(correction, answers=answers, error=error)
    # ``problems()`` is the catalog of error codes with their explanations.
    advice = [problems()[check].cause for check in error.checks if check in problems()]
    advice.append("To see which field caused the error, resubmit this prescription in a smaller file.")
    return Correction(
        error.prescription_number,
        _format_date(error.filled_on),
        advice,
        pharmacy=pharmacy,
        answers=answers,
        error=error,
    )


def _describe_failed_file(error: OpenError, pharmacy: str) -> Correction:
    faults = [ReportedFault.model_validate(fault) for fault in error.faults]
    correction = _build_correction(prescription="", filled_on="", faults=faults, pharmacy=pharmacy)
    name = error.file_name or error.transaction
    subject = f"The entire file {name}" if name else "A submission"
    heading = f"{subject} was rejected on {wording.format_date(error.reported_on)}"
    return replace(correction, heading=heading, error=error)


def _format_date(text: str) -> str:
    """Format an ISO date. Return an empty string if the date itself was invalid."""
    with suppress(ValueError):
        return wording.format_date(date.fromisoformat(text))
    return ""

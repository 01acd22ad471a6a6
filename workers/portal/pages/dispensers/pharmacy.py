"""Serve the pages of a pharmacy's contact: missing days and errors, file upload, and the zero report."""

from __future__ import annotations

import base64
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import date
from typing import Final

from starlette.responses import Response

from messages.asap.form_messages import format_form_error
from messages.codec import Limits
from messages.dispensation import DispensationFileUploaded, DispensationZeroReported
from messages.list import MissingDays, OpenError, Submission
from messages.lists.pharmacies import OwnPharmacy
from messages.lists.programme import ListedProgramme
from messages.problems import problems
from messages.results import ReportedFault, SubmissionReport
from workers.portal import wording
from workers.portal.fields import Checkbox, Choice, Date, File
from workers.portal.forms import Form
from workers.portal.pages.dispensers.fill import (
    WEB_FORM_FILE_NAMES,
    can_report_for,
    prefill_from_error,
    prefill_from_fill,
)
from workers.portal.pages.dispensers.missing_days import list_periods
from workers.portal.request_context import RequestContext, parse_result
from workers.portal.routing import page
from workers.portal.site import PortalSettings

_BACK: Final = ("Submissions", "/reports")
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


@page("/reports", "pharmacy")
async def show_submissions(context: RequestContext) -> Response:
    """Show the days that are missing, the records to correct, and what was sent."""
    pharmacies = await _load_pharmacies(context)
    names = {pharmacy.dispenser: pharmacy.name for pharmacy in pharmacies}
    if len(names) < 2:  # Errors name their pharmacy only if the user has several.
        names = {}
    errors = await context.read_list("open_errors")
    submissions = await context.read_list("submissions")
    missing_days = await context.read_list("missing_days")
    open_errors = [error for error in errors.items if isinstance(error, OpenError)]
    numbers = sorted({error.dispenser for error in open_errors})
    has_form = {number: await can_report_for(context, pharmacies, number) for number in numbers}
    corrections = [
        replace(_describe_open_error(error, names), has_form=has_form[error.dispenser]) for error in open_errors
    ]
    return context.render(
        "pharmacy/reports.html",
        "Submissions",
        missing=missing_days,
        programme=await context.read_one("programme", ListedProgramme),
        errors=errors,
        sent=submissions,
        corrections=corrections,
        outcome_of=_describe_submission,
        pharmacies=pharmacies,
        form_names=WEB_FORM_FILE_NAMES,
        answers_of=prefill_from_fill,
    )


def _file_bytes_max(settings: PortalSettings) -> int:
    """Return the largest upload. Base64 makes it a third larger, and it must still fit into a message."""
    return min(settings.file_bytes_max, Limits().file_bytes_max) * 2 // 3


@page("/reports/new", "pharmacy", file_bytes_max=_file_bytes_max)
async def new_report(context: RequestContext) -> Response:
    """Take an ASAP file, and show its report."""
    bytes_max = _file_bytes_max(context.site.settings)
    hint = f"Upload the ASAP file exported from your pharmacy software, up to {wording.format_size(bytes_max)}."
    form = Form(context, File("content", "ASAP file", bytes_max=bytes_max, hint=hint), button="Upload file")
    if form.is_valid:
        upload = form.values["content"]
        name = "".join(filter(str.isprintable, upload.name))[:200]
        content = base64.b64encode(upload.content).decode()
        answer = await form.send(DispensationFileUploaded, content=content, file_name=name or None) or form.refusal
        if answer is not None and answer.result is not None:
            form.errors.clear()  # The report explains a refusal better.
            outcome = _describe_report(parse_result(answer, SubmissionReport))
            return context.render("pharmacy/outcome.html", outcome.title, outcome=outcome, back=_BACK)
        if form.is_unanswered:
            return _render_queued(context)
    open_errors = await context.read_list("open_errors")
    return context.render(
        "pharmacy/new.html",
        "Upload a file",
        form=form,
        pharmacies=await _load_pharmacies(context),
        waiting=open_errors,
        back=_BACK,
    )


@page("/reports/zero", "pharmacy")
async def zero_report(context: RequestContext) -> Response:
    """Take a report that nothing was dispensed on some days."""
    pharmacies = await _load_pharmacies(context)
    options = {
        pharmacy.dispenser: f"{pharmacy.name} ({pharmacy.dispenser})"
        for pharmacy in pharmacies
        if pharmacy.allows_sender  # The portal's broker user may report for this pharmacy.
    }
    example = f"For example, {context.today.month} {context.today.day} {context.today.year}"
    form = Form(
        context,
        Choice("dispenser", "Pharmacy or practice", options=options),
        Date("from_on", "Start date", hint=example),
        Date("to_on", "End date", hint="To report a single day, enter the same date as the start date."),
        # The box must be checked, but ``is_sent=False`` leaves its value out of the message.
        Checkbox("is_confirmed", "No reportable prescriptions were dispensed during this period", is_sent=False),
        button="Submit zero report",
        initial={"dispenser": next(iter(options))} if len(options) == 1 else {},
    )
    # The user has not seen any missing days yet, so the back end must accept the whole period or nothing.
    if await form.send(DispensationZeroReported, is_from_form=True, missing_periods=[]):
        first_day = wording.format_date(form.values["from_on"])
        last_day = wording.format_date(form.values["to_on"])
        days = first_day if first_day == last_day else f"{first_day} to {last_day}"
        return context.redirect(
            "/reports", f"Your zero report for {days} has been accepted. You will receive a confirmation email."
        )
    if form.is_unanswered:
        return _render_queued(context)
    if form.refusal and form.refusal.code == "zero_report_refused":
        number, from_on, to_on = (form.values[name] for name in ("dispenser", "from_on", "to_on"))
        missing_days = (await context.read_one("pharmacies", OwnPharmacy, number)).zero_report_days
        if missing_days and list_periods(missing_days.coverable, from_on, to_on):
            return context.redirect(f"/reports/zero/{number}?from={from_on}&to={to_on}")
    missing_page = await context.read_list("missing_days")
    missing = [row for row in missing_page.items if isinstance(row, MissingDays)]
    return context.render(
        "pharmacy/zero.html",
        "Submit a zero report",
        form=form,
        pharmacies=pharmacies,
        missing=missing,
        programme=await context.read_one("programme", ListedProgramme),
        back=_BACK,
    )


async def _load_pharmacies(context: RequestContext) -> Sequence[OwnPharmacy]:
    pharmacy_page = await context.read_list("pharmacies")
    return [row for row in pharmacy_page.items if isinstance(row, OwnPharmacy)]


def _render_queued(context: RequestContext) -> Response:
    """Say that a submission is queued but not processed yet. This page makes no query, because the back end may be down."""
    context.status = 202
    context.forms.clear()  # Otherwise the page would list the form's errors.
    return context.render("pharmacy/waits.html", "Submission received, validation pending", back=_BACK)


def _describe_submission(submission: Submission) -> Outcome:
    """Describe an earlier submission. One from the web form gets messages in the form's words instead of ASAP's."""
    report = SubmissionReport.model_validate(submission.report)
    if submission.file_name in WEB_FORM_FILE_NAMES:
        faults = [
            fault.model_copy(update={"message": format_form_error(fault), "for_vendor": ""}) for fault in report.faults
        ]
        outcome = _describe_report(report.model_copy(update={"faults": tuple(faults)}))
        # ``submission.fill`` is the key of the fill that was entered. Its warnings no longer matter once it is voided.
        is_in_doubt = outcome.warnings and submission.fill is not None and submission.fill.is_active
        return replace(outcome, tag="Accepted with a warning", tone="look") if is_in_doubt else outcome
    return _describe_report(report)


def _describe_report(report: SubmissionReport) -> Outcome:
    # ``verdict`` equals ``status`` if there are records. Otherwise it is the type of submission, which hides a failure.
    is_partial = report.status != "accepted" and report.verdict in ("zero_report", "void")
    tag, tone, title = _OUTCOMES[report.status if is_partial else report.verdict]
    errors = _group_corrections(fault for fault in report.faults if fault.severity != "warning")
    warnings = _group_corrections(fault for fault in report.faults if fault.severity == "warning")
    return Outcome(report, tag=tag, tone=tone, title=title, errors=errors, warnings=warnings)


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
    return Correction(prescription, _format_date(filled_on), advice, for_vendor, pharmacy)


def _describe_open_error(error: OpenError, names: dict[str, str]) -> Correction:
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
    correction = _build_correction("", "", faults, pharmacy)
    name = error.file_name or error.transaction
    subject = f"The entire file {name}" if name else "A submission"
    heading = f"{subject} was rejected on {wording.format_date(error.reported_on)}"
    return replace(correction, heading=heading, error=error)


def _format_date(text: str) -> str:
    """Format an ISO date. Return an empty string if the date itself was invalid."""
    with suppress(ValueError):
        return wording.format_date(date.fromisoformat(text))
    return ""

"""Serve the pages of a pharmacy's contact: missing days and errors, file upload, and the zero report."""

import base64
from collections.abc import Sequence
from dataclasses import replace
from fractions import Fraction
from typing import Final

from starlette.responses import Response

from frontends.portal import wording
from frontends.portal.fields import Checkbox, Choice, Date, File
from frontends.portal.forms import Form
from frontends.portal.pages.dispensers._corrections import describe_open_error, describe_report, describe_submission
from frontends.portal.pages.dispensers.fill import WEB_FORM_FILE_NAMES, can_report_for, prefill_from_fill
from frontends.portal.pages.dispensers.missing_days import list_periods
from frontends.portal.request_context import RequestContext, parse_result
from frontends.portal.routing import page
from frontends.portal.site import PortalSettings
from messages.asap.validation_errors import HOW_TO_CORRECT
from messages.codec import Limits
from messages.dispensation import DispensationFileUploaded, DispensationZeroReported
from messages.list import MissingDays, OpenError
from messages.lists.pharmacies import OwnPharmacy
from messages.lists.programme import ListedProgramme
from messages.results import SubmissionReport

_BACK: Final = ("Submissions", "/reports")
_UPLOAD_SHARE: Final = Fraction(2, 3)
"""An upload's share of a message's size limit. Base64 leaves three quarters, and the rest is a margin."""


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
        replace(describe_open_error(error, names), has_form=has_form[error.dispenser]) for error in open_errors
    ]
    return context.render(
        "pharmacy/reports.html",
        "Submissions",
        missing=missing_days,
        programme=await context.read_one("programme", ListedProgramme),
        errors=errors,
        sent=submissions,
        corrections=corrections,
        how_to_correct=HOW_TO_CORRECT,
        outcome_of=describe_submission,
        pharmacies=pharmacies,
        form_names=WEB_FORM_FILE_NAMES,
        answers_of=prefill_from_fill,
    )


def _file_bytes_max(settings: PortalSettings) -> int:
    """Return the largest upload that fits into a message."""
    return int(min(settings.file_bytes_max, Limits().file_bytes_max) * _UPLOAD_SHARE)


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
            outcome = describe_report(parse_result(answer, SubmissionReport))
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
    form = _build_zero_report_form(context, pharmacies)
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
    is_refused = form.refusal is not None and form.refusal.code == "zero_report_refused"
    if is_refused and (redirect := await _redirect_to_coverable_days(context, form)):
        return redirect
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


def _build_zero_report_form(context: RequestContext, pharmacies: Sequence[OwnPharmacy]) -> Form:
    options = {
        pharmacy.dispenser: f"{pharmacy.name} ({pharmacy.dispenser})"
        for pharmacy in pharmacies
        if pharmacy.allows_sender  # The portal's broker user may report for this pharmacy.
    }
    example = f"For example, {context.today.month} {context.today.day} {context.today.year}"
    return Form(
        context,
        Choice("dispenser", "Pharmacy or practice", options=options),
        Date("from_on", "Start date", hint=example),
        Date("to_on", "End date", hint="To report a single day, enter the same date as the start date."),
        # The box must be checked, but ``is_sent=False`` leaves its value out of the message.
        Checkbox("is_confirmed", "No reportable prescriptions were dispensed during this period", is_sent=False),
        button="Submit zero report",
        suggested={"dispenser": next(iter(options))} if len(options) == 1 else {},
        depends_on={},
    )


async def _redirect_to_coverable_days(context: RequestContext, form: Form) -> Response | None:
    """If a refused period has missing days that a zero report can cover, lead to the page that offers just those."""
    number, from_on, to_on = (form.values[name] for name in ("dispenser", "from_on", "to_on"))
    missing_days = (await context.read_one("pharmacies", OwnPharmacy, number)).zero_report_days
    if missing_days and list_periods(missing_days.coverable, from_on, to_on):
        return context.redirect(f"/reports/zero/{number}?from={from_on}&to={to_on}")
    return None


async def _load_pharmacies(context: RequestContext) -> Sequence[OwnPharmacy]:
    pharmacy_page = await context.read_list("pharmacies")
    return [row for row in pharmacy_page.items if isinstance(row, OwnPharmacy)]


def _render_queued(context: RequestContext) -> Response:
    """Say that a submission is queued but not processed yet. This page makes no query, because the back end may be down."""
    context.status = 202
    context.forms.clear()  # Otherwise the page would list the form's errors.
    return context.render("pharmacy/waits.html", "Submission received, validation pending", back=_BACK)

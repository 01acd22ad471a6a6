"""Let administrators produce the *patient's copy*: the report that a patient may request, with its access log (rule 104)."""

from hashlib import sha256
from typing import Final

from starlette.responses import Response

from frontends.portal import documents
from frontends.portal.fields import Choice, File, Group
from frontends.portal.forms import Form
from frontends.portal.pages.clinicians.history_replies import show_answer
from frontends.portal.pages.clinicians.requests import build_patient_choice_form, describe_search_subject, read_request
from frontends.portal.pages.clinicians.search import (
    PATIENT_DETAIL_FIELDS,
    PATIENT_FIELDS,
    PERIOD_FIELDS,
    get_search_values,
    read_period,
)
from frontends.portal.request_context import RequestContext, parse_result
from frontends.portal.routing import page
from messages.answer import Answer
from messages.history import HistoryCopyRequested, HistoryPersonChosen
from messages.history_report import HistoryAnswer

_TITLE: Final = "Patient record requests"
_ID_TYPES: Final = {
    "drivers_license": "Driver's license",
    "state_id": "State ID card",
    "passport": "Passport",
    "other": "Other photo ID",
}


@page("/admin/copy", "administer", file_bytes_max=lambda _: documents.BYTES_MAX)
async def make_copy(context: RequestContext) -> Response:
    """Search for the patient and show the copy. The scan of the ID is never stored: only its hash is sent.

    ``?again=`` in the URL prefills the form from an earlier request.
    """
    earlier_request_id = context.request.query_params.get("again")
    form = Form(
        context,
        *PATIENT_FIELDS,
        Group("Additional search options", *PATIENT_DETAIL_FIELDS, *PERIOD_FIELDS, is_folded=True),
        Choice(
            "kind",
            "Type of ID verified",
            options=_ID_TYPES,
            is_sent=False,
            errors={"missing": "Select the type of ID you verified."},
        ),
        File(
            "document",
            "Scan or photo of the ID",
            bytes_max=documents.BYTES_MAX,
            hint="The PMP does not store this file. It saves only a checksum as proof of which file you "
            "used, so keep the scan with the patient's request.",
            errors={"missing": "Choose the scan or photo of the ID."},
        ),
        button="Create report",
        initial=get_search_values(await read_request(context, earlier_request_id)) if earlier_request_id else None,
        # The back end rejects a request with the code "too_old" if it waited too long before a worker handled it.
        errors={"too_old": "The search timed out. Please try again."},
    )
    # This is the report's date range, or None for the default. An invalid range adds an error to the form.
    period = read_period(context, form)
    if form.is_valid:
        identity_document = {"kind": form.values["kind"], "sha256": sha256(form.values["document"].content).hexdigest()}
        # A double click gets the same ID, and a changed form gets a new one.
        request_id = context.new_id(repr((form.values, identity_document)))
        if answer := await form.send(
            HistoryCopyRequested, request_id=request_id, identity_document=identity_document, period=period
        ):
            return _show_copy(context, answer)
    lead = (
        "Use this form when a patient requests a copy of their own records. Verify the patient's ID first, and then print the "
        "report for them. The report lists their prescriptions and everyone who has viewed their records."
    )
    return context.render("form.html", _TITLE, form=form, lead=lead)


@page("/admin/copy/{id}", "administer")
async def choose_patient(context: RequestContext) -> Response:
    """Ask which person is meant, or say why there is no copy."""
    request = await read_request(context, context.path["id"])
    if not request.is_copy:  # Choosing here would produce a report that is not meant for patients.
        return context.redirect(f"/requests/{request.request_id}")
    form = build_patient_choice_form(context, request)
    if answer := await form.send(HistoryPersonChosen, request_id=request.request_id):
        return _show_copy(context, answer)
    if request.report_ids:  # A copy was already made for this request.
        return context.redirect(f"/requests/{request.request_id}")
    return context.render(
        "patients/copy.html",
        "Select the patient" if request.persons else "No report was created",
        request=request,
        asked=describe_search_subject(request),
        form=form,
        back=(_TITLE, "/admin/copy"),
    )


def _show_copy(context: RequestContext, answer: Answer) -> Response:
    """Show the copy. If there is none, stay on these pages, because the regular search makes reports for clinicians."""
    result = parse_result(answer, HistoryAnswer)
    return show_answer(context, answer) if result.report else context.redirect(f"/admin/copy/{result.request_id}")

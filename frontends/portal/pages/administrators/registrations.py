"""Let administrators find a registration (an application for an account), review its documents and decide it."""

import asyncio
from collections.abc import Iterable
from typing import Any, Final, NamedTuple

from starlette.exceptions import HTTPException
from starlette.responses import Response

from frontends.portal import documents, viewed_documents
from frontends.portal.fields import Choice, Text
from frontends.portal.forms import Form
from frontends.portal.pages.administrators import registration_approval
from frontends.portal.pages.applicants import registration_parts
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from frontends.server_common.guard import EMBEDDED, EMBEDDING
from messages.approval import ApprovalAdminAuthorised, ApprovalAdministratorDecided, ApprovalDocumentJudged
from messages.list import ListedDocument, ListedRegistration
from messages.message import Message

_NEEDS_REVIEW: Final = ""
"""The default filter, which has no name in the URL."""
_FILTERS: Final = {
    _NEEDS_REVIEW: (
        "Needs review",
        "No registrations need review. Incomplete registrations are listed under “All pending”.",
    ),
    "pending": ("All pending", "There are no pending registrations."),
    "approved": ("Approved", "No registrations have been approved yet."),
    "rejected": ("Rejected", "No registrations have been rejected."),
    "all": ("All", "No one has registered yet."),
}
"""The label of each filter, and the text to show if it finds nothing."""
_LIST_PATH: Final = "/admin/registrations"


class FormAction(NamedTuple):
    """A form, and what to do when it is posted."""

    form: Form
    model: type[Message]
    fields: dict[str, Any]
    """The fields of the message besides the form's."""
    notice: str
    """The confirmation to show afterward."""


@page(_LIST_PATH, "administer")
async def find_registrations(context: RequestContext) -> Response:
    """List the registrations that wait, or search all of them."""
    form = Form(
        context, Text("search", "Name, email address or ID number", is_optional=True), name="search", button="Search"
    )
    search = " ".join((form.values.get("search") or "").split())[:200]
    state = context.request.query_params.get("state", _NEEDS_REVIEW)
    if search:
        state = "all"
    elif state not in _FILTERS:
        state = _NEEDS_REVIEW
    registrations = await context.read_list("registrations", state=state or None, search=search or None)
    _label, empty_text = _FILTERS[state]
    if search:
        empty_text = "No matching registrations were found. Try entering part of the last name."
    return context.render(
        "registration/admin_list.html",
        "Registrations",
        form=form,
        found=registrations,
        views=_FILTERS,
        state=state,
        empty=empty_text,
    )


@page(_LIST_PATH + "/{reference}", "administer", file_bytes_max=lambda _: documents.BYTES_MAX)
async def decide_registration(context: RequestContext) -> Response:
    """Show a registration with all that can be done about it."""
    registration = await context.read_one("registrations", ListedRegistration, context.path["reference"])
    upload = registration_parts.build_upload_form(context, registration, button="Add document")
    if await registration_parts.process_upload(context, upload, registration):
        return context.redirect(
            context.request.url.path, "The document has been added. Please accept it or request a replacement."
        )
    approval = registration_approval.build_approval_form(context, registration)
    if redirect := await registration_approval.process_approval(context, approval, registration):
        return redirect
    actions = [
        *_build_decision_actions(context, registration),
        *build_document_actions(context, registration, owner_noun="applicant"),
    ]
    for action in actions:
        if await action.form.send(action.model, registration_id=registration.registration_id, **action.fields):
            document_id = action.fields.get("document_id")
            fragment = f"#{_name_anchors(registration)[document_id]}" if document_id else ""
            return context.redirect(context.request.url.path + fragment, action.notice)
    return await _render_registration(context, registration, actions, approval=approval, upload=upload)


def _name_anchors(registration: ListedRegistration) -> dict[str, str]:
    """Return the HTML ID of each document's place on the page, by the document's ID."""
    return {uploaded.document_id: f"document-{position}" for position, uploaded in enumerate(registration.documents, 1)}


async def _render_registration(
    context: RequestContext,
    registration: ListedRegistration,
    actions: Iterable[FormAction],
    *,
    approval: Form,
    upload: Form | None,
) -> Response:
    unreviewed = registration_approval.list_unreviewed_documents(registration)
    response = context.render(
        "registration/admin_one.html",
        f"Registration for {registration.form.first_name} {registration.form.last_name}",
        registration=registration,
        role=registration_parts.find_role(await registration_parts.load_programme(context), registration.role),
        forms={action.form.name: action.form for action in actions},
        approval=approval,
        unreviewed=unreviewed,
        unopened_ids=await registration_approval.list_unopened_ids(context, unreviewed),
        preview_types=await _detect_preview_types(context, registration),
        download_ids=await registration_parts.find_download_ids(context, registration.documents),
        upload=upload,
        anchors=_name_anchors(registration),
        parts=registration_parts,
        back=("Registrations", _LIST_PATH),
    )
    response.headers.update(EMBEDDING)  # These headers let the page show the documents' previews.
    return response


async def _detect_preview_types(context: RequestContext, registration: ListedRegistration) -> dict[str, str | None]:
    """Return the media type of each shown document's stored copy, by its ID. Another portal's document may have none."""
    return {
        uploaded.document_id: await _detect_preview_type(context, uploaded)
        for uploaded in registration_parts.list_shown_documents(registration)
    }


async def _detect_preview_type(context: RequestContext, uploaded: ListedDocument) -> str | None:
    if uploaded.is_stored:
        return uploaded.media_type if uploaded.media_type in documents.EXTENSIONS else None
    return await asyncio.to_thread(documents.detect_stored_type, context.site.settings.documents, uploaded.sha256)


def _build_decision_actions(context: RequestContext, registration: ListedRegistration) -> list[FormAction]:
    """Return the actions that question, reject or authorize a registration."""
    email_hint = "This will be emailed to the applicant."
    questions = {
        "the status": registration.state in registration_parts.DECIDED,
        "the questions and answers": registration.questions,
    }
    details = {"the applicant’s information": registration.form}
    evidence = {**questions, **details, "the documents": registration.documents}
    question = Text("question", "Your question", hint=email_hint, rows=3)
    ask = Form(context, question, name="ask", button="Send question", depends_on=questions)
    reason = Text("reason", "Reason", hint=f"{email_hint} A rejection cannot be undone.", rows=3)
    reject = Form(context, reason, name="reject", button="Reject registration", is_dangerous=True, depends_on=evidence)
    decision_message = ApprovalAdministratorDecided
    return [
        FormAction(
            ask, decision_message, {"decision": "want_information"}, "Your question will be emailed to the applicant."
        ),
        FormAction(
            reject,
            decision_message,
            {"decision": "reject"},
            "The registration has been rejected. Your reason will be emailed to the applicant.",
        ),
        FormAction(
            # Some roles need the program manager's authorization before they can be approved.
            Form(context, name="authorize", depends_on=details),
            ApprovalAdminAuthorised,
            {},
            "Your authorization has been recorded. The registration can now be approved.",
        ),
    ]


def build_document_actions(
    context: RequestContext, registration: ListedRegistration, owner_noun: str
) -> list[FormAction]:
    """Return the actions that accept each document or request a new one. ``owner_noun`` is "applicant" or "user"."""
    actions: list[FormAction] = []
    problems = Choice(
        "deficiencies",
        "Problems with the document",
        options=registration_parts.DEFICIENCIES,
        is_multiple=True,
        errors={"missing": "Select at least one problem with the document."},
    )
    hint = f"This will be emailed to the {owner_noun}."
    reason = Text("reason", "What must be corrected?", hint=hint, rows=2, is_optional=True)
    for uploaded in registration.documents:
        ids = {"document_id": uploaded.document_id}
        versions = [other for other in registration.documents if other.document == uploaded.document]
        depends_on = {"the applicant’s information": registration.form, "the document": versions}
        accept = Form(context, name=f"accept-{uploaded.document_id}", depends_on=depends_on)
        refuse = Form(
            context,
            problems,
            reason,
            name=f"refuse-{uploaded.document_id}",
            button="Request replacement",
            depends_on=depends_on,
        )
        if "other" in (refuse.values.get("deficiencies") or ()) and not refuse.values["reason"]:
            refuse.fail("Enter the other reason why the document cannot be accepted.", "reason")
        actions += [
            FormAction(
                accept, ApprovalDocumentJudged, ids | {"verdict": "accepted"}, "The document has been accepted."
            ),
            FormAction(
                refuse,
                ApprovalDocumentJudged,
                ids | {"verdict": "deficient"},
                f"The {owner_noun} will be asked to provide a replacement document.",
            ),
        ]
    return actions


@page(_LIST_PATH + "/{reference}/documents/{document}", "administer")
async def download_document(context: RequestContext) -> Response:
    """Return a document of a registration in any state."""
    return await _send_document(context, is_preview=False)


async def _send_document(context: RequestContext, *, is_preview: bool) -> Response:
    """Return the document that the URL names, and remember that the administrator has received it."""
    registration = await context.read_one("registrations", ListedRegistration, context.path["reference"])
    response = await registration_parts.download(context, registration)
    if is_preview and documents.is_cut_off_pdf(bytes(response.body)):
        raise HTTPException(404)  # The page then asks for a download.
    for uploaded in registration.documents:
        if uploaded.document_id == context.path["document"] and response.status_code == 200:
            await viewed_documents.record_view(context, uploaded)
    return response


@page(_LIST_PATH + "/{reference}/documents/{document}/preview", "administer")
async def _preview_document(context: RequestContext) -> Response:
    """Return a document for the registration's page. Only a file that begins like a PDF, JPEG or PNG is shown."""
    response = await _send_document(context, is_preview=True)
    if response.media_type in documents.EXTENSIONS:
        disposition = response.headers["Content-Disposition"].replace("attachment", "inline", 1)
        response.headers.update(EMBEDDED | {"Content-Disposition": disposition})
    return response

"""Administrators find a registration, and take it from the documents to the decision on one page."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final

from starlette.datastructures import ImmutableMultiDict
from starlette.responses import Response

from messages.approval import ApprovalAdminAuthorised, ApprovalAdministratorDecided, ApprovalDocumentJudged
from messages.list import ListedDocument, ListedRegistration
from messages.message import Message
from workers.portal import documents
from workers.portal.fields import Checkbox, Choice, Field, Hidden, Text
from workers.portal.forms import Form
from workers.portal.pages.applicants import registration_parts as parts
from workers.portal.request_context import Visit
from workers.portal.routing import page
from workers.server_common.guard import EMBEDDED, EMBEDDING

_VIEWS: Final = {
    "": (
        "Waiting for us",
        "No registration waits for a decision. Those that wait for the applicant are under “All open”.",
    ),
    "pending": ("All open", "No registration is open."),
    "approved": ("Approved", "No registration has been approved yet."),
    "rejected": ("Rejected", "No registration has been rejected."),
    "all": ("All", "Nobody has registered yet."),
}
"""The label of each filter, and what it says when it is empty."""
_CHANGED: Final = "The applicant has just changed the details. Read them again before you approve."
_LIST: Final = "/admin/registrations"

Act = tuple[Form, type[Message], dict[str, Any], str]
"""A form, the kind and further fields of its message, and the notice after it."""


@page(_LIST, "administer")
async def find(visit: Visit) -> Response:
    """List the registrations that wait, or search all of them."""
    form = Form(
        visit, Text("search", "Name, e-mail address or number", is_optional=True), name="search", button="Search"
    )
    search = " ".join((form.values.get("search") or "").split())[:200]
    state = visit.request.query_params.get("state", "")
    state = "all" if search else state if state in _VIEWS else ""
    found = await visit.read_list("registrations", state=state or None, search=search or None)
    empty = "No registration matches. Try a part of the last name." if search else _VIEWS[state][1]
    facts = {"form": form, "found": found, "views": _VIEWS, "state": state, "empty": empty}
    return visit.render("registration/admin_list.html", "Registrations", **facts)


@page(_LIST + "/{reference}", "administer", file_bytes_max=lambda _: documents.BYTES_MAX)
async def decide(visit: Visit) -> Response:
    """Show a registration with all that can be done about it."""
    registration = await visit.read_one("registrations", ListedRegistration, visit.path["reference"])
    upload = parts.upload_form(visit, registration, "Add document")
    if await parts.is_uploaded(visit, upload, registration):
        return visit.redirect(visit.request.url.path, "The document is added. Now accept it, or report a problem.")
    anchors = {held.document_id: f"document-{no}" for no, held in enumerate(registration.documents, 1)}
    acts = [*_decisions(visit, registration), *verdicts(visit, registration.documents, "applicant")]
    for form, kind, fields, notice in acts:
        if await form.send(kind, registration_id=registration.registration_id, **fields):
            place = f"#{anchors[fields['document_id']]}" if "document_id" in fields else ""
            return visit.redirect(visit.request.url.path + place, notice)
    forms = {form.name: form for form, *_ in acts}
    response = visit.render(
        "registration/admin_one.html",
        f"Registration of {registration.form.first_name} {registration.form.last_name}",
        registration=registration,
        role=parts.role_named(await parts.programme_of(visit), registration.role),
        forms=forms,
        upload=upload,
        anchors=anchors,
        parts=parts,
        back=("Registrations", _LIST),
    )
    response.headers.update(EMBEDDING)
    return response


def _decisions(visit: Visit, registration: ListedRegistration) -> list[Act]:
    checks: list[Field] = [Checkbox("checked", "I have verified this person’s identity and eligibility", is_sent=False)]
    if any(one.code == "closed_account" for one in registration.warnings or ()):
        checks.append(Checkbox("numbers_confirmed", "The numbers of the closed account belong to this person"))
    if listed_by := registration.listed_by:
        hint = "If it is not listed here, ask the applicant a question, or reject."
        options = {agency: agency for agency in listed_by}
        checks.insert(0, Choice("agency_confirmed", "Applicant’s agency", options=options, hint=hint))
    approve = Form(
        visit,
        Hidden("form_version"),
        *checks,
        name="approve",
        button="Approve",
        initial={"form_version": registration.form_version},
        errors={"form_changed": _CHANGED},
    )
    if approve.is_posted and approve.values["form_version"] != registration.form_version:
        # The page shows the new details now, so it asks for the confirmations again.
        approve.errors, approve.typed = {"": _CHANGED}, ImmutableMultiDict(form_version=registration.form_version)
    told = "We send this text to the applicant by e-mail."
    ask = Form(visit, Text("question", "Your question", hint=told, rows=3), name="ask", button="Send question")
    reason = Text("reason", "Reason", hint=f"{told} A rejection cannot be undone.", rows=3)
    reject = Form(visit, reason, name="reject", button="Reject registration", is_dangerous=True)
    decided = ApprovalAdministratorDecided
    return [
        (approve, decided, {"decision": "approve"}, "Approved. The account is open, and its user gets an e-mail."),
        (ask, decided, {"decision": "want_information"}, "The applicant gets your question by e-mail."),
        (reject, decided, {"decision": "reject"}, "Rejected. The applicant gets your reason by e-mail."),
        (
            Form(visit, name="authorize"),
            ApprovalAdminAuthorised,
            {},
            "Authorized. The registration can be approved now.",
        ),
    ]


def verdicts(visit: Visit, judged: Iterable[ListedDocument], whose: str) -> list[Act]:
    """Return the forms that accept each document, or ask the applicant or user for a new one."""
    acts: list[Act] = []
    problems = Choice(
        "deficiencies",
        "What is wrong?",
        options=parts.DEFICIENCIES,
        is_multiple=True,
        errors={"missing": "Choose what is wrong with the document."},
    )
    for one in judged:
        about = {"document_id": one.document_id}
        accept = Form(visit, name=f"accept-{one.document_id}")
        refuse = Form(visit, problems, name=f"refuse-{one.document_id}", button="Ask for a new one")
        acts += [
            (accept, ApprovalDocumentJudged, about | {"verdict": "accepted"}, "The document is accepted."),
            (
                refuse,
                ApprovalDocumentJudged,
                about | {"verdict": "deficient"},
                f"The {whose} is asked for a new document.",
            ),
        ]
    return acts


@page(_LIST + "/{reference}/documents/{document}", "administer")
async def document(visit: Visit) -> Response:
    """Return a document of a registration in any state."""
    return await parts.download(
        visit, await visit.read_one("registrations", ListedRegistration, visit.path["reference"])
    )


@page(_LIST + "/{reference}/documents/{document}/preview", "administer")
async def _preview(visit: Visit) -> Response:
    """Return a document for the registration's page. Only a file that begins like a PDF, JPEG or PNG is shown."""
    response = await document(visit)
    if response.media_type in documents.EXTENSIONS:
        disposition = response.headers["Content-Disposition"].replace("attachment", "inline", 1)
        response.headers.update(EMBEDDED | {"Content-Disposition": disposition})
    return response

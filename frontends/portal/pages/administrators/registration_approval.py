"""Approve a registration, together with the documents that are not accepted yet, and go on to the next one (rules 4, 6)."""

from collections.abc import Iterator, Sequence
from typing import Final

from starlette.responses import Response

from frontends.portal import viewed_documents
from frontends.portal.fields import Checkbox, Choice, Field
from frontends.portal.forms import OUTDATED, WHOLE_FORM, Form
from frontends.portal.pages.applicants import registration_parts
from frontends.portal.request_context import RequestContext
from messages.approval import ApprovalAdministratorDecided, ApprovalDocumentJudged
from messages.list import ListedDocument, ListedRegistration

_NOT_VIEWED: Final = "Please view or download each document before you accept it."


def list_unreviewed_documents(registration: ListedRegistration) -> list[ListedDocument]:
    """Return the required documents that nobody has accepted or rejected yet."""
    fields = {need.field for need in registration.needs if need.code == "document_not_accepted"}
    return [
        upload
        for upload in registration_parts.current_documents(registration)
        if f"documents.{upload.document}" in fields
    ]


def build_approval_form(context: RequestContext, registration: ListedRegistration) -> Form:
    """Return the form that approves the registration as it is shown now, and accepts its unreviewed documents."""
    unreviewed = list_unreviewed_documents(registration)
    form = Form(
        context,
        *_build_confirmations(registration, has_unreviewed_documents=bool(unreviewed)),
        name="approve",
        button="Accept documents and approve" if unreviewed else "Approve",
        errors={"form_changed": OUTDATED},
        depends_on={
            "the applicant’s information": registration.form,
            "the documents": registration.documents,
            "the questions and answers": registration.questions,
            "the warnings": (registration.warnings, registration.listed_by),
        },
    )
    if form.is_posted and (obstacle := _describe_obstacle(registration)):
        form.errors = {WHOLE_FORM: obstacle}  # The page no longer has the form, so other errors would make no sense.
    return form


def _describe_obstacle(registration: ListedRegistration) -> str:
    """Return what has happened since the page was shown that rules out the approval, or an empty string."""
    if registration.state == "rejected":
        return f"This registration was not approved, because {registration.decided_by} has rejected it in the meantime."
    if registration.state in ("withdrawn", "expired"):
        return "This registration was not approved, because it has been withdrawn or has expired in the meantime."
    unresolved_needs = {need.code for need in registration.needs}
    unresolved_needs.discard("document_not_accepted")  # The approval accepts the documents.
    if registration.listed_by:
        unresolved_needs.discard("not_listed")  # The administrator selects the agency.
    if "information_wanted" in unresolved_needs:
        return "This registration was not approved, because the applicant has not answered an administrator's question yet."
    if unresolved_needs:
        return "This registration was not approved, because something is missing. See the list under “Decision”."
    return ""


def _build_confirmations(registration: ListedRegistration, *, has_unreviewed_documents: bool) -> Iterator[Field]:
    """Yield what the administrator must select or confirm. No field is sent by itself, because the form has two messages."""
    # These agencies have the applicant's email address on their staff lists, and the form names none of them.
    if listed_by := registration.listed_by:
        hint = "If the correct agency is not listed, ask the applicant a question or reject the registration."
        options = {agency: agency for agency in listed_by}
        yield Choice("agency_confirmed", "Applicant’s agency", options=options, hint=hint, is_sent=False)
    if not has_unreviewed_documents:  # Otherwise, accepting the identity documents is this confirmation.
        yield Checkbox("checked", "I have verified this person’s identity and eligibility", is_sent=False)
    warnings = registration.warnings or ()
    if any(warning.code == "closed_account" for warning in warnings):
        label = "I have verified that the credential numbers on the closed account belong to this person"
        yield Checkbox("numbers_confirmed", label, is_sent=False)
    texts = [
        f"{registration_parts.LABELS[warning.field]}: {warning.text}"
        for warning in warnings
        if warning.code != "closed_account"
    ]
    for position, text in enumerate(dict.fromkeys(texts), 1):
        yield Checkbox(
            f"warning_{position}",
            f"I have checked this warning. {text}",
            is_sent=False,
            errors={"missing": "Confirm that you have checked this warning."},
        )


async def process_approval(context: RequestContext, form: Form, registration: ListedRegistration) -> Response | None:
    """Approve the registration if the form was posted without errors, and return the redirect to the next one."""
    # A form that is posted for an approved registration is a double click, or a colleague was faster.
    is_repeated = form.is_posted and registration.state == "approved"
    if not form.is_valid and not is_repeated:
        return None
    # This comes first, so that a failure to read the list cannot look like a failure to approve.
    next_registration = await _find_next_registration(context, registration)
    if not is_repeated and not await _approve(context, form, registration):
        return None
    name = f"{registration.form.first_name} {registration.form.last_name}"
    notice = f"The registration has been approved for {name}, who will be notified by email."
    if next_registration is None:
        return context.redirect(context.request.url.path, f"{notice} No other registrations are ready for review.")
    next_path = f"/admin/registrations/{next_registration.registration_id}"
    return context.redirect(next_path, f"{notice} The next registration is shown below.")


async def _approve(context: RequestContext, form: Form, registration: ListedRegistration) -> bool:
    if not await _accept_documents(context, form, registration):
        return False
    answer = await form.send(
        ApprovalAdministratorDecided,
        registration_id=registration.registration_id,
        decision="approve",
        form_version=registration.form_version,
        agency_confirmed=form.values.get("agency_confirmed"),
        numbers_confirmed=form.values.get("numbers_confirmed"),
    )
    return answer is not None


async def _accept_documents(context: RequestContext, form: Form, registration: ListedRegistration) -> bool:
    """Accept the unreviewed documents if the administrator has seen all of them. Return whether that worked."""
    unreviewed = list_unreviewed_documents(registration)
    for upload in unreviewed:
        was_opened_or_previewed = await viewed_documents.load_view(context, upload) is not None
        if not was_opened_or_previewed:
            form.fail(_NOT_VIEWED)
            return False
    for upload in unreviewed:
        ids = {"registration_id": registration.registration_id, "document_id": upload.document_id}
        if not await form.send(ApprovalDocumentJudged, verdict="accepted", **ids):
            form.id = context.new_form_id()  # A retry may have fewer documents, so it must not reuse the message IDs.
            form.report_unsent_steps("Approve the registration once its documents are shown as accepted.")
            return False
    return True


async def _find_next_registration(context: RequestContext, current: ListedRegistration) -> ListedRegistration | None:
    """Return the registration that follows this one in the queue. Those that were passed over come last."""
    for cursor in (current.cursor, None):
        waiting = await context.read_list("registrations", state="administrator", after=cursor, limit=2)
        for item in waiting.items:
            if isinstance(item, ListedRegistration) and item.registration_id != current.registration_id:
                return item
    return None


async def list_unopened_ids(context: RequestContext, uploads: Sequence[ListedDocument]) -> list[str]:
    """Return the IDs of the documents that the administrator has not opened. Only the browser knows if a preview works."""
    return [upload.document_id for upload in uploads if await viewed_documents.load_view(context, upload) != "opened"]

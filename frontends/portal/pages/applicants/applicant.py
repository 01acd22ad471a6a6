"""Serve an applicant's own registration: its status, documents, questions, supervisors, corrections and withdrawal."""

from starlette.responses import Response

from frontends.portal import documents
from frontends.portal.acting import NotAllowed
from frontends.portal.fields import Text
from frontends.portal.forms import Form
from frontends.portal.pages.applicants import registration_parts as parts
from frontends.portal.pages.applicants.register import NEW_LINK_ERRORS
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from messages.list import ListedRegistration
from messages.registration import (
    RegistrationInformationSupplied,
    RegistrationVerificationRequested,
    RegistrationWithdrawn,
)


async def _load_own_registration(context: RequestContext) -> ListedRegistration:
    if context.user.id != context.path["reference"]:
        raise NotAllowed
    # ``acting`` selects the field of the request that names the signed-in user.
    return await context.read_one("registration", ListedRegistration, acting="applicant")


def _build_status_path(registration: ListedRegistration) -> str:
    return f"/registrations/{registration.registration_id}"


def _render_step(
    context: RequestContext, template: str, title: str, registration: ListedRegistration, **variables: object
) -> Response:
    """Show a step. After the decision, links in old emails lead to the registration itself."""
    if registration.state in parts.DECIDED:
        return context.redirect(_build_status_path(registration))
    back = ("My registration", _build_status_path(registration))
    return context.render(template, title, registration=registration, back=back, parts=parts, **variables)


@page("/registrations/{reference}", "signed_in")
async def show_status(context: RequestContext) -> Response:
    """Say what is done, what the applicant must do, and what we do."""
    registration = await _load_own_registration(context)
    resend_form = Form(context, name="again", errors=NEW_LINK_ERRORS, depends_on={})
    if await resend_form.send(RegistrationVerificationRequested, registration_id=registration.registration_id):
        return context.redirect(_build_status_path(registration), f"We sent a new link to {registration.email}.")
    role = parts.find_role(await parts.load_programme(context), registration.role)
    return context.render(
        "registration/status.html",
        "My registration",
        registration=registration,
        role=role,
        parts=parts,
        supervisor_step=_assess_supervisor_step(registration),
    )


def _assess_supervisor_step(registration: ListedRegistration) -> str:
    """Return the state of the supervisor's approval. It is ``pending`` only while somebody can decide."""
    if all(requirement.code != "supervisor_missing" for requirement in registration.needs):
        return "approved"
    if registration.verified_at is None:
        return "unverified"
    can_decide = any(supervisor.state == "asked" and supervisor.is_active for supervisor in registration.supervisors)
    return "pending" if can_decide else "needed"


@page("/registrations/{reference}/documents", "signed_in", file_bytes_max=lambda _: documents.BYTES_MAX)
async def upload(context: RequestContext) -> Response:
    """Offer the blank form, and take the documents."""
    registration = await _load_own_registration(context)
    form = parts.build_upload_form(context, registration, button="Upload")
    if await parts.process_upload(context, form, registration):
        updated_registration = await _load_own_registration(context)
        if parts.list_documents_to_send(updated_registration):
            return context.redirect(
                context.request.url.path, "Your document has been received. Please upload the remaining document."
            )
        return context.redirect(
            _build_status_path(updated_registration), "Your document has been received and is pending review."
        )
    programme = await parts.load_programme(context)
    role = parts.find_role(programme, registration.role)
    return _render_step(
        context,
        "registration/documents.html",
        "Upload your documents",
        registration,
        form=form,
        office=programme.office,  # The program office's contact details.
        role=role,
    )


@page("/registrations/{reference}/documents/{document}", "signed_in")
async def own_document(context: RequestContext) -> Response:
    """Return a document that the applicant sent."""
    return await parts.download(context, await _load_own_registration(context))


@page("/registrations/{reference}/question", "signed_in")
async def answer_question(context: RequestContext) -> Response:
    """Show the administrators' questions, and take the answer."""
    registration = await _load_own_registration(context)
    answer = Text("answer", "Your response", rows=6)
    form = Form(context, answer, button="Submit response", depends_on={"our questions": registration.questions})
    if await form.send(RegistrationInformationSupplied):
        return context.redirect(_build_status_path(registration), "Thank you. Your response has been received.")
    return _render_step(
        context, "registration/question.html", "Provide additional information", registration, form=form
    )


@page("/registrations/{reference}/supervisors", "signed_in")
async def name_supervisors(context: RequestContext) -> Response:
    """Show who was asked for approval, and ask more supervisors."""
    registration = await _load_own_registration(context)
    form = Form(context, parts.SUPERVISORS_FIELD, button="Request approval", depends_on={})
    if await form.send(RegistrationInformationSupplied):
        return context.redirect(
            _build_status_path(registration),
            "We have emailed an approval request to your supervisor. Only one supervisor’s approval is required.",
        )
    role = parts.find_role(await parts.load_programme(context), registration.role)
    return _render_step(
        context, "registration/supervisors.html", "Your supervisors", registration, form=form, role=role
    )


@page("/registrations/{reference}/details", "signed_in")
async def correct_details(context: RequestContext) -> Response:
    """Correct the form."""
    registration = await _load_own_registration(context)
    role = parts.find_role(await parts.load_programme(context), registration.role)
    initial = {f"applicant.{name}": value for name, value in registration.form}
    fields = parts.build_role_fields(role, registration.form)
    form = Form(
        context, *fields, button="Save changes", initial=initial, depends_on={"our questions": registration.questions}
    )
    if await form.send(RegistrationInformationSupplied):
        return context.redirect(_build_status_path(registration), "Your changes have been saved.")
    lead = "To change your role or email address, withdraw this registration and register again."
    if registration.state == "information":  # An administrator has asked the applicant a question.
        lead = "Saving your changes also submits your response to our request for more information."
    lead += " If you change your name or date of birth, any document review or supervisor’s approval will be repeated."
    return _render_step(context, "form.html", "Edit your information", registration, form=form, lead=lead)


@page("/registrations/{reference}/withdraw", "signed_in")
async def withdraw(context: RequestContext) -> Response:
    """Withdraw the registration, after asking."""
    registration = await _load_own_registration(context)
    form = Form(context, button="Withdraw my registration", is_dangerous=True, depends_on={})
    if await form.send(RegistrationWithdrawn):
        context.forget_session()
        return context.redirect(
            "/register", "Your registration has been withdrawn. You can register again at any time."
        )
    lead = "This cannot be undone. To get an account later, you will need to register and submit your documents again."
    return _render_step(context, "form.html", "Withdraw your registration?", registration, form=form, lead=lead)

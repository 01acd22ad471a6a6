"""Register for an account: choose a role, fill in the form, review it, set a password and confirm the email address."""

from typing import Any, Final
from urllib.parse import quote, urlencode

from starlette.responses import Response

from frontends.portal import wording
from frontends.portal.fields import Checkbox, Choice, Hidden, LinkSecret, Password, Text
from frontends.portal.forms import Form
from frontends.portal.pages.applicants.registration_parts import (
    SUPERVISORS_FIELD,
    answers,
    build_role_fields,
    find_role,
    load_programme,
)
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from frontends.portal.sending import Refused, Waiting
from messages.answer import Answer
from messages.lists.programme import ListedProgramme, OfferedRole
from messages.lists.terms import ListedTerms
from messages.registration import (
    Applicant,
    RegistrationEmailVerified,
    RegistrationFormChecked,
    RegistrationSubmitted,
    RegistrationVerificationRequested,
)
from messages.values.sentences import join_with_and

_EMAIL: Final = Text(
    "email",
    "Email address",
    hint="You will use this email address to sign in. We will send you a link to confirm it.",
    type="email",
    autocomplete="email",
)
_NO_TERMS: Final = "none"
"""The version to which an applicant agrees while the site has published no terms."""
_PLACEHOLDERS: Final = {
    "email": "nobody@example.org",
    "applicant.first_name": "Unknown",
    "applicant.last_name": "Unknown",
}
"""Valid values that replace invalid required ones, so that the rest of the form can still be validated."""
_SAME_REPLY_FOR_ALL: Final[dict[str, Any]] = {"hides_accounts": True}
"""These pages are public, so a reply must not reveal whether an address or a number has an account (rule 127)."""
NEW_LINK_ERRORS: Final = {
    "too_soon": "We sent a link a moment ago. Check your spam folder, or try again in a few minutes."
}


@page("/register", "anyone")
async def choose_role(context: RequestContext) -> Response:
    """Ask for the role, which decides the questions."""
    roles = sorted((await load_programme(context)).roles, key=lambda role: (role.group, role.name))
    options = {role.name: f"{role.group}: {role.name}" if "agency_list" in role.steps else role.name for role in roles}
    form = Form(context, Choice("role", "Your role", options=options, errors={"missing": "Select your role."}))
    if form.is_valid:
        return context.redirect("/register/form?" + urlencode({"role": form.values["role"]}))
    return context.render("registration/role.html", "Create an account", form=form)


@page("/register/form", "anyone")
async def enter_details(context: RequestContext) -> Response:
    """Ask the role's questions. The review carries the answers along in the page, so nothing is stored before the end."""
    programme = await load_programme(context)
    role = find_role(programme, context.request.query_params.get("role", ""))
    step = context.posted.get("_form")
    supervisor_fields = [SUPERVISORS_FIELD] if "supervisor" in role.steps else []
    details = Form(context, _EMAIL, *build_role_fields(role), *supervisor_fields, name="details", is_carried=bool(step))
    if step == "details":
        await details.check(RegistrationFormChecked, _PLACEHOLDERS, role=role.name, **_SAME_REPLY_FOR_ALL)
    if step in ("details", "review") and details.is_valid:
        return await _review(context, programme, role, details)
    return _render_details(context, role, details)


def _render_details(context: RequestContext, role: OfferedRole, details: Form) -> Response:
    lead = f"You are registering for the following role: {role.name}."
    return context.render(
        "registration/details.html",
        "Your information",
        form=details,
        role=role,
        lead=lead,
        back=("Choose another role", "/register"),
    )


async def _review(context: RequestContext, programme: ListedProgramme, role: OfferedRole, details: Form) -> Response:
    """Show the answers, and submit them with the password. A rejected answer leads back to the details."""
    terms = await context.read_one("terms", ListedTerms, programme.terms_version) if programme.terms_version else None
    review = _build_review_form(context, programme, has_terms=terms is not None)
    if await _submit(context, role, details, review):
        return context.redirect("/register/sent")
    if review.refusal and _is_about_details(review.refusal, details):
        review.errors.clear()
        details.show_refusal(review.refusal)
        return _render_details(context, role, details)
    return _render_review(context, role, details, review, terms)


async def _submit(context: RequestContext, role: OfferedRole, details: Form, review: Form) -> Answer | None:
    return await review.send(
        RegistrationSubmitted,
        registration_id=context.new_id(),
        role=role.name,
        consent={"terms_version": review.values.get("terms"), "agreed_at": context.sent_at},
        **_SAME_REPLY_FOR_ALL,
        **details.message_fields(),
    )


def _is_about_details(refusal: Answer, details: Form) -> bool:
    """Return whether a refusal names a field of the first step, such as ``applicant.dea_number``."""
    top_level_field, _, _ = (refusal.field or "").partition(".")
    return top_level_field in details.message_fields()


def _render_review(
    context: RequestContext, role: OfferedRole, details: Form, review: Form, terms: ListedTerms | None
) -> Response:
    detail_fields = details.message_fields()
    summary = [("Role", role.name), ("Email address", detail_fields["email"])]
    summary += answers(Applicant.model_construct(**detail_fields["applicant"]))
    summary += [("Supervisor", address) for address in detail_fields.get("supervisors", ())]
    # The page carries the previous step's inputs in hidden fields. Passwords and the inputs named here are left out.
    carried_inputs = dict(context.posted.without_secrets("_token", "_form", "_id", "_text", "terms", "agreed"))
    return context.render(
        "registration/review.html",
        "Review your registration",
        form=review,
        terms=terms,
        answers=summary,
        carried=carried_inputs,
    )


def _build_review_form(context: RequestContext, programme: ListedProgramme, *, has_terms: bool) -> Form:
    """Return the form for the password and the consent, and check that both passwords match."""
    consent = "I agree to use the PMP only as permitted by law"
    if has_terms:
        consent = "I have read and agree to the terms of use"
    hint = f"Your password must have {join_with_and(programme.password.needs)}."
    form = Form(
        context,
        Password(
            "password", "Password", hint=hint, autocomplete="new-password", errors={"missing": "Enter a password."}
        ),
        Password(
            "again",
            "Confirm password",
            autocomplete="new-password",
            is_sent=False,
            errors={"missing": "Re-enter your password."},
        ),
        Hidden("terms", is_sent=False),
        Checkbox("agreed", consent, is_sent=False),
        name="review",
        button="Submit registration",
        initial={"terms": programme.terms_version or _NO_TERMS},
        errors={
            "terms_not_published": (
                "The terms of use have just changed. Select “Edit your information”, and then continue to see the "
                "new terms."
            )
        },
    )
    if form.is_valid and form.values["password"] != form.values["again"]:
        form.fail("The passwords do not match.", "again")
    return form


@page("/register/sent", "anyone")
async def show_email_sent(context: RequestContext) -> Response:
    """Say what happens after the submission."""
    paragraphs = [
        "We have sent you a confirmation email. Please click the link to confirm your email address. If you have "
        "registered before, the email will explain how to sign in instead.",
        "If the email does not arrive within a few minutes, check your spam folder. You can also sign in to get a new link.",
    ]
    return context.render("message.html", "Check your email", paragraphs=paragraphs, link=("Sign in", "/sign-in"))


@page("/verify/{reference}", "anyone")
async def verify(context: RequestContext) -> Response:
    """Confirm the address with the secret of the link, or send a new link."""
    reference = context.path["reference"]
    link_errors = {
        "link_expired": "This link has expired. Please request a new one below.",
        "link_unknown": "This link is not valid. Use the link in our most recent email, or request a new one below.",
    }
    form = Form(context, LinkSecret("token", errors=link_errors), button="Confirm email address")
    resend_form = Form(context, name="again", errors=NEW_LINK_ERRORS)
    status_page = f"/registrations/{quote(reference, safe='')}"
    # With ``must_exist``, an unknown registration is rejected at once instead of being waited for.
    if await form.send(RegistrationEmailVerified, registration_id=reference, must_exist=True):
        next_step = "" if context.visitor else " Please sign in to see the next steps."
        return context.redirect(status_page, f"Your email address has been confirmed.{next_step}")
    if resend_form.is_posted and not await _is_registered(context, reference):
        resend_form.fail("This link was not recognized. Please copy the entire link from the email.")
    if await resend_form.send(RegistrationVerificationRequested, registration_id=reference):
        return context.redirect("/register/sent")
    refusal = form.refusal or resend_form.refusal
    if refusal and refusal.code in ("already_verified", "not_pending"):
        return context.redirect(status_page, wording.describe_refusal(refusal))
    return context.render("registration/verify.html", "Confirm your email address", form=form)


async def _is_registered(context: RequestContext, reference: str) -> bool:
    """Return whether a registration exists.

    Requesting a new link for a made-up ID would leave a deferred message, which would eventually alert the operators.
    No query about registrations is open to the public, so this tries a wrong token, which changes nothing.
    """
    try:
        await context.send(RegistrationEmailVerified, registration_id=reference, token="none", must_exist=True)  # noqa: S106
    except Waiting:
        context.status = 503  # Only this check is waiting. The user's own request has not been sent.
        raise
    except Refused as refused:
        is_id_unknown = refused.answer.code == "link_unknown" and refused.answer.field == "registration_id"
        return not is_id_unknown
    return True


@page("/identity-form", "anyone")
async def identity_form(context: RequestContext) -> Response:
    """Lead to the site's blank form. Without one, show a sample to print."""
    office = (await load_programme(context)).office
    if office is not None and office.identity_form_url:
        return context.redirect(office.identity_form_url)
    return context.render("registration/identity_form.html", "Identity verification form")

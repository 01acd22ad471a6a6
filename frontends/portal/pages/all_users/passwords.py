"""Let users reset a forgotten password, or change their current one."""

from starlette.responses import Response

from frontends.portal.fields import Field, LinkSecret, Password, Text
from frontends.portal.forms import Form
from frontends.portal.pages.all_users.sign_in import EMAIL_FIELD, explain_lockout, render_expired_link
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from messages.account import AccountPasswordReset, AccountPasswordResetRequested, AccountPasswordSet
from messages.lists.programme import ListedProgramme
from messages.values.sentences import join_with_and

CURRENT_PASSWORD = Password(
    "current_password", "Current password", errors={"wrong": "The current password is incorrect."}
)
_USERNAME = Text(
    "username",
    "Email address",
    hint="Used only to help your password manager save the new password.",
    type="email",
    autocomplete="username",
    is_optional=True,
    is_sent=False,
)
"""For password managers. The portal cannot fill it in, because a reset link does not reveal its account."""


@page("/forgot-password", "anyone")
async def forgot_password(context: RequestContext) -> Response:
    """Email a link for a new password. The page is the same for known and unknown addresses."""
    form = Form(context, EMAIL_FIELD, button="Send link")
    if await form.send(AccountPasswordResetRequested):
        return context.render("sessions/reset_sent.html", "Check your email", address=form.values["address"])
    lead = "Enter the email address you registered with. We will email you a link to set a new password."
    return context.render("form.html", "Reset your password", form=form, lead=lead, back=("Sign in", "/sign-in"))


@page("/reset/{id}", "anyone")
async def reset_password(context: RequestContext) -> Response:
    """Set a new password with the link from the email."""
    if not (context.posted.texts or (await context.read_list("reset_link", only=context.path["id"])).items):
        return render_expired_link(context, "/forgot-password")
    form = await _build_password_form(context, LinkSecret("token"), _USERNAME, button="Set password")
    if await form.send(AccountPasswordReset, reset_id=context.path["id"]):
        return _sign_in_again(context)
    if form.refusal is not None and form.refusal.code == "link_not_valid":
        return render_expired_link(context, "/forgot-password")
    return context.render("form.html", "Set a new password", form=form)


@page("/account/password", "account")
async def change_password(context: RequestContext) -> Response:
    """Set a new password with the current one."""
    form = await _build_password_form(context, CURRENT_PASSWORD, button="Change password")
    if await form.send(AccountPasswordSet):
        return _sign_in_again(context)
    explain_lockout(context, form)
    lead = "Changing your password will sign you out on all devices."
    return context.render("form.html", "Change your password", form=form, lead=lead, back=("My account", "/account"))


async def _build_password_form(context: RequestContext, *leading_fields: Field, button: str) -> Form:
    """Return a form with these fields, then the new password and its confirmation."""
    # The program's public settings list the password rules (``needs``) as phrases.
    programme = await context.read_one("programme", ListedProgramme)
    errors = {"password_unchanged": "Your new password must be different from your current password."}
    hint = f"Your password must have {join_with_and(programme.password.needs)}."
    form = Form(
        context,
        *leading_fields,
        Password("password", "New password", hint=hint, autocomplete="new-password", errors=errors),
        Password(
            "again",
            "Confirm new password",
            autocomplete="new-password",
            is_sent=False,
            errors={"missing": "Re-enter your new password."},
        ),
        button=button,
    )
    if form.is_valid and form.values["again"] != form.values["password"]:
        form.fail("The new passwords do not match. Please enter them again.", "again")
    return form


def _sign_in_again(context: RequestContext) -> Response:
    context.forget_session()
    return context.redirect("/sign-in", "Your password has been changed. Please sign in with your new password.")

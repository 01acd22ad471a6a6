"""Sign in with a password and an MFA code, or with a one-time link, and sign out."""

import asyncio
import math
from collections.abc import Awaitable
from dataclasses import replace

import structlog
from starlette.responses import Response

from frontends.portal.cookies import CODES_WARNING, PASSWORD_WARNING, PHONE_WARNING
from frontends.portal.fields import LinkSecret, Password, Text
from frontends.portal.forms import Form
from frontends.portal.request_context import RequestContext, parse_result
from frontends.portal.routing import page
from frontends.portal.sending import Refused
from handlers.secrets.one_time_codes import is_recovery_code, without_separators
from messages.account import AccountLoginAttempted
from messages.answer import Answer
from messages.errors import PmpError
from messages.results import RefusedLogin
from messages.session import (
    LoginResult,
    SessionCodeEntered,
    SessionEnded,
    SessionLinkOpened,
    SessionLinkRequested,
    SignedIn,
)

log = structlog.get_logger("pmp.portal")

EMAIL_FIELD = Text(
    "address",
    "Email address",
    type="email",
    autocomplete="username",
    errors={
        "missing": "Enter your email address.",
        "too_many_requests": (
            "Too many links have been requested for this email address. Use the link in the most recent email, or "
            "try again in an hour."
        ),
    },
)
_LOW_RECOVERY_CODES = 3
_SIGN_OUT_WAIT_SECONDS = 2.0
"""Someone who signs out may close the tab within seconds, and must have the new cookie by then."""
_SIGNED_OUT_IN_OUTAGE = (
    "You have been signed out on this computer. The service is not responding, so you may have to wait before you can sign "
    "in again."
)


@page("/sign-in", "anyone", takes_stale_forms=True)
async def sign_in(context: RequestContext) -> Response:
    """Begin a session, and go on to the page that the user wanted."""
    form = Form(
        context,
        EMAIL_FIELD,
        Password("password", "Password", errors={"missing": "Enter your password."}),
        button="Sign in",
        errors={
            "wrong": "The email address or password is incorrect.",
            "expired": "Your password has expired. Select “Reset your password” below.",
            "not_active": "Your account is suspended or closed. Please see the email we sent you for the reason and next steps.",
        },
    )
    if _is_signed_in_already(context, form):
        return context.redirect(context.next_page)
    if answer := await form.send(AccountLoginAttempted, session=context.new_session):
        context.begin_session()
        return _redirect_after_sign_in(context, answer)
    if form.refusal is not None and form.refusal.code == "code_required":
        context.begin_session()  # The password was right. The session has no user until the MFA code is entered.
        context.is_valid_sign_in = True
        return context.redirect(context.with_next("/sign-in/code"))
    explain_lockout(context, form)
    return context.render("sessions/sign_in.html", "Sign in", form=form, enter=_build_link_request_url(context))


def _is_signed_in_already(context: RequestContext, form: Form) -> bool:
    """Return whether to skip the sign-in, because the same user is already signed in, perhaps from another tab."""
    user = context.visitor
    if user is None or user.holder == "link":
        return False
    if not form.is_posted:
        return user.holder == "account"
    entered_address = form.values["address"] or user.address
    return not context.is_form_current and entered_address.casefold() == user.address.casefold()


def _build_link_request_url(context: RequestContext) -> str:
    """Return where to ask for a one-time link. Only pages that such a link opens may follow it."""
    return context.with_next("/enter") if context.next_page.startswith(("/tickets", "/reports")) else "/enter"


@page("/sign-in/code", "anyone", takes_stale_forms=True)
async def enter_code(context: RequestContext) -> Response:
    """Ask for the second factor."""
    if context.visitor is not None:
        return context.redirect(context.next_page)
    has_recovery_code = is_recovery_code(without_separators(context.posted.get("code")))
    is_recovery = "recovery" in context.request.query_params
    advice = "Try another recovery code." if is_recovery or has_recovery_code else "Wait for a new code and try again."
    errors = {
        "missing": "Enter the verification code.",
        "code_wrong": f"The code is incorrect or has already been used. {advice}",
        "code_unusable": "We cannot accept codes from your authenticator app right now. Enter a recovery code.",
    }
    hint = "Enter the 6-digit code from your authenticator app."
    code = Text("code", "Verification code", hint=hint, autocomplete="one-time-code", is_numeric=True, errors=errors)
    if is_recovery:  # A recovery code has letters, which a phone's number pad lacks.
        code = replace(
            code,
            label="Recovery code",
            hint="Enter one of the recovery codes you saved during setup.",
            is_numeric=False,
        )
    form = Form(context, code, button="Sign in")
    if answer := await form.send(SessionCodeEntered, session=context.session):
        return _redirect_after_sign_in(context, answer, has_recovery_code=has_recovery_code)
    # Either this browser's cookie does not come from a password sign-in, or the time for entering the code is over.
    if not context.secret.is_session or (form.refusal is not None and form.refusal.code == "session_over"):
        context.forget_session()
        return context.redirect(
            context.with_next("/sign-in"), "Your sign-in attempt has expired. Please sign in again."
        )
    explain_lockout(context, form)
    return context.render("sessions/code.html", "Verify your identity", form=form, is_recovery=is_recovery)


def _redirect_after_sign_in(context: RequestContext, answer: Answer, *, has_recovery_code: bool = False) -> Response:
    user = parse_result(answer, LoginResult).user
    assert user is not None
    context.record_sign_in(user)
    has_few_codes = user.recovery_codes_left is not None and user.recovery_codes_left <= _LOW_RECOVERY_CODES
    warnings = {PASSWORD_WARNING: user.remind, CODES_WARNING: has_few_codes, PHONE_WARNING: has_recovery_code}
    return context.redirect(context.next_page, " ".join(name for name, is_due in warnings.items() if is_due))


def explain_lockout(context: RequestContext, form: Form) -> None:
    """Say how long to wait, if the form was refused because the address is locked."""
    if form.refusal is None or form.refusal.code != "locked":
        return
    until = parse_result(form.refusal, RefusedLogin).locked_until
    assert until is not None
    seconds_left = (until - context.site.clock()).total_seconds()
    minutes = max(1, math.ceil(seconds_left / 60))
    if minutes == 1:
        wait = "1 minute"
    elif minutes <= 120:
        wait = f"{minutes} minutes"
    else:
        wait = f"{math.ceil(minutes / 60)} hours"
    form.errors.clear()
    form.fail(f"There have been too many failed attempts. Please try again in {wait}, or reset your password.")


@page("/sign-out", "anyone", takes_stale_forms=True, is_limited=False, checks_own_session=True)
async def sign_out(context: RequestContext) -> Response:
    """Replace the browser's secret, whether or not the workers end the session. Without the secret, nobody can use it."""
    form = Form(context, button="Sign out")
    if not form.is_posted:
        return context.render("form.html", "Sign out", form=form)
    is_over = await _succeeds_promptly(context.check_session()) and context.visitor is None
    has_ended = is_over or await _succeeds_promptly(context.send(SessionEnded, session=context.session))
    context.forget_session()
    return context.redirect("/sign-in", "You have been signed out." if has_ended else _SIGNED_OUT_IN_OUTAGE)


async def _succeeds_promptly(request: Awaitable[object]) -> bool:
    try:
        async with asyncio.timeout(_SIGN_OUT_WAIT_SECONDS):
            await request
    except (PmpError, Refused, TimeoutError) as error:
        log.warning("workers_not_reached", error=type(error).__name__)
        return False
    return True


@page("/enter", "anyone")
async def request_link(context: RequestContext) -> Response:
    """Email a one-time link to someone who cannot sign in."""
    form = Form(context, EMAIL_FIELD, button="Send link")
    if await form.send(SessionLinkRequested):
        paragraphs = [
            f"If {form.values['address']} is associated with a help desk ticket or is on file for a pharmacy or "
            "practice, we have sent a link to that address.",
            "The link can be used only once and will expire shortly. If you do not receive the email, check your spam folder.",
        ]
        return context.remember_next_page(context.render("message.html", "Check your email", paragraphs=paragraphs))
    lead = (
        "We will email you a link to view your help desk tickets. If you do not have an account, you can also use "
        "the link to submit data for your pharmacy or practice."
    )
    return context.render("form.html", "Get a one-time link", form=form, lead=lead, back=("Sign in", "/sign-in"))


@page("/enter/{id}", "anyone", takes_stale_forms=True)
async def open_link(context: RequestContext) -> Response:
    """Use up a one-time link. That takes a click, because mail scanners open links, too."""
    form = Form(context, LinkSecret("token"), button="Continue")
    if answer := await form.send(SessionLinkOpened, link_id=context.path["id"], session=context.new_session):
        context.begin_session()
        user = parse_result(answer, SignedIn)
        context.record_sign_in(user)
        advice = "To get administrator access, sign out and create an account with the Admin role."
        return context.redirect(context.remembered_page, advice if user.needs_admin_account else "")
    if form.refusal is not None and form.refusal.code == "link_not_valid":
        if context.visitor is not None and not context.is_form_current:  # Another tab has used it.
            return context.redirect("/")
        return render_expired_link(context, "/enter")
    return context.render(
        "form.html",
        "Sign in with a one-time link",
        form=form,
        lead="Select Continue to sign in. This link can be used only once.",
    )


def render_expired_link(context: RequestContext, new_link_path: str) -> Response:
    """Return the page for a link that was used, was replaced or has expired. ``new_link_path`` is the path for a new link."""
    context.forms = []  # The new page must not list the errors of the form that was just rejected.
    context.status = 410
    paragraphs = ["The link has expired, has already been used, or has been replaced by a newer link."]
    return context.render(
        "message.html", "This link is no longer valid", paragraphs=paragraphs, link=("Get a new link", new_link_path)
    )

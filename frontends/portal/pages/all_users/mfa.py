"""Set up multi-factor authentication (MFA) with an authenticator app, and show the recovery codes once.

The TOTP seed and the recovery codes are derived from the secret in the browser's cookie, so a reload shows the same QR
code and no process stores a seed. A *setup ID* in a hidden field selects the seed: it is fixed for the first setup,
and random for each replacement.
"""

import base64
import secrets
from textwrap import wrap

import segno
from starlette.responses import Response

from frontends.portal import cached_pages
from frontends.portal.fields import Hidden, Text
from frontends.portal.forms import Form
from frontends.portal.pages.all_users.passwords import CURRENT_PASSWORD
from frontends.portal.pages.all_users.sign_in import explain_lockout
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from frontends.portal.session_cache import SessionCache
from handlers.secrets.one_time_codes import RECOVERY_CODES, build_provisioning_uri
from messages.account import AccountFactorAdded

_FIRST_SETUP = "first"
"""The setup ID of a first setup. Its seed is never shown again once the account has MFA."""
_CODE = Text(
    "code",
    "Verification code",
    autocomplete="one-time-code",
    is_short=True,
    is_numeric=True,
    errors={
        "missing": "Enter the 6-digit code from your authenticator app.",
        "code_wrong": "The code is incorrect. Make sure that your app is using the setup key on this page, and that the time "
        "on your device is correct.",
    },
)


@page("/account/factor", "account", is_gated=False)
async def second_factor(context: RequestContext) -> Response:
    """Show whether MFA is set up, or add the authenticator app. With ``?new``, replace it."""
    if context.posted.get("_form") == "saved":
        await cached_pages.delete_pages(context)  # Otherwise, Back would show the recovery codes again.
        return context.redirect(context.next_page)
    has_factor = context.user.factor == "enrolled"
    setup_id = await _choose_setup_id(context, has_factor=has_factor)
    password_fields = () if setup_id == _FIRST_SETUP else (CURRENT_PASSWORD,)
    form = Form(
        context,
        Hidden("setup", is_sent=False),
        _CODE,
        *password_fields,
        button="Verify and finish",
        initial={"setup": setup_id},
    )
    seed = base64.b32encode(context.secret.derive("seed", setup_id)[:20]).decode()  # 160 bits, as RFC 4226 recommends.
    codes = [_derive_recovery_code(context, index) for index in range(RECOVERY_CODES)]
    # The back end ends all of the user's sessions except this one.
    if await form.send(AccountFactorAdded, seed=seed, recovery_codes=" ".join(codes), session=context.session):
        # A cached page with a form error would show the seed, which is now in use.
        await cached_pages.delete_pages(context)
        return context.render("sessions/recovery_codes.html", "Save your recovery codes", codes=codes)
    is_replacing = "new" in context.request.query_params and setup_id != _FIRST_SETUP
    if has_factor and not is_replacing:
        context.forms = []  # This page has no form, so it must not list the form's errors.
        return context.render(
            "sessions/factor.html", "Multi-factor authentication (MFA)", back=("My account", "/account")
        )
    explain_lockout(context, form)
    return _render_setup_page(context, form, seed)


async def _choose_setup_id(context: RequestContext, *, has_factor: bool) -> str:
    """Continue the setup of the posted form, or of one that was saved when the session ended, or else begin one."""
    cache = SessionCache(context.site, context.secret, topic="mfa")
    if setup_id := context.posted.get("setup") or context.unsent.get("setup"):
        await cache.clear()  # The seed may be in use from now on, so no new page may show it.
        return setup_id
    if not has_factor:
        return _FIRST_SETUP
    # The user may already have scanned the QR code, so a reload must show the same one.
    replacement_id = await cache.get("setup") or secrets.token_hex(16).encode()
    await cache.put("setup", replacement_id, is_of_user=True)
    return replacement_id.decode()


def _render_setup_page(context: RequestContext, form: Form, seed: str) -> Response:
    otpauth_uri = build_provisioning_uri(
        seed, account=context.user.address, issuer=context.site.settings.programme_name
    )
    qr_code = segno.make_qr(otpauth_uri).svg_inline(light="#fff", omitsize=True)
    return context.render(
        "sessions/add_factor.html",
        "Set up multi-factor authentication (MFA)",
        form=form,
        picture=qr_code,
        key=" ".join(wrap(seed, 4)),
    )


def _derive_recovery_code(context: RequestContext, index: int) -> str:
    """Return a code of four groups of five characters. A double click gets the same codes."""
    characters = context.new_id(f"recovery code {index}")[:20].upper()
    return "-".join(wrap(characters, 5))

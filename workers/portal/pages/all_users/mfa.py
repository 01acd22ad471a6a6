"""Set up an authenticator app, and show the recovery codes once.

Seed and codes are derived from the browser's secret. So a reload shows the same QR code, and no process keeps a draft.
"""

from __future__ import annotations

import base64
import secrets
from textwrap import wrap

import segno
from starlette.responses import Response

from handlers.secrets.one_time_codes import RECOVERY_CODES, setup_address
from messages.account import AccountFactorAdded
from workers.portal import cached_pages
from workers.portal.fields import Hidden, Text
from workers.portal.forms import Form
from workers.portal.pages.all_users.passwords import CURRENT_PASSWORD
from workers.portal.pages.all_users.sign_in import explain_lock
from workers.portal.request_context import Visit
from workers.portal.routing import page

_FIRST = "first"
"""Names the seed of a first setup. It is never shown again once the account has a factor."""
_CODE = Text(
    "code",
    "Code from the app",
    autocomplete="one-time-code",
    is_short=True,
    is_numeric=True,
    errors={
        "missing": "Enter the 6 digits that the app shows.",
        "code_wrong": "This code is wrong. Check that your app has the key on this page, and that your clock is right.",
    },
)


@page("/account/factor", "account", is_gated=False)
async def second_factor(visit: Visit) -> Response:
    """Show the state of the second factor, or add or replace it."""
    has_factor = visit.user.factor == "enrolled"
    setup = visit.posted.get("setup") or visit.unsent.get("setup") or (secrets.token_hex(16) if has_factor else _FIRST)
    proof = () if setup == _FIRST else (CURRENT_PASSWORD,)
    form = Form(visit, Hidden("setup", is_sent=False), _CODE, *proof, button="Add the app", initial={"setup": setup})
    seed = base64.b32encode(visit.secret.derive("seed", setup)[:20]).decode()
    codes = ["-".join(wrap(visit.new_id(f"recovery code {n}")[:20].upper(), 5)) for n in range(RECOVERY_CODES)]
    if await form.send(AccountFactorAdded, seed=seed, recovery_codes=" ".join(codes), session=visit.session):
        await cached_pages.forget(visit)  # A form with an error shows the key, which is now in use.
        return visit.render("sessions/recovery_codes.html", "Save your recovery codes", codes=codes)
    if has_factor and (setup == _FIRST or "new" not in visit.request.query_params):
        visit.forms = []
        return visit.render("sessions/factor.html", "Your authenticator app", back=("My account", "/account"))
    explain_lock(visit, form)
    address = setup_address(seed, account=visit.user.address, issuer=visit.site.settings.programme_name)
    picture = segno.make_qr(address).svg_inline(light="#fff", omitsize=True)
    return visit.render(
        "sessions/add_factor.html",
        "Set up an authenticator app",
        form=form,
        picture=picture,
        key=" ".join(wrap(seed, 4)),
    )

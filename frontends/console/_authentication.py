"""Check the session and the permission of each request to the console, and answer a sign-in or sign-out."""

from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from urllib.parse import parse_qs

from starlette.requests import Request
from starlette.responses import HTMLResponse, RedirectResponse, Response

from frontends.console import safe_text
from frontends.console.request_context import ConsoleContext, ConsoleState
from frontends.console.safe_text import SafeText
from workers.settings.web import Right

_FORM_BYTES_MAX = 64 * 1024

type Handler = Callable[[ConsoleContext], Awaitable[Response]]


def require_permission(
    site: ConsoleState, permission: Right, handler: Handler
) -> Callable[[Request], Awaitable[Response]]:
    """Return an endpoint that checks the session and the permission on every request."""
    return partial(_handle_request, site, permission, handler)


async def _handle_request(site: ConsoleState, right: Right, handler: Handler, request: Request) -> Response:
    session = site.sessions.find(request.cookies.get(site.cookie, ""), is_refresh="x-refresh" in request.headers)
    if session is None:
        return signed_out_page(site, 401)
    if right not in session.rights:
        return HTMLResponse(site.templates.get_template("forbidden.html").render(right=SafeText(right)), 403)
    form: Mapping[str, list[str]] = {}
    if request.method == "POST":
        # A form without a Content-Length counts as too large.
        if int(request.headers.get("content-length", _FORM_BYTES_MAX + 1)) > _FORM_BYTES_MAX:
            return HTMLResponse("The submitted form is too large.", 413)
        form = parse_qs((await request.body()).decode("utf-8", "replace"))
    return await handler(ConsoleContext(site, request, session, form))


def signed_out_page(site: ConsoleState, status: int, reason: str = "") -> Response:
    """Return the page that tells how to sign in."""
    text = site.templates.get_template("signed_out.html").render(
        why=safe_text.sentence(reason), has_provider=bool(site.settings.oidc_issuer)
    )
    return HTMLResponse(text, status)


def redirect_signed_in(site: ConsoleState, cookie: str) -> Response:
    """Redirect to the home page, and set the cookie of a new session."""
    response = RedirectResponse("/", 303)
    response.set_cookie(site.cookie, cookie, httponly=True, samesite="lax", secure=site.is_encrypted)
    return response

"""The routes of the console, which is the operators' web interface.

Each route requires one permission (``Right``): ``look`` to view pages, ``act`` to change something, or ``reveal`` to see the
content of a failed message.
"""

from functools import partial
from typing import Final

from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import HTMLResponse, Response
from starlette.routing import Mount, Route
from starlette.staticfiles import StaticFiles

from frontends.console import (
    actions,
    broker,
    failures,
    messages,
    now,
    outgoing,
    pauses,
    reporting,
    safe_text,
    schedule,
    search,
    suppressed_addresses,
)
from frontends.console._authentication import (
    Handler,
    redirect_signed_in,
    require_permission,
    signed_out_page,
)
from frontends.console.request_context import ConsoleState
from frontends.server_common.guard import Guard
from frontends.server_common.styles import stylesheet_route
from messages.errors import AuditKeyMissing, PmpError
from workers.settings.web import Right

ROUTES: Final[tuple[tuple[str, str, Right, Handler], ...]] = (
    ("GET", "/", "look", now.now_page),
    ("GET", "/help/{name}", "look", now.help_page),
    ("GET", "/failures", "look", failures.failures_page),
    ("GET", "/failures/{cause}", "look", failures.cause_page),
    ("POST", "/failures/{cause}", "act", failures.decide),
    ("GET", "/messages", "look", search.list_page),
    ("POST", "/messages", "look", search.submit),
    ("GET", "/messages/{seq:int}", "look", messages.message_page),
    ("POST", "/messages/{seq:int}", "act", messages.decide),
    ("POST", "/messages/{seq:int}/reveal", "reveal", messages.reveal),
    ("POST", "/find", "look", messages.find),
    ("GET", "/outgoing", "look", outgoing.outgoing_page),
    ("POST", "/outgoing", "act", outgoing.decide),
    ("GET", "/outgoing/stopped", "look", suppressed_addresses.suppressed_page),
    ("POST", "/outgoing/stopped", "look", suppressed_addresses.submit),
    ("POST", "/outgoing/stopped/restore", "act", suppressed_addresses.restore),
    ("GET", "/reporting", "look", reporting.reporting_page),
    ("GET", "/schedule", "look", schedule.schedule_page),
    ("POST", "/schedule", "act", schedule.decide),
    ("GET", "/broker", "look", broker.broker_page),
    ("POST", "/broker", "act", broker.check_broker),
    ("POST", "/pause", "act", pauses.pause),
    ("GET", "/actions", "look", actions.actions_page),
)


def console_app(site: ConsoleState) -> Starlette:
    """Return the application of the console."""
    routes = [
        Route(path, require_permission(site, permission, handler), methods=[method])
        for method, path, permission, handler in ROUTES
    ]
    if site.settings.oidc_issuer:
        from frontends.console.identity import IdentityProvider  # noqa: PLC0415 - its libraries are optional

        routes += IdentityProvider(site).routes()
    return Starlette(
        routes=[
            *routes,
            Route("/sign-in/{secret}", partial(_sign_in, site), methods=["GET"]),
            Route("/sign-out", partial(_sign_out, site), methods=["POST"]),
            stylesheet_route("frontends.console", "static/pmp.css"),
            Mount("/static", StaticFiles(packages=[("frontends.console", "static")])),
        ],
        # The guard rejects requests for other hosts and forms from other sites, and adds the security headers.
        middleware=[Middleware(Guard, url=site.settings.console_url)],
        exception_handlers={PmpError: partial(_show_unavailable_page, site)},
    )


async def _sign_in(site: ConsoleState, request: Request) -> Response:
    """Sign an operator in with a one-time link from the command line."""
    cookie = await site.sessions.use_link(request.path_params["secret"])
    if cookie is None:
        return signed_out_page(
            site,
            403,
            "This sign-in link has expired or has already been used. Please follow the instructions below to sign in.",
        )
    return redirect_signed_in(site, cookie)


async def _sign_out(site: ConsoleState, request: Request) -> Response:
    site.sessions.end(request.cookies.get(site.cookie, ""))
    response = signed_out_page(site, 200)
    response.delete_cookie(site.cookie, secure=site.is_encrypted)
    return response


async def _show_unavailable_page(site: ConsoleState, _: Request, error: Exception) -> Response:
    """Explain that the audit key is missing or the database is unavailable. An open page keeps showing its last state."""
    template = "key_missing.html" if isinstance(error, AuditKeyMissing) else "away.html"
    text = site.templates.get_template(template).render(why=safe_text.sentence(str(error)))
    return HTMLResponse(text, 503)

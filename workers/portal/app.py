"""The way of every request: check the session and the right, read the form and its token, run the page, explain what failed."""

from __future__ import annotations

from functools import partial
from typing import Final
from urllib.parse import quote, urlencode

import structlog
from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import HTMLResponse, Response
from starlette.routing import Mount, Route
from starlette.staticfiles import StaticFiles

from messages.errors import Invalid, Malformed, Misconfigured, NotAuthorised, Transient
from workers.infrastructure.logs import places
from workers.patient_report import embedded
from workers.portal import cached_pages, unsent_forms, wording
from workers.portal.acting import NotAllowed
from workers.portal.form_data import UNSHOWN, read_posted
from workers.portal.forms import NOT_SENT
from workers.portal.request_context import Visit
from workers.portal.routing import Page, all_pages
from workers.portal.sending import Refused
from workers.portal.site import Site
from workers.server_common.broker_logins import RateLimit
from workers.server_common.guard import Guard
from workers.server_common.styles import stylesheet_route

log = structlog.get_logger("pmp.portal")

_PROBLEMS: Final = {
    400: ("We could not read your form", "Go back, open the page again, and send the form once more."),
    403: ("You cannot open this page", "It is for other users. If it came in an e-mail, sign in with the address that got it."),
    404: ("Page not found", "Check the address. If it came in an e-mail, copy the whole link."),
    413: ("Your form is too long", "Go back, shorten the text, and send it again."),
    429: ("Wait a minute", "Too many forms came from your network. Your answers are kept on this page. Try again in a minute."),
    500: ("Something went wrong", "It is not your fault. Try again later. If it happens again, contact us."),
    503: ("The service is not available", "We cannot reach our system right now. Try again in a few minutes."),
}  # fmt: skip
_NOT_KEPT: Final = "The page that you had here is no longer kept. If you still need it, start again."
_WAITS: Final = "Your form was not sent. We keep your text for an hour, and show it when you are back on its page."


def portal_app(site: Site) -> Starlette:
    """Return the application of the portal."""
    per_minute = site.settings.forms_per_minute
    limit = RateLimit(per_minute / 60, per_minute)
    routes = [Route(one.path, partial(_answer, site, limit, one), methods=["GET", "POST"]) for one in all_pages()]

    async def no_such_page(request: Request, _: Exception) -> Response:
        return _problem(Visit(site, request), 404)

    routes.append(Route("/report.css", lambda _: Response(embedded.stylesheet(), media_type="text/css")))
    routes.append(stylesheet_route("workers.portal", "static/portal.css"))
    if site.settings.ehrs:
        from workers.portal.launch.routes import launch_routes  # noqa: PLC0415 - it needs the extra `oidc`

        routes += launch_routes(site)
    return Starlette(
        routes=[*routes, Mount("/static", StaticFiles(packages=[("workers.portal", "static")]))],
        middleware=[Middleware(Guard, url=site.settings.url, what="portal", health_path="/health")],
        exception_handlers={HTTPException: no_such_page},
    )


async def _answer(site: Site, limit: RateLimit, page: Page, request: Request) -> Response:
    request, page_id = cached_pages.split_id(request)
    visit = Visit(site, request, is_staff=page.is_for_staff)
    try:
        response = await (_post(visit, page, limit) if request.method == "POST" else _get(visit, page, page_id))
    except HTTPException as error:
        response = _problem(visit, error.status_code)
    except NotAllowed:
        response = _problem(visit, 403)
    except Invalid:  # a value from the address, which no form has checked
        response = _problem(visit, 404)
    except Refused as refused:
        status = 403 if refused.answer.status == "refused" else 503
        response = _problem(visit, status, ("This is not possible", wording.refusal(refused.answer)))
    except Malformed:  # larger than the workers or RabbitMQ accept
        response = _problem(visit, 413)
    except (Transient, Misconfigured, NotAuthorised) as error:
        log.warning("workers_not_reached", error=type(error).__name__, reason=str(error))
        response = _problem(visit, 503, ("Your form was not sent", wording.AWAY) if visit.posted.texts else None)
    except Exception as error:  # noqa: BLE001 - the user gets a page, and the log gets no values
        log.error("request_failed", error=type(error).__name__, where=places(error))
        response = _problem(visit, 500)
    if visit.next_secret != visit.secret:
        await cached_pages.forget(visit)
    if request.method == "POST":
        response = await cached_pages.keep(visit, response)
    visit.set_cookies(response)
    return response


async def _get(visit: Visit, page: Page, page_id: str) -> Response:
    kept = await cached_pages.find(visit, page_id) if page_id else None
    if kept is not None and kept.tells_of_outage(visit):
        return kept.shown(visit)
    await visit.check_session()
    if (detour := _detour(visit, page)) is not None:
        return detour
    if not page.admits(visit.visitor):
        raise NotAllowed
    if kept is not None and kept.is_for(visit.visitor):
        return kept.shown(visit)
    if page_id:
        return visit.redirect(cached_pages.page_address(visit), _NOT_KEPT)
    visit.unsent = await unsent_forms.find(visit)
    return await (_give_back(visit, page) if visit.unsent.texts else page.handler(visit))


async def _post(visit: Visit, page: Page, limit: RateLimit) -> Response:
    try:
        await visit.check_session()
    except (Transient, Misconfigured, NotAuthorised):
        if not await _read_form(visit, 0):
            raise HTTPException(400) from None
        raise
    is_admitted = page.admits(visit.visitor) and _first_stop(visit, page) is None
    if not await _read_form(visit, page.file_bytes_max(visit.site.settings) if is_admitted else 0):
        if (detour := _detour(visit, page)) is not None:
            return detour
        raise HTTPException(400 if is_admitted else 403)
    if is_admitted and (visit.visitor is None or "anyone" in page.audience):  # These forms send e-mails to any address.
        address = visit.request.client.host if visit.request.client else ""
        if limit.wait_seconds(address):
            raise HTTPException(429)
        limit.count(address)
    if is_admitted and (visit.is_form_current or page.takes_stale_forms) and not visit.posted.get("_unsent"):
        return await page.handler(visit)
    return await _hold_back(visit, page)


async def _read_form(visit: Visit, file_bytes_max: int) -> bool:
    """Read the form, and return whether it was shown in this browser. Otherwise it is forged."""
    visit.posted = await read_posted(visit.request, file_bytes_max)
    return visit.is_form_current or bool(visit.form_author)


async def _hold_back(visit: Visit, page: Page) -> Response:
    """Keep a form that must not act now, and lead the user back to it. With ``_unsent``, the script saves it at a time-out."""
    is_public = "anyone" in page.audience and not visit.posted.get("_unsent")
    reader = visit.identity if is_public else visit.form_author  # Only its author gets a form that may name a patient.
    notice = ""
    if visit.posted.has_answers:
        if await unsent_forms.keep(visit, reader):
            notice = "" if reader == visit.identity and _first_stop(visit, page) is None else _WAITS
        elif not visit.posted.get("_unsent"):
            raise HTTPException(503)
    elif not _may_have_ended_session(visit):
        notice = NOT_SENT
    if (detour := _detour(visit, page, notice)) is not None:
        return detour
    if notice == _WAITS:
        notice = f"You are no longer signed in as the person who filled in the form. {notice}"
    elif not page.admits(visit.visitor):
        raise NotAllowed
    return visit.redirect(cached_pages.page_address(visit), notice)


def _may_have_ended_session(visit: Visit) -> bool:
    """Return whether this may be the second click on a new password. The first has then taken effect."""
    return visit.visitor is None and any(name.startswith(UNSHOWN) for name in visit.posted.texts)


async def _give_back(visit: Visit, page: Page) -> Response:
    """Show ``visit.unsent`` in its form. If the page has no such form, as for a later step, show the text alone."""
    response = await page.handler(visit)
    mark = f'name="_form" value="{visit.unsent.get("_form")}"'.encode()
    if not (isinstance(response, HTMLResponse) and mark in response.body and any(form.errors for form in visit.forms)):
        visit.status, visit.forms = 422, []
        kept = [("_token", visit.form_token), *visit.unsent.without_secrets()]
        response = visit.render("problem.html", "Your form was not sent", text=NOT_SENT, kept=kept)
    await unsent_forms.forget(visit)
    return await cached_pages.keep(visit, response)


def _first_stop(visit: Visit, page: Page) -> str | None:
    """Return the path of what must come before this page."""
    user = visit.visitor
    if user is None:
        return None if page.admits(None) else "/sign-in"
    if page.is_gated and user.factor == "needed":
        return "/account/factor"
    if page.is_gated and user.terms_to_accept:
        return f"/terms/{quote(user.terms_to_accept, safe='')}"
    return None


def _detour(visit: Visit, page: Page, notice: str = "") -> Response | None:
    """Send the user to what must come first, and from there back to this page."""
    if (stop := _first_stop(visit, page)) is None:
        return None
    if visit.visitor is None and (visit.secret.is_session or visit.form_author):
        ended = "Your session has ended. Sign in again."
        if visit.request.url.path.startswith("/registrations/"):
            ended += " A decision on your registration also ends it. If we approved you, your password is the same."
        notice = f"{ended} {notice}".strip()
    return visit.redirect(f"{stop}?{urlencode({'next': cached_pages.page_address(visit)}, safe='/')}", notice)


def _problem(visit: Visit, status: int, words: tuple[str, str] | None = None) -> Response:
    title, text = words or _PROBLEMS.get(status, _PROBLEMS[400])
    visit.status, visit.forms = status, []
    kept = visit.posted.without_secrets() if status in (429, 503) else []
    return visit.render("problem.html", title, text=text, kept=kept)

"""Build the portal's web application, and handle each request.

A request passes these steps: check the session and the permission, read the form and its CSRF token, run the page
function, and turn any failure into an error page.

A posted form is *stale* if the user signed in or out after it was shown. A stale form takes no effect. Its text is
saved as an *unsent form* and is shown again when its author returns to the page. The result of every POST is cached and
reached by a redirect (Post/Redirect/Get). Inputs that begin with an underscore, such as ``_form`` (the form's name),
belong to the portal.
"""

from collections.abc import Iterator
from contextlib import contextmanager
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

from frontends.patient_report import embedded
from frontends.portal import cached_pages, documents, drafts, saved_schedule, unsent_forms, wording
from frontends.portal.acting import NotAllowed
from frontends.portal.form_data import SECRET_INPUT_PREFIX, read_form_data
from frontends.portal.forms import NOT_SENT
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import Page, all_pages
from frontends.portal.sending import Refused
from frontends.portal.site import Site
from frontends.server_common.broker_logins import RateLimit
from frontends.server_common.client_address import get_client_address
from frontends.server_common.guard import Guard
from frontends.server_common.styles import stylesheet_route
from messages.errors import Invalid, Malformed, Misconfigured, NotAuthorised, Transient
from workers.infrastructure.logs import list_frames as stack_locations

log = structlog.get_logger("pmp.portal")

_LINK_IS_NOT_ENOUGH: Final = (
    "Your one-time link does not open this page. If you have an account, please sign out and then sign in with "
    "your password."
)
_ERROR_TEXTS: Final = {
    400: ("We could not process your form", "Please go back, reload the page and submit the form again."),
    403: (
        "You do not have access to this page",
        "If you followed a link in an email, please sign in with the email address that received it.",
    ),
    404: (
        "Page not found",
        "Please check the web address. If you copied it from an email, make sure you copied the entire link.",
    ),
    413: ("Your entry is too long", "Please go back, shorten the text and submit the form again."),
    429: (
        "Too many requests",
        "Too many forms have been submitted from your network. Your entries have been kept on this page. Please try "
        "again in a minute.",
    ),
    500: (
        "Something went wrong",
        "An unexpected error occurred. Please try again later, and contact us if the problem continues.",
    ),
    503: ("Service unavailable", "The system is temporarily unavailable. Please try again in a few minutes."),
}
"""The title and the text of the error page, by HTTP status."""
_PAGE_EXPIRED: Final = "The page you were viewing has expired. If you were not finished, please start over."
_FORM_SAVED: Final = "Your form was not submitted. To recover your entries, return to the form within an hour."


def portal_app(site: Site) -> Starlette:
    """Return the application of the portal."""
    per_minute = site.settings.forms_per_minute
    rate_limit = RateLimit(per_second=per_minute / 60, burst=per_minute)
    routes = [
        Route(page.path, partial(_handle_request, site, rate_limit, page), methods=["GET", "POST"])
        for page in all_pages()
    ]

    async def no_such_page(request: Request, _: Exception) -> Response:
        return _render_error(RequestContext(site, request), 404)

    async def send_logo(_: Request) -> Response:
        if not site.settings.logo:
            raise HTTPException(404)
        return Response(site.settings.logo, media_type=documents.detect_media_type(site.settings.logo))

    routes.append(Route("/report.css", lambda _: Response(embedded.stylesheet(), media_type="text/css")))
    routes.append(stylesheet_route("frontends.portal", "static/portal.css"))
    routes.append(Route("/logo", send_logo))
    # These are the electronic health record systems (EHRs) that may open the portal from a chart.
    if site.settings.ehrs:
        from frontends.portal.launch.routes import launch_routes  # noqa: PLC0415 - it needs the extra `oidc`

        routes += launch_routes(site)
    return Starlette(
        routes=[*routes, Mount("/static", StaticFiles(packages=[("frontends.portal", "static")]))],
        middleware=[Middleware(Guard, url=site.settings.url, what="portal", health_path="/health")],
        exception_handlers={HTTPException: no_such_page},
    )


async def _handle_request(site: Site, rate_limit: RateLimit, page: Page, request: Request) -> Response:
    """Handle a GET or POST request for a page, and turn any failure into an error page."""
    request, page_id = cached_pages.extract_page_id(request)
    context = RequestContext(site, request, is_staff=page.is_for_staff)
    try:
        if request.method == "POST":
            response = await _handle_post(context, page, rate_limit)
        else:
            response = await _handle_get(context, page, page_id)
    except Exception as error:  # noqa: BLE001 - the user gets a page, and the log gets no values
        response = _render_exception(context, error)
    if context.next_secret != context.secret:  # The user signed in or out, so the cached pages must go.
        await cached_pages.delete_pages(context)
        await context.sent_forms.clear()
    if context.signed_out_identity:
        await saved_schedule.delete_schedule(context)
    answer = drafts.describe_answer(context, response)
    if request.method == "POST":
        response = await _cache_answer(context, page, response)
    drafts.pass_on(context, response, answer)
    context.set_cookies(response)
    return response


async def _cache_answer(context: RequestContext, page: Page, response: Response) -> Response:
    """Redirect to the answer to a form. Back must not show what a saved form had, except in a report or a confirmation."""
    if drafts.has_saved(context, response):
        await cached_pages.delete_refusals(context)
        return await cached_pages.cache_and_redirect(context, response)
    has_input = response.status_code != 200 or "anyone" in page.audience  # A registration's review has its answers.
    return await cached_pages.cache_and_redirect(context, response, has_input=has_input)


async def _handle_get(context: RequestContext, page: Page, page_id: str) -> Response:
    """Show the cached page with this ID, an unsent form, or else the page itself."""
    cached_page = await cached_pages.load_page(context, page_id) if page_id else None
    if cached_page is not None and cached_page.reports_recent_outage(context):
        return cached_page.shown(context)  # Checking the session would only time out again.
    await context.check_session()
    if (redirect := _redirect_to_prerequisite(context, page)) is not None:
        return redirect
    if not page.admits(context.visitor):
        raise NotAllowed
    if cached_page is not None and cached_page.is_permitted(context.visitor):
        return cached_page.shown(context)
    if page_id:
        return context.redirect(cached_pages.page_address(context), _PAGE_EXPIRED)
    context.unsent = await unsent_forms.load_form(context)
    if context.unsent.texts:
        return await _restore_unsent_form(context, page)
    return await page.handler(context)


async def _handle_post(context: RequestContext, page: Page, rate_limit: RateLimit) -> Response:
    """Read the posted form and run the page function, or save the form if it must not take effect now."""
    try:
        if not page.checks_own_session:
            await context.check_session()
    except Transient, Misconfigured, NotAuthorised:
        # The workers are unavailable. Read the form anyway, so that the error page can keep the user's input.
        if not await _read_form(context, file_bytes_max=0):
            raise HTTPException(400) from None
        raise
    is_admitted = page.admits(context.visitor) and _find_prerequisite(context, page) is None
    file_bytes_max = page.file_bytes_max(context.site.settings) if is_admitted else 0
    is_genuine = await _read_form(context, file_bytes_max)
    if not is_genuine:
        if (redirect := _redirect_to_prerequisite(context, page)) is not None:
            return redirect
        raise HTTPException(400 if is_admitted else 403)
    if is_admitted:
        with _limit_public_forms(context, page, rate_limit):
            if context.is_form_current or page.takes_stale_forms:
                return context.keep_entries(await page.handler(context))
    return await _save_unsent_form(context, page)


@contextmanager
def _limit_public_forms(context: RequestContext, page: Page, rate_limit: RateLimit) -> Iterator[None]:
    """Limit public forms per IP address, because they can guess passwords and send email to any address.

    A sign-in counts until it has succeeded, so that parallel guesses are limited too.
    """
    address = get_client_address(context.request)
    is_counted = page.is_limited and "anyone" in page.audience
    wait_seconds = rate_limit.admit_address(address, "public forms") if is_counted else 0
    if wait_seconds > 0:
        raise HTTPException(429)
    yield
    if is_counted and context.is_valid_sign_in:
        rate_limit.refund(address)


async def _read_form(context: RequestContext, file_bytes_max: int) -> bool:
    """Read the form into the context. Return whether it was shown in this browser; otherwise it is forged."""
    context.posted = await read_form_data(context.request, file_bytes_max)
    return context.is_form_current or bool(context.form_author)


async def _save_unsent_form(context: RequestContext, page: Page) -> Response:
    """Save a form that must not take effect now, and redirect the user toward its page."""
    notice = ""
    is_saved_for_later = False
    if context.posted.has_answers:
        is_saved_for_later = await _cache_form_input(context, page)
        notice = _FORM_SAVED if is_saved_for_later else ""
    elif not _may_have_ended_session(context):
        notice = NOT_SENT
    if (redirect := _redirect_to_prerequisite(context, page, notice)) is not None:
        return redirect
    if is_saved_for_later:  # No prerequisite is in the way, so the form was saved for another user.
        notice = f"You are no longer signed in as the user who filled out the form. {notice}"
    elif not page.admits(context.visitor):
        raise NotAllowed
    return context.redirect(cached_pages.page_address(context), notice)


async def _cache_form_input(context: RequestContext, page: Page) -> bool:
    """Cache what the user typed. Return whether it is saved for a later visit, and not for the very next page."""
    # A form that is not public may name a patient, so only its author gets it back.
    owner = context.identity if "anyone" in page.audience else context.form_author
    if not await unsent_forms.save_form(context, owner):
        raise HTTPException(503)
    is_restored_next = owner == context.identity and _find_prerequisite(context, page) is None
    return not is_restored_next


def _may_have_ended_session(context: RequestContext) -> bool:
    """Return whether this may be the second click on a password change, whose first click ended the session."""
    return context.visitor is None and any(name.startswith(SECRET_INPUT_PREFIX) for name in context.posted.texts)


async def _restore_unsent_form(context: RequestContext, page: Page) -> Response:
    """Show the unsent input in its form. If the page lacks that form, as for a later step, show the input alone."""
    response = await page.handler(context)
    has_form = isinstance(response, HTMLResponse) and context.unsent.is_in(bytes(response.body).decode())
    is_restored = has_form and any(form.errors for form in context.forms)  # A restored form shows a "not sent" error.
    if not is_restored:
        context.status = 422
        context.forms = []  # Otherwise the error page would list the errors of the page's forms.
        inputs = [("_token", context.form_token), *context.unsent.without_secrets()]
        response = context.render("problem.html", "Your form was not submitted", text=NOT_SENT, kept=inputs)
    await unsent_forms.delete_form(context)
    return await cached_pages.cache_and_redirect(context, response, has_input=True)


def _find_prerequisite(context: RequestContext, page: Page) -> str | None:
    """Return the path of the page that the user must complete first: sign-in, MFA setup or the terms of use."""
    user = context.visitor
    if user is None:
        return None if page.admits(None) else "/sign-in"
    if page.is_gated and user.factor == "needed":  # MFA is required, but is not set up yet.
        return "/account/factor"
    if page.is_gated and user.terms_to_accept:
        return f"/terms/{quote(user.terms_to_accept, safe='')}"
    return None


def _redirect_to_prerequisite(context: RequestContext, page: Page, notice: str = "") -> Response | None:
    """Return a redirect to the page that the user must complete first, which leads back here. None if there is none."""
    if (prerequisite := _find_prerequisite(context, page)) is None:
        return None
    if context.visitor is None and (context.secret.is_session or context.form_author):
        ended = "Your session has ended. Please sign in again."
        if context.request.url.path.startswith("/registrations/"):
            ended += (
                " You are also signed out when a decision is made on your registration. If it was approved, sign in with "
                "the same password."
            )
        notice = f"{ended} {notice}".strip()
    query = urlencode({"next": cached_pages.page_address(context)}, safe="/")
    return context.redirect(f"{prerequisite}?{query}", notice)


def _render_exception(context: RequestContext, error: Exception) -> Response:
    """Return the error page for whatever a request has raised."""
    status = 500
    title_and_text = None
    match error:
        case HTTPException():
            status = error.status_code
        case NotAllowed():
            status = 403
        case Invalid():  # A value from the URL is invalid. Forms catch the errors of their own values.
            status = 404
        case Refused(answer=answer):  # The workers rejected a message, or could not process it.
            status = 403 if answer.status == "refused" else 503  # Otherwise it failed or was deferred.
            title_and_text = ("We could not complete your request", wording.describe_refusal(answer))
        case Malformed():  # The message is larger than the workers or RabbitMQ accept.
            status = 413
        case Transient() | Misconfigured() | NotAuthorised():  # RabbitMQ or the workers cannot be used.
            log.warning("workers_not_reached", error=type(error).__name__, reason=str(error))
            return _render_outage(context)
        case _:
            log.error("request_failed", error=type(error).__name__, where=stack_locations(error))
    return _render_error(context, status, title_and_text)


def _render_outage(context: RequestContext) -> Response:
    if context.status == 202:  # The form's own message was confirmed, even if a later query has failed.
        return _render_error(context, 202, (wording.WAITING_TITLE, wording.WAITING_MESSAGE))
    title_and_text = ("Your form was not submitted", wording.UNAVAILABLE_MESSAGE) if context.posted.texts else None
    return _render_error(context, 503, title_and_text)


def _render_error(context: RequestContext, status: int, title_and_text: tuple[str, str] | None = None) -> Response:
    """Return an error page. After a temporary failure it carries the form's input, so that the user can try again."""
    title, text = title_and_text or _ERROR_TEXTS.get(status, _ERROR_TEXTS[400])
    if status == 403 and not title_and_text and context.visitor and context.visitor.holder == "link":
        text = _LINK_IS_NOT_ENOUGH
    context.status = status
    context.forms = []  # Otherwise the error page would list the errors of the page's forms.
    inputs = context.posted.without_secrets() if status in (429, 503) else []
    return context.render("problem.html", title, text=text, kept=inputs)

"""Serve the three steps of a SMART launch, which opens a patient report from an electronic health record system (EHR).

First, ``/launch`` redirects the browser to the EHR for an OAuth code. Second, ``/launch/back`` exchanges the code,
reads the patient and the user from the EHR, starts a session and searches. Third, ``/launch/{id}/report`` shows the
result. The session is limited to that one search, which the back end calls a history request. If the user has not
accepted the current terms of use, the third step shows them first, and then searches.
"""

from collections.abc import Awaitable, Callable, Iterable
from typing import Final

import structlog
from pydantic_core import to_json
from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.routing import Route

from frontends.fhir.question import FhirRequest, parse_request
from frontends.portal import cached_pages
from frontends.portal.form_data import read_form_data
from frontends.portal.launch.ehr import Chart, EhrClient
from frontends.portal.launch.failures import NO_REPORT, NOT_SEARCHED, Failure, convert_failures
from frontends.portal.launch.keys import LaunchKeys
from frontends.portal.launch.oauth import ERROR_CODES
from frontends.portal.launch.request_context import LaunchContext
from frontends.portal.launch.terms import ChartSearch, ask_for_terms, forget_search, hold_search, load_held_search
from frontends.portal.pages.clinicians.history_replies import show_report
from frontends.portal.pages.clinicians.requests import (
    REQUEST_STATE_TAGS,
    build_patient_choice_form,
    describe_search_subject,
    read_request,
)
from frontends.portal.request_context import RequestContext, parse_result
from frontends.portal.sending import Sender
from frontends.portal.site import Ehr, Site
from frontends.server_common.broker_logins import RateLimit
from frontends.server_common.client_address import get_client_address
from frontends.server_common.guard import HEADERS
from handlers.program.policy import Policy
from messages.answer import Answer
from messages.history import HistoryPersonChosen, HistoryRequested
from messages.history_report import HistoryAnswer
from messages.session import Launched, SessionLaunched

log = structlog.get_logger("pmp.portal")

_CSP_HEADER: Final = "Content-Security-Policy"
_RATE_LIMIT_FACTOR: Final = 10
"""The rate limit for launch steps, as a multiple of that for public forms. A whole hospital may share one IP address."""
_LIMITED_STEPS: Final = 2

type _Step = Callable[[Site, EhrClient, Request], Awaitable[Response]]


def launch_routes(site: Site) -> list[Route]:
    """Return the addresses below ``/launch``."""
    endpoints = _Endpoints(site)
    return [
        Route("/launch", endpoints.start),
        Route("/launch/back/{id}", endpoints.call_back),
        Route("/launch/{id}/report", endpoints.report, methods=["GET", "POST"]),
    ]


class _Endpoints:
    """Finds each request's EHR, and limits the first two steps, with which anybody can make us call an EHR."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self._clients_by_name = {ehr.name: EhrClient(ehr, site.settings.url) for ehr in site.settings.ehrs}
        self._clients_by_url = {client.ehr.fhir_url: client for client in self._clients_by_name.values()}
        per_minute = site.settings.forms_per_minute * _RATE_LIMIT_FACTOR
        self._rate_limit = RateLimit(per_second=per_minute / 60, burst=per_minute)

    async def start(self, request: Request) -> Response:
        # SMART passes the base URL of the EHR's FHIR (health data) API in ``iss``.
        client = self._clients_by_url.get(request.query_params.get("iss", "").removesuffix("/"))
        return await self._run(self._limited_start, client, request)

    async def call_back(self, request: Request) -> Response:
        return await self._run(self._limited_callback, self._find_client_in_path(request), request)

    async def report(self, request: Request) -> Response:
        return await self._run(_handle_report_page, self._find_client_in_path(request), request)

    def _find_client_in_path(self, request: Request) -> EhrClient | None:
        """Return the client of the EHR whose name is the path's ID, or begins it."""
        return self._clients_by_name.get(request.path_params["id"].partition(".")[0])

    async def _run(self, step: _Step, client: EhrClient | None, request: Request) -> Response:
        """Run a step, and turn a failure into an error page."""
        site = self._site
        if client is None:
            return _allow_framing(_render_failure(site, request, None, Failure("unknown_ehr")), site.settings.ehrs)
        try:
            response = await step(site, client, request)
        except Failure as failure:
            response = _render_failure(site, request, client.ehr, failure)
        return _allow_framing(response, [client.ehr])

    async def _limited_start(self, site: Site, client: EhrClient, request: Request) -> Response:
        self._count_step(request)
        return await _redirect_to_ehr(site, client, request)

    async def _limited_callback(self, site: Site, client: EhrClient, request: Request) -> Response:
        self._count_step(request)
        response = await _handle_callback(site, client, request)
        for _ in range(_LIMITED_STEPS):  # A launch that ends in a session does not count.
            self._rate_limit.refund(get_client_address(request))
        return response

    def _count_step(self, request: Request) -> None:
        wait_seconds = self._rate_limit.admit_address(get_client_address(request), "failed EHR launches")
        if wait_seconds > 0:
            raise Failure("too_many_launches")


async def _redirect_to_ehr(site: Site, client: EhrClient, request: Request) -> Response:
    """Send the browser to the EHR for a code."""
    with convert_failures(NOT_SEARCHED):
        if not (launch := request.query_params.get("launch")):
            raise Failure("no_launch")
        keys = LaunchKeys.new(site, request, client.ehr.name)
        response = RedirectResponse(await client.authorization_url(keys, launch), 303)
        keys.set_cookie(response, site.settings)
        return response


async def _handle_callback(site: Site, client: EhrClient, request: Request) -> Response:
    """Learn the user and the patient, begin the session, and search."""
    with convert_failures(NOT_SEARCHED):
        code = _read_oauth_code(request)
        if (keys := LaunchKeys.from_oauth_state(site, request, client.ehr.name)) is None:
            raise Failure("wrong_state")
        chart = await client.chart(keys, code, site.clock())
        question = _parse_chart(site, chart)
        # The report is kept under the launch's own address, so that Back and reload never use the code again.
        report_request = Request({**request.scope, "path": keys.path, "query_string": b""})
        context = LaunchContext(site, report_request, keys=keys)
        launched = await _begin_session(context, client.ehr, chart, question)
        context.visitor = launched.user
        context.record_sign_in(launched.user)
        search = ChartSearch(
            on_behalf_of=launched.on_behalf_of,
            patient=question.patient,
            other_names=question.other_names or None,
            animal=question.animal,
        )
        if launched.user.terms_to_accept:
            if not await hold_search(context, search):
                raise Failure("away", "The search could not be stored while the user reads the terms of use.")
            return context.redirect(keys.path)
    with convert_failures(NO_REPORT):
        return await _search(context, search)


def _read_oauth_code(request: Request) -> str:
    code = request.query_params.get("code")
    error = request.query_params.get("error")
    if error or not code:
        raise Failure("ehr_refused", f"The EHR returned {error}." if error in ERROR_CODES else "")
    return code


async def _search(context: LaunchContext, search: ChartSearch) -> Response:
    """Run the launch's search, and redirect to its result."""
    # The user came from this patient's chart, so the portal does not ask them to confirm this (rule 94).
    answer = await context.send(HistoryRequested, is_current_patient=True, **dict(search))
    return await cached_pages.cache_and_redirect(context, _show_reply(context, answer))


def _parse_chart(site: Site, chart: Chart) -> FhirRequest:
    """Extract the search criteria and the user from the FHIR resources, as our FHIR operation ``$pdmp-history`` does."""
    resources = {"patient": chart.patient, "authorized-practitioner": chart.practitioner}
    parameters = [{"name": name, "resource": resource} for name, resource in resources.items()]
    body = to_json({"resourceType": "Parameters", "parameter": parameters})
    return parse_request(body, Policy(time_zone=str(site.settings.zone)))


async def _begin_session(context: LaunchContext, ehr: Ehr, chart: Chart, question: FhirRequest) -> Launched:
    """Ask the back end to find the user's account by the EHR's identifiers, and to start a session for it."""
    (user,) = question.users
    fields = {
        "session": context.session,  # This hash of the session's secret identifies it in messages.
        "request_id": context.keys.request_id,
        "ehr": ehr.name,
        "subject": chart.subject,
        "identifiers": [{"system": identifier.system, "value": identifier.value} for identifier in user.identifiers],
        "last_names": [*dict.fromkeys(user.last_names)],
    }
    # Each callback gets a new message id. So a second one is refused, and does not pass as a duplicate.
    answer = await Sender(context.site, context.secret, origin=context.origin).send(SessionLaunched, fields)
    return parse_result(answer, Launched)


async def _handle_report_page(site: Site, _: EhrClient, request: Request) -> Response:
    """Show the cached report again, or handle the form on which the user accepts the terms or chooses a patient."""
    with convert_failures(NO_REPORT):
        request, page_id = cached_pages.extract_page_id(request)
        if (keys := LaunchKeys.find(site, request, request.path_params["id"])) is None:
            raise Failure("session_over")
        context = LaunchContext(site, request, keys=keys)
        await context.check_session()
        if request.method == "POST":
            context.posted = await read_form_data(request, file_bytes_max=0)
            if not context.is_form_current:
                raise Failure("bad_form")
        if search := await load_held_search(context):
            return await _continue_after_terms(context, search)
        if request.method == "POST":
            return await cached_pages.cache_and_redirect(context, await _show_request_status(context))
        cached_page = await cached_pages.load_page(context, page_id) if page_id else None
        if cached_page and cached_page.is_permitted(context.visitor):
            return cached_page.shown(context)
        return await _show_request_status(context)


async def _continue_after_terms(context: LaunchContext, search: ChartSearch) -> Response:
    """Show the terms until the user has accepted them, and then run the search that was waiting."""
    if terms_page := await ask_for_terms(context):
        return terms_page
    response = await _search(context, search)
    await forget_search(context)
    return response


async def _show_request_status(context: LaunchContext) -> Response:
    """Say what came of the request, and let the user choose or add a person."""
    request = await read_request(context, context.keys.request_id)
    choice_form = build_patient_choice_form(context, request)
    if answer := await choice_form.send(HistoryPersonChosen):
        return _show_reply(context, answer)
    is_choosing = request.state == "choose" and bool(request.persons)
    if is_choosing:
        title = "Select the patient"
    else:
        title, _tone = REQUEST_STATE_TAGS[request.state]
    return context.render(
        "launch/request.html",
        title,
        request=request,
        asked=describe_search_subject(request),
        choose=choice_form if is_choosing else None,
        # This is the URL of the report, if it is still in the page cache.
        report=await cached_pages.find_bookmarked_url(context, f"report {request.request_id}"),
    )


def _show_reply(context: LaunchContext, answer: Answer) -> Response:
    result = parse_result(answer, HistoryAnswer)
    if result.report is None:
        return context.redirect(context.keys.path)
    # The page shows the warning about the review below the summary, so the report's footer need not repeat it.
    review_warning = result.review.text if result.review else None
    notices = tuple(text for text in result.report.notices if text != review_warning)
    report = result.report.model_copy(update={"notices": notices})
    return show_report(context, result.model_copy(update={"report": report}), report, "launch/report.html")


def _render_failure(site: Site, request: Request, ehr: Ehr | None, failure: Failure) -> Response:
    # Every page that is left open ends with its session, and the limit logs its own warning once a minute.
    if failure.code not in ("session_over", "too_many_launches"):
        log.warning("launch_failed", where=ehr.name if ehr else "", outcome=failure.code, reason=failure.detail)
    return RequestContext(site, request, status=failure.status).render(
        "launch/failure.html", failure.title, failure=failure
    )


def _allow_framing(response: Response, ehrs: Iterable[Ehr]) -> Response:
    """Let these EHRs show the page in a frame."""
    origins = " ".join(origin for ehr in ehrs for origin in ehr.frame_origins) or "'none'"
    policy = response.headers.get(_CSP_HEADER, HEADERS[_CSP_HEADER])
    response.headers[_CSP_HEADER] = policy.replace("frame-ancestors 'none'", f"frame-ancestors {origins}")
    return response

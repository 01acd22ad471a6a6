"""The three steps of a launch: to the EHR, back from it, and the page of the one request."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from typing import Final

import structlog
from pydantic_core import to_json
from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.routing import Route

from handlers.program.policy import Policy
from messages.answer import Answer
from messages.history import HistoryPersonChosen, HistoryRequested
from messages.history_report import HistoryAnswer
from messages.session import Launched, SessionLaunched
from workers.fhir.question import Question, read_question
from workers.portal import cached_pages
from workers.portal.form_data import read_posted
from workers.portal.launch.ehr import Chart, EhrClient
from workers.portal.launch.failures import NO_REPORT, NOT_SEARCHED, Failure, explained
from workers.portal.launch.keys import LaunchKeys
from workers.portal.launch.oauth import ERROR_CODES
from workers.portal.launch.request_context import LaunchVisit
from workers.portal.pages.clinicians.history_replies import show_report
from workers.portal.pages.clinicians.requests import STATES, asked_for, choosing, read_request
from workers.portal.request_context import Visit, result_of
from workers.portal.sending import Sender
from workers.portal.site import Ehr, Site
from workers.server_common.broker_logins import RateLimit
from workers.server_common.guard import HEADERS

log = structlog.get_logger("pmp.portal")

_POLICY: Final = "Content-Security-Policy"
_STEPS_PER_FORM: Final = 10
"""How many more steps than public forms an address may send. A whole hospital may have one, with many launches under way."""

_Step = Callable[[Site, EhrClient, Request], Awaitable[Response]]


def launch_routes(site: Site) -> list[Route]:
    """Return the addresses below ``/launch``."""
    by_name = {ehr.name: EhrClient(ehr, site.settings.url) for ehr in site.settings.ehrs}
    by_url = {client.ehr.fhir_url: client for client in by_name.values()}
    per_minute = site.settings.forms_per_minute * _STEPS_PER_FORM
    limit = RateLimit(per_minute / 60, per_minute)

    async def limited(step: _Step, client: EhrClient, request: Request) -> Response:
        """Run a step with which anybody can make us call the EHR. A launch that ends in a session does not count."""
        address = request.client.host if request.client else ""
        if limit.wait_seconds(address):
            raise Failure("too_many_launches")
        limit.count(address)
        response = await step(site, client, request)
        if step is _come_back:
            for _ in (_leave, _come_back):
                limit.take_back(address)
        return response

    async def answer(step: _Step, request: Request) -> Response:
        if step is _leave:
            client = by_url.get(request.query_params.get("iss", "").removesuffix("/"))
        else:  # the id of a launch begins with the name
            client = by_name.get(request.path_params["id"].partition(".")[0])
        if client is None:
            return _framed(_failure_page(site, request, None, Failure("unknown_ehr")), site.settings.ehrs)
        try:
            response = await (_page(site, client, request) if step is _page else limited(step, client, request))
        except Failure as failure:
            response = _failure_page(site, request, client.ehr, failure)
        return _framed(response, [client.ehr])

    return [
        Route("/launch", partial(answer, _leave)),
        Route("/launch/back/{id}", partial(answer, _come_back)),
        Route("/launch/{id}/report", partial(answer, _page), methods=["GET", "POST"]),
    ]


async def _leave(site: Site, client: EhrClient, request: Request) -> Response:
    """Send the browser to the EHR for a code."""
    with explained(NOT_SEARCHED):
        if not (launch := request.query_params.get("launch")):
            raise Failure("no_launch")
        keys = LaunchKeys.new(site, request, client.ehr.name)
        response = RedirectResponse(await client.authorization_url(keys, launch), 303)
        keys.set_cookie(response, site.settings)
        return response


async def _come_back(site: Site, client: EhrClient, request: Request) -> Response:
    """Learn the user and the patient, begin the session, and search."""
    with explained(NOT_SEARCHED):
        code, error = request.query_params.get("code"), request.query_params.get("error")
        if error or not code:
            raise Failure("ehr_refused", f"The EHR answered {error}." if error in ERROR_CODES else "")
        if (keys := LaunchKeys.of_state(site, request, client.ehr.name)) is None:
            raise Failure("wrong_state")
        chart = await client.chart(keys, code, site.clock())
        question = _question(site, chart)
        # The report is kept under the launch's own address, so that Back and reload never use the code again.
        visit = LaunchVisit(site, Request({**request.scope, "path": keys.path, "query_string": b""}), keys=keys)
        launched = await _begin_session(visit, client.ehr, chart, question)
        visit.visitor = launched.user
    with explained(NO_REPORT):
        answer = await visit.send(
            HistoryRequested,
            on_behalf_of=launched.on_behalf_of,
            is_current_patient=True,
            patient=question.patient,
            other_names=question.other_names or None,
            animal=question.animal,
        )
        return await cached_pages.keep(visit, _show(visit, answer))


def _question(site: Site, chart: Chart) -> Question:
    """Read both resources as ``$pdmp-history`` does."""
    resources = {"patient": chart.patient, "authorized-practitioner": chart.practitioner}
    parameters = [{"name": name, "resource": resource} for name, resource in resources.items()]
    body = to_json({"resourceType": "Parameters", "parameter": parameters})
    return read_question(body, Policy(time_zone=str(site.settings.zone)))


async def _begin_session(visit: LaunchVisit, ehr: Ehr, chart: Chart, question: Question) -> Launched:
    (user,) = question.users
    fields = {
        "session": visit.session,
        "request_id": visit.keys.request_id,
        "ehr": ehr.name,
        "subject": chart.subject,
        "identifiers": [{"system": identifier.system, "value": identifier.value} for identifier in user.identifiers],
        "last_names": [*dict.fromkeys(user.last_names)],
    }
    # Each callback gets a new message id. So a second one is refused, and does not pass as a duplicate.
    return result_of(await Sender(visit.site, visit.secret).send(SessionLaunched, fields), Launched)


async def _page(site: Site, _: EhrClient, request: Request) -> Response:
    """Show a kept page again, or take a form."""
    with explained(NO_REPORT):
        request, page_id = cached_pages.split_id(request)
        if (keys := LaunchKeys.find(site, request, request.path_params["id"])) is None:
            raise Failure("session_over")
        visit = LaunchVisit(site, request, keys=keys)
        await visit.check_session()
        if request.method != "POST":
            kept = await cached_pages.find(visit, page_id) if page_id else None
            return kept.shown(visit) if kept and kept.is_for(visit.visitor) else await _request_page(visit)
        visit.posted = await read_posted(request, 0)
        if not visit.is_form_current:
            raise Failure("bad_form")
        return await cached_pages.keep(visit, await _request_page(visit))


async def _request_page(visit: LaunchVisit) -> Response:
    """Say what came of the request, and let the user choose or add a person."""
    request = await read_request(visit, visit.keys.request_id)
    choose = choosing(visit, request)
    if answer := await choose.send(HistoryPersonChosen):
        return _show(visit, answer)
    is_choosing = request.state == "choose" and bool(request.persons)
    return visit.render(
        "launch/request.html",
        "Which patient is it?" if is_choosing else STATES[request.state][0],
        request=request,
        asked=asked_for(request),
        choose=choose if is_choosing else None,
        report=await cached_pages.bookmarked(visit, f"report {request.request_id}"),
    )


def _show(visit: LaunchVisit, answer: Answer) -> Response:
    opened = result_of(answer, HistoryAnswer)
    if opened.report is None:
        return visit.redirect(visit.keys.path)
    return show_report(visit, opened, opened.report, "launch/report.html")


def _failure_page(site: Site, request: Request, ehr: Ehr | None, failure: Failure) -> Response:
    if failure.code != "session_over":  # every page that stays open ends so
        log.warning("launch_failed", where=ehr.name if ehr else "", outcome=failure.code, reason=failure.detail)
    return Visit(site, request, status=failure.status).render("launch/failure.html", failure.title, failure=failure)


def _framed(response: Response, ehrs: Iterable[Ehr]) -> Response:
    """Let these EHRs show the page in a frame."""
    origins = " ".join(origin for ehr in ehrs for origin in ehr.frame_origins) or "'none'"
    policy = response.headers.get(_POLICY, HEADERS[_POLICY])
    response.headers[_POLICY] = policy.replace("frame-ancestors 'none'", f"frame-ancestors {origins}")
    return response

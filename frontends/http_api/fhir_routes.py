"""Serve the FHIR routes for EHRs: the operation ``$pdmp-history`` and this server's CapabilityStatement.

These routes apply no business rules and store nothing. Each request becomes one message, which is published with the
client's own RabbitMQ user. The workers' reply is then converted to FHIR.
"""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Final, NamedTuple

from pydantic_core import from_json
from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Mount, Route

from frontends.fhir.bundle import Json
from frontends.fhir.question import FhirRequest, parse_request
from frontends.fhir.response import build_outcome_response, build_parameters_response
from frontends.http_api.app import HttpApi, on_error, on_http_error, read_body
from frontends.patient_report.wording import with_time_zone
from handlers.accounts.practitioners import AccountMatch, find_practitioner_account
from handlers.program.policy import Policy
from messages.errors import Malformed, PmpError
from messages.files.archives import ArchiveLimits, unpack_single_file
from messages.files.text import convert_to_utf8
from messages.history_report import HistoryAnswer
from store.contract import Store, Transaction
from workers.history_client import HistoryClient, NotAnswered

_BODY_BYTES_MAX: Final = 256 * 1024
"""A request has only a few resources, but some clients add an HTML narrative to each."""
_WAIT_SECONDS: Final = 10.0
"""Short, because a prescriber is waiting with a patient. The workers normally reply within a second."""
_GUIDE_URL: Final = "http://hl7.org/fhir/us/pdmp"
_TEMPORARY_OUTCOMES: Final = {"too_many": "throttled", "too_old": "timeout"}
"""The outcome for each rejection code after which the user may retry. Clients take ``disallowed`` to be permanent."""
_ISSUE_TYPES: Final = {
    401: "login",
    403: "forbidden",
    404: "not-found",
    405: "not-supported",
    408: "timeout",
    413: "too-long",
    415: "not-supported",
    429: "throttled",
    503: "transient",
}
"""The FHIR issue type for each HTTP status. All other statuses have the type ``invalid``."""


def mount_fhir_routes(
    api: HttpApi, store: Store, page_url: Callable[..., str] | None = None, policy: Policy | None = None
) -> Mount:
    """Return the routes under ``/fhir``.

    The operation has two paths, because its formal definition and the text of the HL7 guide disagree. ``page_url`` builds the URL
    of a portal page, and is None if the site has no portal.
    """
    endpoint = partial(_answer_history_request, api, store, page_url, policy)
    routes = [
        Route("/metadata", _describe_server),
        Route("/Patient/$pdmp-history", endpoint, methods=["POST"]),
        Route("/$pdmp-history", endpoint, methods=["POST"]),
    ]
    return Mount(
        "/fhir", Starlette(routes=routes, exception_handlers={PmpError: on_fhir_error, HTTPException: on_fhir_error})
    )


class _Accounts(NamedTuple):
    """The accounts of a request. They are the same unless a delegate acts for the practitioner."""

    practitioner: AccountMatch
    requester: AccountMatch


async def _answer_history_request(
    api: HttpApi, store: Store, page_url: Callable[..., str] | None, policy: Policy | None, request: Request
) -> Response:
    """Request a patient report from the workers, and return their reply as FHIR."""
    await api.login(request)
    query = parse_request(await _read_json_body(request), policy)
    accounts = await store.read(lambda tx: _find_accounts(tx, query))
    try:
        reply = await _ask_workers(api, request, query, accounts)
    except TimeoutError:
        return _fhir_response(build_outcome_response("timeout", "The answer did not come in time. Ask again."))
    except NotAnswered as rejection:
        return _fhir_response(_explain_rejection_to_users(rejection, accounts))
    if reply.report and policy:
        reply = reply.model_copy(update={"report": with_time_zone(reply.report, policy.zone)})
    # ``link`` is the request's page in the portal. ``lists_persons`` says that the client can show a list of possible patients.
    link = page_url("request", reference=reply.request_id) if page_url else ""
    return _fhir_response(
        build_parameters_response(reply, _base_url(request), lists_persons=query.lists_persons, link=link)
    )


async def _find_accounts(tx: Transaction, query: FhirRequest) -> _Accounts:
    practitioner, *delegates = [await find_practitioner_account(tx, user) for user in query.users]
    return _Accounts(practitioner, requester=delegates[-1] if delegates else practitioner)


async def _ask_workers(api: HttpApi, request: Request, query: FhirRequest, accounts: _Accounts) -> HistoryAnswer:
    """Send the search, or the user's choice among the patients of an earlier one, with the client's own login."""
    requester = accounts.requester.account_id
    async with asyncio.timeout(_WAIT_SECONDS), api.sending(request) as publisher:
        if choice := query.choice:
            client = HistoryClient(publisher, account=requester, request_id=choice.request_id)
            return await client.choose(choice.persons)
        return await HistoryClient(publisher, account=requester).request(
            query.patient,
            other_names=query.other_names or None,
            on_behalf_of=accounts.practitioner.account_id if query.delegate else None,
            animal=query.animal,
        )


def _explain_rejection_to_users(rejection: NotAnswered, accounts: _Accounts) -> Json:
    """Explain a rejection. If a user's identifiers match no single account, that is the more useful reason."""
    general_response = explain_rejection(rejection)  # An invalid request is an HTTP error, whoever sent it.
    mismatch_reason = accounts.practitioner.doubt or accounts.requester.doubt
    return build_outcome_response("disallowed", mismatch_reason) if mismatch_reason else general_response


async def _read_json_body(request: Request) -> bytes:
    """Return the body as plain JSON, even if it is compressed or has a byte order mark."""
    if request.headers.get("content-encoding", "").strip().lower() not in ("", "identity", "utf-8", "gzip"):
        text = "The content encoding is neither empty nor gzip."
        raise Malformed(text, field="content_encoding", code="wrong_content_encoding")
    raw_body = await read_body(request, _BODY_BYTES_MAX)
    uncompressed = await asyncio.to_thread(unpack_single_file, raw_body, ArchiveLimits(bytes_max=_BODY_BYTES_MAX))
    body = convert_to_utf8(uncompressed)
    if body.lstrip().startswith(b"<"):
        text = "XML is not supported. Send application/fhir+json."
        raise Malformed(text, field="content_type", code="wrong_content_type")
    return body


def explain_rejection(rejection: NotAnswered) -> Json:
    """Return the FHIR response that explains why the workers sent no patient report.

    Raises:
        NotAnswered: the request itself is invalid, or the client is not authorized. This becomes an HTTP error.
    """
    outcome = (rejection.answer.result or {}).get("outcome")
    if rejection.answer.status == "failed" and rejection.code != "not_authorised":
        return build_outcome_response("error", "The question could not be answered. Ask the program office.")
    # A rejection without an outcome, or one about a patient field, means that the request itself is invalid.
    if outcome is None or (rejection.field or "").startswith("patient."):
        raise rejection
    return build_outcome_response(_TEMPORARY_OUTCOMES.get(rejection.code, str(outcome)), rejection.text)


async def _describe_server(request: Request) -> Response:
    """Return the CapabilityStatement. It needs no login."""
    operation: Json = {"name": "pdmp-history", "definition": f"{_GUIDE_URL}/OperationDefinition/pdmp-history"}
    security_description = "HTTP Basic with the client's broker user. SMART Backend Services are not supported yet."
    return _fhir_response(
        {
            "resourceType": "CapabilityStatement",
            "status": "active",
            "date": "2026-12-22",
            "kind": "instance",
            "instantiates": [f"{_GUIDE_URL}/CapabilityStatement/pdmp-server"],
            "implementation": {
                "description": "Prescription histories for health record systems",
                "url": _base_url(request),
            },
            "fhirVersion": "4.0.1",
            "format": ["json"],
            "rest": [
                {
                    "mode": "server",
                    "security": {"description": security_description},
                    "operation": [operation],
                    "resource": [{"type": "Patient", "operation": [operation]}],
                }
            ],
        }
    )


def _base_url(request: Request) -> str:
    return f"{request.base_url}fhir"


async def on_fhir_error(request: Request, error: Exception) -> Response:
    """Return the HTTP API's usual error response, converted to an OperationOutcome. FHIR has no status 422."""
    error_handler = on_http_error if isinstance(error, HTTPException) else on_error
    problem = await error_handler(request, error)
    status = 400 if problem.status_code == 422 else problem.status_code
    title = from_json(bytes(problem.body))["title"]
    issue: Json = {
        "severity": "error",
        "code": _ISSUE_TYPES.get(status, "invalid"),
        "diagnostics": title,
    }
    headers = {name: value for name, value in problem.headers.items() if not name.startswith("content-")}
    return _fhir_response({"resourceType": "OperationOutcome", "issue": [issue]}, status, headers)


def _fhir_response(resource: Json, status: int = 200, headers: dict[str, str] | None = None) -> Response:
    return JSONResponse(resource, status, {"Cache-Control": "no-store"} | (headers or {}), "application/fhir+json")

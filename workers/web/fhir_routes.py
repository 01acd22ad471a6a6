"""Answer health record systems: the operation ``$pdmp-history`` and the description of this server.

The front has no rules and stores nothing. Each request becomes one message with the client's own broker user.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Final

from pydantic_core import from_json
from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Mount, Route

from handlers.accounts.practitioners import Found, account_of
from handlers.program.policy import Policy
from messages.errors import Malformed, PmpError
from messages.files.archives import ArchiveLimits, only_file_of
from messages.files.documents import plain_json
from store.contract import Store, Transaction
from workers.fhir.question import read_question
from workers.fhir.response import Json, as_parameters, outcome_only
from workers.history_client import HistoryClient, NotAnswered
from workers.web.http_api import Entrance, on_error, on_http_error, read_body

_BODY_BYTES_MAX: Final = 256 * 1024
"""A question has a few resources. Some clients add their text as HTML."""
_WAIT_SECONDS: Final = 10.0
"""A doctor waits in front of a patient. The workers answer within a second."""
_GUIDE: Final = "http://hl7.org/fhir/us/pdmp"
_TEMPORARY: Final = {"too_many": "throttled", "too_old": "timeout"}
"""The outcome of refusals after which the same user may ask again. To a client, ``disallowed`` means never."""
_CODES: Final = {
    401: "login", 403: "forbidden", 404: "not-found", 405: "not-supported", 408: "timeout", 413: "too-long",
    415: "not-supported", 429: "throttled", 503: "transient",
}  # fmt: skip
"""The type of the issue for each HTTP status. Others are ``invalid``."""


def fhir(
    entrance: Entrance, store: Store, page: Callable[..., str] | None = None, policy: Policy | None = None
) -> Mount:
    """Return the addresses below ``/fhir``. The formal definition of the operation and its text name different ones.

    ``page`` returns the address of a page of the portal, if there is a portal.
    """
    ask = partial(_history, entrance, store, page, policy)
    paths = ("/Patient/$pdmp-history", "/$pdmp-history")
    routes = [Route("/metadata", _metadata), *(Route(path, ask, methods=["POST"]) for path in paths)]
    return Mount("/fhir", Starlette(routes=routes, exception_handlers={PmpError: failed, HTTPException: failed}))


async def _history(
    entrance: Entrance, store: Store, page: Callable[..., str] | None, policy: Policy | None, request: Request
) -> Response:
    """Ask the workers for a patient, and return their answer in FHIR."""
    await entrance.login(request)
    question = read_question(await _json_body(request), policy)

    async def find(tx: Transaction) -> list[Found]:
        return [await account_of(tx, user) for user in question.users]

    found = await store.read(find)
    requester, on_behalf_of = found[-1].account_id, found[0].account_id if question.delegate else None
    try:
        async with asyncio.timeout(_WAIT_SECONDS), entrance.sending(request) as publisher:
            if choice := question.choice:
                answer = await HistoryClient(publisher, requester, choice.request_id).choose(choice.persons)
            else:
                answer = await HistoryClient(publisher, requester).request(
                    question.patient,
                    other_names=question.other_names or None,
                    on_behalf_of=on_behalf_of,
                    animal=question.animal,
                )
    except TimeoutError:
        return _response(outcome_only("timeout", "The answer did not come in time. Ask again."))
    except NotAnswered as refused:
        outcome, doubt = refusal(refused), next((one.doubt for one in found if one.doubt), "")
        return _response(outcome_only("disallowed", doubt) if doubt else outcome)
    link = page("request", reference=answer.request_id) if page else ""
    return _response(as_parameters(answer, _address(request), lists_persons=question.lists_persons, link=link))


async def _json_body(request: Request) -> bytes:
    """Return the body as plain JSON, also if it is packed or has a byte order mark."""
    if request.headers.get("content-encoding", "").strip().lower() not in ("", "identity", "utf-8", "gzip"):
        text = "The content encoding is neither empty nor gzip."
        raise Malformed(text, field="content_encoding", code="wrong_content_encoding")
    sent = await read_body(request, _BODY_BYTES_MAX)
    body = plain_json(await asyncio.to_thread(only_file_of, sent, ArchiveLimits(_BODY_BYTES_MAX)))
    if body.lstrip().startswith(b"<"):
        text = "XML is not supported. Send application/fhir+json."
        raise Malformed(text, field="content_type", code="wrong_content_type")
    return body


def refusal(refused: NotAnswered) -> Json:
    """Return why there is no history.

    Raises:
        NotAnswered: the question itself is wrong, or the client may not ask.
    """
    outcome = (refused.answer.result or {}).get("outcome")
    if refused.answer.status == "failed" and refused.code != "not_authorised":
        return outcome_only("error", "The question could not be answered. Ask the program office.")
    if outcome is None or (refused.field or "").startswith("patient."):
        raise refused
    return outcome_only(_TEMPORARY.get(refused.code, str(outcome)), refused.text)


async def _metadata(request: Request) -> Response:
    """Describe this server. Nobody needs a login for it."""
    operation: Json = {"name": "pdmp-history", "definition": f"{_GUIDE}/OperationDefinition/pdmp-history"}
    login = "HTTP Basic with the client's broker user. SMART Backend Services are not supported yet."
    return _response({
        "resourceType": "CapabilityStatement", "status": "active", "date": "2026-12-22", "kind": "instance",
        "instantiates": [f"{_GUIDE}/CapabilityStatement/pdmp-server"],
        "implementation": {"description": "Prescription histories for health record systems", "url": _address(request)},
        "fhirVersion": "4.0.1", "format": ["json"],
        "rest": [{
            "mode": "server", "security": {"description": login}, "operation": [operation],
            "resource": [{"type": "Patient", "operation": [operation]}],
        }],
    })  # fmt: skip


def _address(request: Request) -> str:
    return f"{request.base_url}fhir"


async def failed(request: Request, error: Exception) -> Response:
    """Answer as the entrance does, but with an OperationOutcome. FHIR has no status 422."""
    problem = await (on_http_error if isinstance(error, HTTPException) else on_error)(request, error)
    status = 400 if problem.status_code == 422 else problem.status_code
    issue: Json = {
        "severity": "error", "code": _CODES.get(status, "invalid"), "diagnostics": from_json(bytes(problem.body))["title"],
    }  # fmt: skip
    headers = {name: value for name, value in problem.headers.items() if not name.startswith("content-")}
    return _response({"resourceType": "OperationOutcome", "issue": [issue]}, status, headers)


def _response(resource: Json, status: int = 200, headers: dict[str, str] | None = None) -> Response:
    return JSONResponse(resource, status, {"Cache-Control": "no-store"} | (headers or {}), "application/fhir+json")

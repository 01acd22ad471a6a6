"""The HTTP entrance: clients without AMQP send messages here, and get the same answers.

The entrance has no users and no rights of its own. It publishes with the login of the client, so RabbitMQ checks everything.
"""

from __future__ import annotations

import asyncio
import hashlib
import re
from collections import defaultdict
from contextlib import AbstractAsyncContextManager, suppress
from dataclasses import replace
from datetime import UTC, datetime
from email.message import Message as Headers
from urllib.parse import quote

from pydantic import JsonValue
from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import ClientDisconnect, Request
from starlette.responses import JSONResponse, Response
from starlette.routing import BaseRoute, Route

from handlers.context import Programme
from handlers.dispensing.parsing import file_rules
from handlers.registry import handlers
from messages.answer import Answer
from messages.asap.reader import check_file
from messages.codec import Limits, decode
from messages.dispensation import DispensationFileSubmitted
from messages.envelope import BYTES, MESSAGE_ID_BYTES_MAX, Envelope
from messages.errors import Invalid, Malformed, Misconfigured, Permanent, PmpError, Transient, Unanswered, UnknownKind
from messages.message import Message, kinds
from store.contract import Store, Transaction
from store.messaging import inbox
from store.operations import unprocessed
from workers.client import DIRECT_REPLY, Publisher
from workers.server_common.broker_logins import BrokerLogins, TooMany
from workers.web.guide.pages import guide_routes
from workers.web.request_secrets import RequestSecrets

_WAIT_SECONDS, _WAIT_SECONDS_MAX = 10, 60
_BODY_SECONDS = 120.0
"""A client that sends more slowly holds a connection without need."""
_CHECK_BYTES_MAX, _UNPACKED_CHECK_BYTES_MAX = 100_000, 1_000_000
"""A check needs no login, so it must be cheap."""
_DISPOSITION_MAX = 2000
"""Python needs seconds for a header of 60 KB with many semicolons. Meanwhile nobody else gets an answer."""
_CHECKED_AT_ONCE = 2
_READ_AT_ONCE = 8
"""The bodies of one user that are read at the same time. Each may have 15 MiB."""
_STATUS = {
    "unknown_kind": 404, "not_received": 404, "body_too_large": 413, "wrong_content_type": 415,
    "wrong_content_encoding": 415, "not_authorised": 403, "login_missing": 401, "login_refused": 401,
    "too_many_requests": 429, "body_too_slow": 408,
}  # fmt: skip
"""The HTTP status of each code. Others are 422 if a rule or field is wrong, and 400 if the request cannot be read."""


class Entrance:
    """Answer the requests of publishers."""

    def __init__(self, amqp_url: str, store: Store, programme: Programme, limits: Limits) -> None:
        vault = programme.vault
        self._logins = BrokerLogins(amqp_url, vault.sealing_key if vault.can_seal else None)
        self._store = store
        self._programme = programme
        self._limits = limits
        self._checking = asyncio.Semaphore(_CHECKED_AT_ONCE)
        self._reading = defaultdict[str, asyncio.Semaphore](lambda: asyncio.Semaphore(_READ_AT_ONCE))

    def app(self, *more: BaseRoute) -> Starlette:
        """Return the web application, with more addresses."""
        office = self._programme.office
        return Starlette(
            routes=[
                Route("/messages/{kind}", self._post, methods=["POST"]),
                Route("/answers/{key:path}", self._get_answer, methods=["GET"]),
                *(guide_routes(office.programme_name) if office else guide_routes()),
                *more,
            ],
            exception_handlers={PmpError: on_error, HTTPException: on_http_error},
        )

    async def close(self) -> None:
        """Close the connections to RabbitMQ."""
        await self._logins.close()

    async def _post(self, request: Request) -> Response:
        """Send a message and wait for its answer. With ``?check``, only check it."""
        model = kinds().get(request.path_params["kind"])
        if model is None:
            raise UnknownKind("There is no kind of message with this name.", field="kind")
        if "check" in request.query_params:
            secrets = await self._read(request, model, "", "check", _CHECK_BYTES_MAX)
            async with self._checking:
                return JSONResponse(await asyncio.to_thread(self._check, secrets.sealed_now()))
        publisher, key = await self.login(request), _key(request.headers.get("idempotency-key", ""))
        async with self._reading[publisher.user]:
            most = self._limits.body_bytes_max(model.kind)
            secrets = await self._read(request, model, publisher.user, key, most)
        await asyncio.to_thread(decode, secrets.sealed_now(), self._limits)
        envelope = await secrets.sealed_as_at_first(self._store)
        async with self.sending(request) as publisher:
            answer = await _send(publisher, envelope, _wait_seconds(request))
        if answer is None and not handlers()[model.kind].is_recorded:
            raise Unanswered("No answer came in time, and none is kept for this kind.")
        return _answered(answer, key, _receipt(publisher.user, key))

    async def _get_answer(self, request: Request) -> Response:
        """Return the answer to one's own message."""
        publisher, key = await self.login(request), _key(request.path_params["key"])

        async def unit(tx: Transaction) -> tuple[inbox.KnownMessage | None, bool]:
            found = await inbox.find_known(tx, publisher.user, key)
            return found, found is None and await unprocessed.is_in_backlog(tx, publisher.user, key)

        found, waits_for_turn = await self._store.read(unit)
        receipt = _receipt(publisher.user, key)
        if waits_for_turn or (found is None and request.query_params.get("receipt") == receipt):
            return _answered(None, key, receipt)
        if found is None:
            text = "No message with this key was processed yet. Ask again, or send it again with the same key."
            raise Permanent(text, code="not_received")
        if found.answer is not None:
            return _answered(Answer.model_validate_json(found.answer), key, receipt)
        # The answer to a message that is done is stored only if it has a result.
        accepted = Answer(status="accepted", message_id=key, kind="")
        return _answered(accepted if found.state == "done" else None, key, receipt)

    async def login(self, request: Request) -> Publisher:
        """Return the connection with the client's own login."""
        return await self._logins.publisher(*_client(request))

    def sending(self, request: Request) -> AbstractAsyncContextManager[Publisher]:
        """Return the connection for a request that has logged in, and whose body is read."""
        return self._logins.sending(*_client(request))

    async def _read(self, request: Request, model: type[Message], sender: str, key: str, most: int) -> RequestSecrets:
        """Read the body. It may have passwords: the connection is encrypted, or does not leave this machine."""
        content_type = request.headers.get("content-type", "")
        if content_type.lower().startswith(BYTES):
            content_type = model.content_type
        envelope = Envelope(
            message_id=key, kind=model.kind, sender=sender, body=await read_body(request, most),
            content_type=content_type,
            content_encoding=request.headers.get("content-encoding", ""),
            file_name=file_name_in(request.headers.get("content-disposition", "")),
        )  # fmt: skip
        return RequestSecrets(envelope, self._programme.vault, datetime.now(UTC))

    def _check(self, envelope: Envelope) -> dict[str, JsonValue]:
        """Return the report on an ASAP file. A JSON body without errors is accepted."""
        message = decode(envelope, replace(self._limits, file_unpacked_bytes_max=_UNPACKED_CHECK_BYTES_MAX))
        if isinstance(message, DispensationFileSubmitted):
            rules = file_rules(self._programme.policy, datetime.now(UTC))
            bytes_max = min(rules.body_bytes_max, _UNPACKED_CHECK_BYTES_MAX)  # the content may be an archive, too
            return check_file(message.body, replace(rules, body_bytes_max=bytes_max)).as_json()
        return {"status": "accepted", "kind": envelope.kind, "text": "The fields are correct. Nothing was sent."}


def _client(request: Request) -> tuple[str, str]:
    """Return the client's header with its login, and its address."""
    return request.headers.get("authorization", ""), request.client.host if request.client else ""


async def _send(publisher: Publisher, envelope: Envelope, wait_seconds: float) -> Answer | None:
    """Publish a message. Return its answer, or None if there is none in time."""
    with publisher.answers_to(envelope.message_id) as answers:
        await publisher.publish_body(
            envelope.kind, envelope.body, content_type=envelope.content_type, message_id=envelope.message_id,
            content_encoding=envelope.content_encoding or None, file_name=envelope.file_name, reply_to=DIRECT_REPLY,
        )  # fmt: skip
        with suppress(TimeoutError):
            return await asyncio.wait_for(answers.get(), wait_seconds)
    return None


async def read_body(request: Request, most: int) -> bytes:
    """Read the body, but not more than allowed."""
    body = bytearray()
    try:
        async with asyncio.timeout(_BODY_SECONDS):
            async for part in request.stream():
                body += part
                if len(body) > most:
                    raise Malformed(f"The body is larger than {most} bytes.", field="body", code="body_too_large")
    except TimeoutError:
        raise Malformed("The body did not arrive in time.", field="body", code="body_too_slow") from None
    except ClientDisconnect:
        raise Malformed("The body is incomplete.", field="body", code="body_incomplete") from None
    return bytes(body)


def file_name_in(disposition: str) -> str:
    """Return the file name in a header Content-Disposition, or an empty text."""
    headers = Headers()
    headers["content-disposition"] = disposition[:_DISPOSITION_MAX]
    return headers.get_filename() or ""


def _key(text: str) -> str:
    """Return the message id that the client chose. Quotes around it do not count."""
    key = text[1:-1] if text.startswith('"') and text.endswith('"') and len(text) > 1 else text
    if not key or not key.isprintable() or len(key.encode()) > MESSAGE_ID_BYTES_MAX:
        raise Malformed(
            f"The header Idempotency-Key must have 1 to {MESSAGE_ID_BYTES_MAX} bytes. Use a new id for each message. If you send "
            "a message again, use its id again.",
            field="Idempotency-Key", code="message_id_missing",
        )  # fmt: skip
    return key


def _wait_seconds(request: Request) -> int:
    found = re.search(r"\bwait=(\d{1,4})\b", request.headers.get("prefer", ""))
    return min(int(found[1]), _WAIT_SECONDS_MAX) if found else _WAIT_SECONDS


def _receipt(user: str, key: str) -> str:
    """Return the proof that RabbitMQ has confirmed a message, of which the store knows nothing until a worker takes it.

    It needs no secret, so it holds in every process and after a change of keys: a forged one only makes its forger wait.
    """
    return hashlib.sha256(f"{user}\0{key}".encode()).hexdigest()[:16]


def _answered(answer: Answer | None, key: str, receipt: str) -> Response:
    """Return 200 if the message took effect, 202 if its result comes later, or the refusal."""
    if answer is not None and (answer.status == "refused" or answer.code == "not_authorised"):
        error = Permanent(answer.text or "", field=answer.field, code=answer.code)
        return _problem(error, _STATUS.get(error.code, 422), answer.model_dump(mode="json", exclude_none=True))
    if answer is not None and answer.status in ("accepted", "partly_accepted"):
        return JSONResponse(answer.model_dump(mode="json", exclude_none=True))
    later = Answer(status="waiting", message_id=key, kind="", text="RabbitMQ has the message. Its result comes later.")
    return JSONResponse(
        (answer or later).model_dump(mode="json", exclude_none=True), 202,
        {"Location": _location(key) + ("" if answer else f"?receipt={receipt}"), "Retry-After": "10"},
    )  # fmt: skip


def _location(key: str) -> str:
    """Return the address of an answer. Clients would resolve a key of dots as a path, so it gets the optional quotes."""
    return "/answers/" + quote(f'"{key}"' if key in (".", "..") or key.startswith('"') else key, safe="")


async def on_error(_: Request, error: Exception) -> Response:
    """Answer a request that failed."""
    match error:
        case TooMany():
            return _problem(error, 429, {}, {"Retry-After": str(int(error.wait_seconds) + 1)})
        case Invalid():
            faults: list[JsonValue] = [
                {"field": fault.field, "code": fault.code, "text": fault.text} for fault in error.faults
            ]
            return _problem(error, 422, {"faults": faults})
        case Permanent():
            status = _STATUS.get(error.code, 400)
            return _problem(error, status, {}, {"WWW-Authenticate": 'Basic realm="PMP"'} if status == 401 else {})
        case Transient() | Misconfigured():
            text = "The system cannot take messages now. Send the same request again later."
            return _problem(Permanent(text, code="unavailable"), 503, {}, {"Retry-After": "10"})
    raise error


async def on_http_error(_: Request, error: Exception) -> Response:
    """Answer requests for other addresses or with other methods in the same form."""
    assert isinstance(error, HTTPException)
    code = {404: "unknown_address", 405: "wrong_method"}.get(error.status_code, "bad_request")
    return _problem(Permanent(error.detail, code=code), error.status_code, {}, dict(error.headers or {}))


def _problem(
    error: Permanent, status: int, more: dict[str, JsonValue], headers: dict[str, str] | None = None
) -> Response:
    """Return an error as RFC 9457 describes it."""
    found = {"type": f"/problems/{error.code}", "title": error.text, "status": status, "code": error.code}
    field = {"field": error.field} if error.field else {}
    return JSONResponse(more | found | field, status, headers, "application/problem+json")

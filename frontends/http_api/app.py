"""The HTTP API: clients without AMQP send messages here, and get the same replies (``Answer``).

The API has no users or permissions of its own. It publishes with the client's login, so RabbitMQ does all the checking.

A key is the client's Idempotency-Key, which becomes the message ID. If the reply does not arrive in time, the client
gets a 202 and polls ``/answers/KEY`` with a receipt, which shows that RabbitMQ has confirmed the message.
"""

import asyncio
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

from frontends.http_api._receipts import Receipt
from frontends.http_api.guide.pages import guide_routes
from frontends.http_api.request_secrets import RequestSecrets
from frontends.server_common.broker_logins import BrokerLogins, TooMany
from frontends.server_common.client_address import get_client_address
from handlers.context import ProgramSettings
from handlers.dispensing.checks.parsing import build_file_rules
from handlers.dispensing.checks.record_lists import parse_record_list
from handlers.dispensing.intake.record_validation import validate_record
from handlers.registry import handlers
from messages.answer import Answer
from messages.asap.reader import check_file
from messages.asap.report import FileReport
from messages.codec import Limits, decode
from messages.dispensation import DispensationFileSubmitted, DispensationRecordsSubmitted, DispensationRecordSubmitted
from messages.envelope import BYTES, MESSAGE_ID_BYTES_MAX, Envelope
from messages.errors import Invalid, Malformed, Misconfigured, Permanent, PmpError, Transient, Unanswered, UnknownKind
from messages.files.text import decode_file
from messages.message import Message, kinds
from messages.record_layout import translate_to_json_names
from messages.values.suggestions import advise_on_name
from store.contract import Store, Transaction
from store.messaging import deferred, inbox
from store.operations import unprocessed
from store.operations.overview import RETRIED
from workers.client import DIRECT_REPLY, Publisher
from workers.consumer.answers import finalize_stored
from workers.infrastructure.failure_log import FailureLog

_WAIT_SECONDS = 10
"""How long a request waits for its reply, unless the client sends ``Prefer: wait=N``."""
_WAIT_SECONDS_MAX = 60
_BODY_SECONDS = 120.0
"""The time limit for receiving a body. A slower client would tie up a connection needlessly."""
_CHECK_BYTES_MAX = 100_000
"""Validation (``?check``) needs no login, so it must be cheap."""
_UNPACKED_CHECK_BYTES_MAX = 1_000_000
_NOT_SENT = "The message was not sent."
_GUESSED_CHECK = re.compile(r"dry[-_]?run|check", re.IGNORECASE)
_FALSE_WORDS = frozenset({"false", "f", "no", "n", "off", "0"})
_DISPOSITION_CHARS_MAX = 2000
"""Python takes seconds to parse a 60 KB header with many semicolons, which would block all other requests."""
_CONCURRENT_CHECKS_MAX = 2
_CONCURRENT_READS_MAX = 8
"""How many bodies of one user are read at the same time. Each may have 15 MiB."""
_STATUS_BY_CODE = {
    "unknown_kind": 404,
    "not_received": 404,
    "body_too_large": 413,
    "wrong_content_type": 415,
    "wrong_content_encoding": 415,
    "not_authorised": 403,
    "login_missing": 401,
    "login_refused": 401,
    "too_many_requests": 429,
    "body_too_slow": 408,
}
"""The HTTP status of each error code. Others get 422 for a violated rule or invalid field, and 400 for an unreadable request."""


class HttpApi:
    """The endpoints of the HTTP API."""

    def __init__(self, amqp_url: str, store: Store, programme: ProgramSettings, limits: Limits) -> None:
        vault = programme.vault
        self._logins = BrokerLogins(amqp_url, vault.sealing_key if vault.can_seal else None)
        self._store = store
        self._programme = programme
        self._limits = limits
        self._failure_log = FailureLog()
        self._check_slots = asyncio.Semaphore(_CONCURRENT_CHECKS_MAX)
        self._read_slots_by_user = defaultdict[str, asyncio.Semaphore](lambda: asyncio.Semaphore(_CONCURRENT_READS_MAX))

    def app(self, *more: BaseRoute) -> Starlette:
        """Return the web application, including any additional routes."""
        # ``office`` has the program's name and contact details, if they are configured.
        office = self._programme.office
        return Starlette(
            routes=[
                Route("/messages/{kind}", self._post_message, methods=["POST"]),
                Route("/answers/{key:path}", self._get_answer, methods=["GET"]),
                *(guide_routes(office.programme_name) if office else guide_routes()),
                *more,
            ],
            exception_handlers={
                PmpError: on_error,
                HTTPException: on_http_error,
                404: _on_wrong_route,
                405: _on_wrong_route,
            },
        )

    async def close(self) -> None:
        """Close the connections to RabbitMQ."""
        self._failure_log.end_window()
        await self._logins.close()

    async def _post_message(self, request: Request) -> Response:
        """Publish a message and wait for its reply. With ``?check``, only validate it."""
        model = kinds().get(request.path_params["kind"])
        if model is None:
            advice = advise_on_name(request.path_params["kind"], kinds(), listed_by="pmp kinds list")
            raise UnknownKind(f"There is no message type with this name. {advice}", field="kind")
        # ``posted`` holds the request with any plaintext passwords. Its methods return an envelope with them sealed
        # (encrypted).
        if _is_validation_only(request):
            # Validation needs no login and publishes nothing, so the sender and the key are placeholders.
            posted = await self._read_request(request, model, sender="", key="check", bytes_max=_CHECK_BYTES_MAX)
            async with self._check_slots:
                return JSONResponse(await asyncio.to_thread(self._validate, posted.seal_for_validation()))

        publisher = await self.login(request)
        key = _parse_key(request.headers.get("idempotency-key", ""))
        posted = await self._read_valid_request(request, model, sender=publisher.user, key=key)
        # A retry is sealed exactly like the first attempt, so that the workers recognize the duplicate.
        envelope = await posted.seal_like_first_attempt(self._store)
        async with self.sending(request) as publisher:
            reply = await _publish_and_wait(publisher, envelope, _wait_seconds(request))
        if reply is not None:
            return _reply_response(reply, key)
        if not handlers()[model.kind].reply.is_recorded:  # There will be no stored reply to poll for.
            raise Unanswered("No reply was received in time, and replies are not stored for this message type.")
        return _queued_response(await asyncio.to_thread(Receipt.issue, envelope, self._limits), model.kind)

    async def _get_answer(self, request: Request) -> Response:
        """Return the reply to a message that this client sent earlier."""
        publisher = await self.login(request)
        key = _parse_key(request.path_params["key"])
        shown_receipt = Receipt.parse(request.query_params.get("receipt", ""), sender=publisher.user, key=key)
        receipt = shown_receipt or Receipt(publisher.user, key)

        async def find_message(tx: Transaction) -> tuple[inbox.InboxEntry | None, bool]:
            message = await receipt.find_message(tx)
            is_in_backlog = message is None and await unprocessed.is_in_backlog(tx, publisher.user, key)
            return message, is_in_backlog

        message, is_in_backlog = await self._store.read(find_message)
        if message is None:
            if is_in_backlog or shown_receipt is not None:
                return _queued_response(receipt, kind="")  # The receipt does not have the message's type.
            text = "No message with this key has been processed yet. Check again later, or resend the message with the same key."
            raise Permanent(text, code="not_received")
        if message.answer is not None:
            reply_json = finalize_stored(message.answer, message.state)
            return _reply_response(Answer.model_validate_json(reply_json), key)
        if message.state == "waiting":
            interim_reply = await self._store.read(lambda tx: _load_interim_reply(tx, message, key))
            return (
                _queued_response(receipt, message.kind)
                if interim_reply is None
                else _reply_response(interim_reply, key)
            )
        # The reply to a successful message is stored only if it has a result.
        accepted = Answer(status="accepted", message_id=key, kind=message.kind)
        return _reply_response(accepted, key) if message.state == "done" else _queued_response(receipt, message.kind)

    async def login(self, request: Request) -> Publisher:
        """Authenticate the client with RabbitMQ, and return the connection that uses its login."""
        return await self._logins.publisher(*_authorization_and_ip(request))

    def sending(self, request: Request) -> AbstractAsyncContextManager[Publisher]:
        """Provide the connection for publishing, once the client has logged in and the body has been read."""
        return self._logins.sending(*_authorization_and_ip(request))

    async def _read_valid_request(
        self, request: Request, model: type[Message], *, sender: str, key: str
    ) -> RequestSecrets:
        """Read the request. If it is invalid, log it and raise its error, before anything is stored."""
        try:
            async with self._read_slots_by_user[sender]:
                bytes_max = self._limits.body_bytes_max(model.kind)
                posted = await self._read_request(request, model, sender=sender, key=key, bytes_max=bytes_max)
            await asyncio.to_thread(decode, posted.seal_for_validation(), self._limits)
        except Permanent as error:
            self._failure_log.log_invalid_request(Envelope(key, model.kind, sender, body=b""), error.code)
            raise
        return posted

    async def _read_request(
        self, request: Request, model: type[Message], *, sender: str, key: str, bytes_max: int
    ) -> RequestSecrets:
        """Read the request into an envelope. It may have plaintext passwords, because the connection is encrypted or local."""
        # No reader uses the parameters, and AMQP has room for only 255 bytes.
        content_type = request.headers.get("content-type", "").partition(";")[0].strip()
        if content_type.lower().startswith(BYTES):  # The generic binary type stands for any content type.
            content_type = model.content_type
        envelope = Envelope(
            message_id=key,
            kind=model.kind,
            sender=sender,
            body=await read_body(request, bytes_max),
            content_type=content_type,
            content_encoding=request.headers.get("content-encoding", ""),
            file_name=parse_file_name(request.headers.get("content-disposition", "")),
        )
        return RequestSecrets(envelope, self._programme.vault, datetime.now(UTC))

    def _validate(self, envelope: Envelope) -> dict[str, JsonValue]:
        """Validate a message without sending it. For an ASAP file or a list of records, return its status report."""
        policy, now = self._programme.policy, datetime.now(UTC)
        message = decode(envelope, replace(self._limits, file_unpacked_bytes_max=_UNPACKED_CHECK_BYTES_MAX))
        if isinstance(message, DispensationFileSubmitted):
            rules = build_file_rules(policy, now)
            bytes_max = min(rules.body_bytes_max, _UNPACKED_CHECK_BYTES_MAX)  # the content may be an archive, too
            return _describe_unsent(check_file(message.body, replace(rules, body_bytes_max=bytes_max)))
        if isinstance(message, DispensationRecordsSubmitted):
            report = parse_record_list(message, now, policy).report
            report = replace(report, faults=tuple(map(translate_to_json_names, report.faults)))
            return {"kind": envelope.kind, **_describe_unsent(report)}
        text = f"The fields are valid. {_NOT_SENT}"
        reply: dict[str, JsonValue] = {"status": "accepted", "kind": envelope.kind, "text": text}
        if isinstance(message, DispensationRecordSubmitted):
            reply["result"] = {"warnings": validate_record(message, build_file_rules(policy, now))}
        return reply


def _describe_unsent(report: FileReport) -> dict[str, JsonValue]:
    """Return the status report of a submission that was only validated. The report's own text would say "accepted"."""
    if report.status != "accepted":
        result = "Validation found errors, which are listed in faults."
    elif report.faults_total:
        result = "Validation found warnings, which are listed in faults."
    else:
        result = "Validation found no errors."
    return report.as_json() | {"text": f"{result} {_NOT_SENT}"}


def _is_validation_only(request: Request) -> bool:
    """Return whether the request has ``?check``. Reject a guess at that parameter which would do the opposite of what it says."""
    for name, value in request.query_params.multi_items():
        is_false = value.strip().lower() in _FALSE_WORDS
        is_guess = name != "check" and _GUESSED_CHECK.fullmatch(name)
        if (name == "check" and is_false) or (is_guess and not is_false):
            raise Malformed(
                f"{_NOT_SENT} To validate it only, use ?check without a value. To send it, use no parameter.",
                field=name,
                code="bad_request",
            )
    return "check" in request.query_params


async def _load_interim_reply(tx: Transaction, message: inbox.InboxEntry, key: str) -> Answer | None:
    """Return why a message waits for a prerequisite, and until when. A retry or a replay has no interim reply."""
    row = await deferred.get_deferral(tx, message.seq)
    if row is None or row["code"] in (*RETRIED, "replayed"):
        return None
    return Answer(
        status="waiting",
        message_id=key,
        kind=message.kind,
        code=row["code"],
        text=row["text"],
        until=row["gives_up_at"],
    )


def _authorization_and_ip(request: Request) -> tuple[str, str]:
    """Return the client's Authorization header and IP address."""
    return request.headers.get("authorization", ""), get_client_address(request)


async def _publish_and_wait(publisher: Publisher, envelope: Envelope, wait_seconds: float) -> Answer | None:
    """Publish a message. Return its reply, or None if none arrives in time."""
    with publisher.answers_to(envelope.message_id) as answers:
        await publisher.publish_body(
            envelope.kind,
            envelope.body,
            content_type=envelope.content_type,
            message_id=envelope.message_id,
            content_encoding=envelope.content_encoding or None,
            file_name=envelope.file_name,
            reply_to=DIRECT_REPLY,
        )
        with suppress(TimeoutError):
            return await asyncio.wait_for(answers.get(), wait_seconds)
    return None


async def read_body(request: Request, bytes_max: int) -> bytes:
    """Read the request's body, within a limit on its size in bytes and a time limit."""
    body = bytearray()
    try:
        async with asyncio.timeout(_BODY_SECONDS):
            async for chunk in request.stream():
                body += chunk
                if len(body) > bytes_max:
                    raise Malformed(f"The body is larger than {bytes_max} bytes.", field="body", code="body_too_large")
    except TimeoutError:
        raise Malformed("The request body was not received in time.", field="body", code="body_too_slow") from None
    except ClientDisconnect:
        raise Malformed("The request body is incomplete.", field="body", code="body_incomplete") from None
    return bytes(body)


def parse_file_name(disposition: str) -> str:
    """Return the file name in a Content-Disposition header, or an empty string."""
    with suppress(UnicodeError):  # The server reads every header as Latin-1, but most clients send UTF-8.
        disposition = decode_file(disposition.encode("latin-1"))
    headers = Headers()
    headers["content-disposition"] = disposition[:_DISPOSITION_CHARS_MAX]
    try:
        return headers.get_filename() or ""
    except TypeError, ValueError:  # The header is malformed. The name is only a label, so the file still counts.
        return ""


def _parse_key(text: str) -> str:
    """Return the message ID that the client chose, without the optional quotes around it."""
    is_quoted = len(text) > 1 and text.startswith('"') and text.endswith('"')
    key = text[1:-1] if is_quoted else text
    if not key or not key.isprintable() or len(key.encode()) > MESSAGE_ID_BYTES_MAX:
        raise Malformed(
            f"The Idempotency-Key header is required, and must be 1 to {MESSAGE_ID_BYTES_MAX} bytes long. "
            "Use a new ID for each message, and reuse the ID when you resend a message.",
            field="Idempotency-Key",
            code="message_id_missing",
        )
    return key


def _wait_seconds(request: Request) -> int:
    match = re.search(r"\bwait=(\d{1,4})\b", request.headers.get("prefer", ""))
    return min(int(match[1]), _WAIT_SECONDS_MAX) if match else _WAIT_SECONDS


def _reply_response(reply: Answer, key: str) -> Response:
    """Return 200 if the message took effect, 202 if its result is still pending, or an error if it was rejected."""
    body = reply.model_dump(mode="json", exclude_none=True)
    if reply.status == "refused" or reply.code == "not_authorised":
        error = Permanent(reply.text or "", field=reply.field, code=reply.code)
        return _problem_response(error, _STATUS_BY_CODE.get(error.code, 422), body)
    if reply.status in ("accepted", "partly_accepted"):
        return JSONResponse(body)
    return _pending_response(reply, _location(key))


def _queued_response(receipt: Receipt, kind: str) -> Response:
    """Return 202 for a message that has no reply yet."""
    text = "The message has been queued. Its result will be available later."
    reply = Answer(status="waiting", message_id=receipt.key, kind=kind, text=text)
    return _pending_response(reply, f"{_location(receipt.key)}?receipt={receipt.text}")


def _pending_response(reply: Answer, location: str) -> Response:
    body = reply.model_dump(mode="json", exclude_none=True)
    return JSONResponse(body, 202, {"Location": location, "Retry-After": "10"})


def _location(key: str) -> str:
    """Return the URL of a reply. Clients would resolve a key of dots as a relative path, so it gets the optional quotes."""
    needs_quotes = key in (".", "..") or key.startswith('"')
    return "/answers/" + quote(f'"{key}"' if needs_quotes else key, safe="")


async def on_error(request: Request, error: Exception) -> Response:
    """Convert one of our exceptions to an HTTP error response."""
    note: dict[str, JsonValue] = {"text": _NOT_SENT} if "check" in request.query_params else {}
    match error:
        case TooMany():
            return _problem_response(error, 429, {}, {"Retry-After": str(int(error.wait_seconds) + 1)})
        case Invalid():
            field_errors: list[JsonValue] = [
                {"field": invalid.field, "code": invalid.code, "text": invalid.text} for invalid in error.faults
            ]
            advice = "The API guide at /, and `pmp kinds show KIND`, have a sample and explain each field."
            return _problem_response(error, 422, {"faults": field_errors, "detail": advice, **note})
        case Permanent():
            status = _STATUS_BY_CODE.get(error.code, 400)
            return _problem_response(
                error, status, note, {"WWW-Authenticate": 'Basic realm="PMP"'} if status == 401 else {}
            )
        case Transient() | Misconfigured():
            text = "The system cannot accept messages right now. Please resend the same request later."
            return _problem_response(Permanent(text, code="unavailable"), 503, {}, {"Retry-After": "10"})
    raise error


async def on_http_error(_: Request, error: Exception) -> Response:
    """Return Starlette's own errors, such as an unknown path or a wrong method, in the same format."""
    assert isinstance(error, HTTPException)
    code = {404: "unknown_address", 405: "wrong_method"}.get(error.status_code, "bad_request")
    return _problem_response(Permanent(error.detail, code=code), error.status_code, {}, dict(error.headers or {}))


async def _on_wrong_route(request: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException)
    text = (
        f"{error.detail}. Send messages and queries with POST /messages/KIND, and get an earlier message's reply with "
        "GET /answers/KEY. The API guide at / lists all message types."
    )
    return await on_http_error(request, HTTPException(error.status_code, text, error.headers))


def _problem_response(
    error: Permanent, status: int, extra_members: dict[str, JsonValue], headers: dict[str, str] | None = None
) -> Response:
    """Return an error as problem details (RFC 9457)."""
    problem = {"type": f"/problems/{error.code}", "title": error.text, "status": status, "code": error.code}
    field = {"field": error.field} if error.field else {}
    return JSONResponse(extra_members | problem | field, status, headers, "application/problem+json")

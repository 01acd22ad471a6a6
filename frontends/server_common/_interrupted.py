"""Answer the requests that a stopping server cancels with 503, which clients retry. uvicorn would send 500."""

import asyncio

from starlette.datastructures import Headers
from starlette.responses import JSONResponse, PlainTextResponse, Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

_CAUSE = "The server was stopped before it could answer, so your request may or may not have taken effect."


def answer_interrupted_requests(app: ASGIApp, stopping: asyncio.Event) -> ASGIApp:
    """Wrap an application. A response that has begun cannot be replaced, so its connection is closed."""

    async def answer(scope: Scope, receive: Receive, send: Send) -> None:
        has_begun = False

        async def send_and_note(message: Message) -> None:
            nonlocal has_begun
            has_begun = True
            await send(message)

        try:
            await app(scope, receive, send_and_note)
        except asyncio.CancelledError:
            if has_begun or not stopping.is_set():
                raise
            await _build_response(Headers(scope=scope))(scope, receive, send)

    return answer


def _build_response(request_headers: Headers) -> Response:
    headers = {"Retry-After": "10"}
    if "text/html" in request_headers.get("accept", ""):
        return PlainTextResponse(f"{_CAUSE} Wait a minute, and check before you repeat it.", 503, headers)
    title = f"{_CAUSE} Please resend the same request later."
    problem = {"type": "/problems/unavailable", "title": title, "status": 503, "code": "unavailable"}
    return JSONResponse(problem, 503, headers, "application/problem+json")

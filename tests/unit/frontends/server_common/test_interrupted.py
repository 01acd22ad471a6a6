"""A request that a stop cancels gets 503. Every other failure still reaches the server, which logs it."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from frontends.server_common._interrupted import answer_interrupted_requests


async def request(*, accept=b"*/*", error=asyncio.CancelledError, is_stopping=True, has_begun=False):
    async def app(_scope, _receive, send):
        if has_begun:
            await send({"type": "http.response.start", "status": 200})
        if is_stopping:
            stopping.set()
        raise error

    stopping, send = asyncio.Event(), AsyncMock()
    await answer_interrupted_requests(app, stopping)({"type": "http", "headers": [(b"accept", accept)]}, None, send)
    return [call.args[0] for call in send.await_args_list]


@pytest.mark.parametrize(
    ("accept", "advice"), [(b"text/html,*/*", b"check before you repeat it"), (b"*/*", b"resend the same request")]
)
async def test_a_person_is_asked_to_check_and_a_program_to_resend(accept, advice):
    start, body = await request(accept=accept)
    assert start["status"] == 503
    assert advice in body["body"]


@pytest.mark.parametrize("case", [{"error": KeyError}, {"is_stopping": False}, {"has_begun": True}])
async def test_other_failures_are_not_hidden(case):
    with pytest.raises(case.get("error", asyncio.CancelledError)):
        await request(**case)

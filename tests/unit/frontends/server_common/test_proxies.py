"""A listed proxy is skipped in X-Forwarded-For, in whichever form the next proxy names it."""

import asyncio
import socket

import httpx2
import pytest
from starlette.applications import Starlette
from starlette.responses import PlainTextResponse
from starlette.routing import Route

from frontends.server_common.client_address import get_client_address
from frontends.server_common.serve import serve

pytestmark = pytest.mark.long

CLIENTS_BY_HOP = {
    "10.42.7.3": "192.0.2.1",
    "::ffff:10.42.7.3": "192.0.2.1",
    "::ffff:10.9.9.9": "192.0.2.1",
    "::ffff:10.42.8.3": "10.42.8.3",
}


async def test_only_listed_proxies_are_skipped(monkeypatch):
    monkeypatch.setenv("FORWARDED_ALLOW_IPS", "127.0.0.1, 10.42.7.0/24,10.9.9.9,::1")
    app = Starlette(routes=[Route("/", lambda request: PlainTextResponse(get_client_address(request)))])
    listening, stopping = socket.create_server(("127.0.0.1", 0)), asyncio.Event()
    url = f"http://127.0.0.1:{listening.getsockname()[1]}/"
    serving = asyncio.create_task(serve(app, listening, stopping))
    async with httpx2.AsyncClient(trust_env=False) as client:
        replies = {
            hop: await client.get(url, headers={"X-Forwarded-For": f"192.0.2.1, {hop}"}) for hop in CLIENTS_BY_HOP
        }
    stopping.set()
    await serving
    assert {hop: reply.text for hop, reply in replies.items()} == CLIENTS_BY_HOP

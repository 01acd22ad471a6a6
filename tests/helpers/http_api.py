"""Serve the HTTP API in this process, and call it with a plain HTTP client."""

import asyncio
import base64
import json
import socket
import urllib.error
import urllib.request
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from email.message import Message as Headers
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

import pytest

from frontends.http_api.app import HttpApi
from frontends.http_api.fhir_routes import mount_fhir_routes
from frontends.local.rabbitmq import Broker
from frontends.server_common.serve import serve
from messages.codec import Limits
from tests.helpers.site import SubprocessSite, site_on
from workers.factory import build_programme, open_store

SAMPLES = Path(__file__).parents[2] / "messages" / "samples"


@dataclass(frozen=True, slots=True)
class Reply:
    """What the entrance answered."""

    status: int
    headers: Mapping[str, str]
    body: Any


@dataclass(frozen=True, slots=True)
class Client:
    """A client that knows only HTTP."""

    url: str
    user: str
    password: str

    @property
    def variables(self) -> dict[str, str]:
        """Return what `make up` writes into ``.local/env`` for clients."""
        return {"ENTRANCE_URL": self.url, "RABBITMQ_USER": self.user, "RABBITMQ_PASSWORD": self.password}

    async def send(
        self, path: str, body: bytes | None = None, *, key: str = "", login: str | None = None, **headers: str
    ) -> Reply:
        """Send a request and return the reply. Underscores in the names of headers are hyphens."""
        sent = {name.replace("_", "-"): value for name, value in headers.items()}
        sent = {"Content-Type": "application/json", "Authorization": login or basic(self.user, self.password)} | sent
        request = urllib.request.Request(self.url + path, body, sent | ({"Idempotency-Key": key} if key else {}))
        return await asyncio.to_thread(_opened, request)


def _opened(request: urllib.request.Request) -> Reply:
    try:
        with urllib.request.urlopen(request, timeout=70) as reply:
            return Reply(reply.status, _lowered(reply.headers), json.loads(reply.read()))
    except urllib.error.HTTPError as error:
        with error:
            return Reply(error.code, _lowered(error.headers), json.loads(error.read()))


def _lowered(headers: Headers) -> dict[str, str]:
    return {name.lower(): value for name, value in headers.items()}


def basic(user: str, password: str) -> str:
    """Return the header of a login."""
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


@pytest.fixture
async def site(rabbitmq: Broker, amqp_url: str, tmp_path: Path) -> AsyncIterator[SubprocessSite]:
    """A site. No worker runs yet."""
    site = await site_on(rabbitmq, amqp_url, tmp_path).declared()
    yield site
    await site.stop_all()


@pytest.fixture
async def client(site: SubprocessSite) -> AsyncIterator[Client]:
    """A client of the entrance, with the site's broker user."""
    async with entrance_of(site, site.settings()) as one:
        yield one


@asynccontextmanager
async def entrance_of(site, settings):
    stopping = asyncio.Event()
    async with open_store(settings) as store:
        await store.migrate()
        entrance = HttpApi(site.amqp_url, store, build_programme(settings), Limits())
        listening = socket.create_server(("127.0.0.1", 0))
        port = listening.getsockname()[1]
        serving = asyncio.create_task(serve(entrance.app(mount_fhir_routes(entrance, store)), listening, stopping))
        login = urlsplit(site.amqp_url)
        yield Client(f"http://127.0.0.1:{port}", unquote(login.username or ""), unquote(login.password or ""))
        stopping.set()
        await serving
        await entrance.close()

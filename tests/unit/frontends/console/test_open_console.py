"""A console that other machines can reach needs TLS and an identity provider. Otherwise the process does not start."""

from pathlib import Path
from typing import Any

import pytest
from starlette.datastructures import Headers
from starlette.requests import Request
from starlette.responses import PlainTextResponse
from starlette.types import Receive, Scope, Send

from frontends.server_common.guard import Guard
from frontends.servers.web import refuse_exposed_console
from messages.errors import Misconfigured
from tests.helpers.web import Browser
from workers.settings import load_settings

GOOD: dict[str, Any] = {
    "console_url": "https://ops.example.org",
    "oidc_issuer": "https://login.example.org/realms/state",
    "oidc_client_id": "pmp",
    "console_rights": {"ops": ("look", "act")},
}


@pytest.mark.parametrize(
    "settings", [{}, GOOD, GOOD | {"console_listen": "0.0.0.0:443", "console_certificate": Path("a.pem")}]
)
def test_these_settings_are_safe(settings: dict[str, Any]) -> None:
    """A console of this machine, one behind a proxy, and one with its own certificate."""
    refuse_exposed_console(load_settings(**settings))


@pytest.mark.parametrize(
    ("settings", "named"),
    [
        ({"console_listen": "0.0.0.0:8484"}, "PMP_CONSOLE_URL"),
        (GOOD | {"console_listen": "0.0.0.0:8484"}, "PMP_CONSOLE_CERTIFICATE"),
        (GOOD | {"console_url": "http://ops.example.org"}, "https://"),
        (GOOD | {"oidc_issuer": ""}, "PMP_OIDC_ISSUER"),
        (GOOD | {"console_rights": {}}, "PMP_CONSOLE_RIGHTS"),
        (GOOD | {"oidc_issuer": "http://login.example.org"}, "must use verified TLS"),
    ],
)
def test_these_settings_are_refused(settings: dict[str, Any], named: str) -> None:
    """The error names the setting to correct."""
    with pytest.raises(Misconfigured, match=named):
        refuse_exposed_console(load_settings(**settings))


async def test_a_cookie_cannot_stop_the_console() -> None:
    """Older Pythons need 11 s for a cookie with 60,000 backslashes. Nobody needs a login to send one."""
    seen = []

    async def app(scope: Scope, receive: Receive, send: Send) -> None:
        seen.append(Request(scope).cookies)
        await PlainTextResponse("")(scope, receive, send)

    await Browser(Guard(app), cookie='pmp="' + "\\" * 20 + 'secret"').get("/")
    assert seen == [{"pmp": "secret"}]


@pytest.mark.parametrize(("origin", "is_ours"), [("http://localhost:1", True), ("http://[", False), ("null", False)])
def test_a_browser_that_sends_only_the_origin(origin: str, is_ours: bool) -> None:
    headers = Headers({"host": "localhost:1", "origin": origin})
    assert (Guard(PlainTextResponse(""))._find_rejection_reason("POST", headers) is None) == is_ours

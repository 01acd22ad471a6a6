"""The log says from where the HTTP API was used, and which addresses are limited."""

import base64
from contextlib import suppress

import pytest
from starlette.requests import Request
from structlog.testing import capture_logs

from frontends.server_common.broker_logins import BrokerLogins, RateLimit, TooMany
from frontends.server_common.client_address import get_client_address
from messages.errors import Misconfigured, NotAuthorised
from workers.client import Publisher

HERE, THERE = "192.0.2.1", "192.0.2.2"


@pytest.fixture
def logins(monkeypatch):
    async def connect(publisher):
        if publisher.user != "good":
            raise Misconfigured("refused")

    monkeypatch.setattr(Publisher, "connect", connect)
    return BrokerLogins("amqp://localhost/", clock=lambda: 0.0)


async def log_of(logins, *attempts):
    with capture_logs() as lines:
        for login, address in attempts:
            with suppress(NotAuthorised, TooMany):
                await logins.publisher(login and f"Basic {base64.b64encode(login.encode()).decode()}", address)
    return [(line["event"], line["where"], line.get("sender")) for line in lines]


async def test_an_accepted_login_is_logged_once_for_each_address(logins):
    lines = await log_of(logins, *[("good:secret", address) for address in (HERE, HERE, THERE)])
    assert lines == [("login_accepted", HERE, "good"), ("login_accepted", THERE, "good")]


@pytest.mark.parametrize("login", ["wrong:secret", "good:", "guest:guest"])
async def test_a_refused_login_is_logged_without_its_name_and_a_missing_one_is_not(logins, login):
    assert await log_of(logins, ("", THERE), (login, HERE)) == [("login_refused", HERE, None)]


async def test_a_flood_of_logins_neither_fills_the_log_nor_hides_another_address(logins):
    lines = await log_of(logins, *[("wrong:secret", HERE)] * 100)
    assert lines == [("login_refused", HERE, None)] * 10 + [("address_limited", HERE, None)]
    lines = await log_of(logins, *[("guest:guest", HERE)] * 200, ("guest:guest", THERE))
    assert (len(lines) < 100, lines[-1]) == (True, ("login_refused", THERE, None))


def test_each_limited_address_gets_one_warning_a_minute():
    seconds = [0]
    limit = RateLimit(per_second=0.001, burst=1, clock=lambda: seconds[0])
    warned = []
    for seconds[0], address in [(0, HERE), (1, HERE), (2, THERE), (3, THERE), (60, HERE), (61, HERE)]:
        with capture_logs() as lines:
            limit.admit_address(address, "forms")
        warned += [(seconds[0], line["where"]) for line in lines]
    assert warned == [(1, HERE), (3, THERE), (61, HERE)]


@pytest.mark.parametrize(
    ("host", "address"),
    [
        (HERE, HERE),
        (f"::ffff:{HERE}", HERE),
        ("2001:DB8:0::1", "2001:db8::1"),
        ("fe80::1%Jordan Sample", "fe80::1"),
        ("Jordan Sample", "unknown"),
        (None, "unknown"),
    ],
)
def test_only_an_ip_address_is_taken_from_a_proxy(host, address):
    assert get_client_address(Request({"type": "http", "client": host and (host, 0)})) == address

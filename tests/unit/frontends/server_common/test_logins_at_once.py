"""Many clients may log in to the HTTP entrance at the same moment."""

import asyncio
import base64
import ssl

import pytest
from structlog.testing import capture_logs

from frontends.server_common.broker_logins import BrokerLogins, TooMany
from messages.errors import BrokerAway, Misconfigured, NotAuthorised
from workers.broker.connection import translate_connection_errors
from workers.client import Publisher


async def test_clients_of_one_address_wait_while_others_log_in(monkeypatch: pytest.MonkeyPatch) -> None:
    """Only wrong passwords count, not the logins that RabbitMQ is still checking."""

    async def connect(_: Publisher) -> None:
        await asyncio.sleep(0)

    monkeypatch.setattr(Publisher, "connect", connect)
    logins = BrokerLogins("amqp://localhost/")
    headers = ["Basic " + base64.b64encode(f"pharmacy-{no}:secret".encode()).decode() for no in range(50)]
    opened = await asyncio.gather(*(logins.publisher(header, "192.0.2.1") for header in headers))
    assert len({one.user for one in opened}) == 50


async def test_wrong_passwords_of_a_neighbor_do_not_hold_up_the_next_check_of_a_login(monkeypatch):
    async def connect(publisher):
        if publisher.user == "gone":
            raise Misconfigured("refused")

    monkeypatch.setattr(Publisher, "connect", connect)
    seconds = [0.0]
    logins = BrokerLogins("amqp://localhost/", clock=lambda: seconds[0])
    good, gone = ("Basic " + base64.b64encode(login).decode() for login in (b"good:secret", b"gone:secret"))
    first = await logins.publisher(good, "192.0.2.1")
    seconds[0] = 59.0
    refusals = await asyncio.gather(*(logins.publisher(gone, "192.0.2.1") for _ in range(11)), return_exceptions=True)
    assert [type(one) for one in refusals] == [NotAuthorised] * 10 + [TooMany]
    assert await logins.publisher(good, "192.0.2.1") is not first


@pytest.mark.parametrize("was_connected", [False, True])
async def test_an_expired_certificate_is_an_outage_and_not_a_failed_login(monkeypatch, was_connected):
    is_expired = False

    async def connect(_):
        with translate_connection_errors("amqps://localhost/"):
            if is_expired:
                raise ssl.SSLCertVerificationError("certificate has expired")

    monkeypatch.setattr(Publisher, "connect", connect)
    logins = BrokerLogins("amqps://localhost/", clock=lambda: 0.0)
    if was_connected:
        await logins.connection_of("elm", "secret", "192.0.2.1")
    is_expired = True
    with capture_logs() as logged:
        for _ in range(12):
            with pytest.raises(BrokerAway):
                await logins.connection_of("elm", "secret", "192.0.2.1")
    assert ["certificate has expired" in line["reason"] for line in logged] == [True]
    with pytest.raises(Misconfigured):  # A command still ends with this error.
        await connect(None)
    is_expired = False
    assert (await logins.connection_of("elm", "secret", "192.0.2.1")).user == "elm"

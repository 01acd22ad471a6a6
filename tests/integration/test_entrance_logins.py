"""Only RabbitMQ's check of the client's own password opens the HTTP API and FHIR (rule 61)."""

import asyncio
import json
import uuid
from urllib.parse import quote, urlsplit

import pytest

from frontends.server_common.broker_logins import BrokerLogins
from messages.errors import Misconfigured, NotAuthorised
from tests.helpers.http_api import basic
from tests.helpers.servers import ask_management

PASSWORD = "é p%41+:@/?#[]\\&auth=external"


@pytest.fixture
def user(rabbitmq, amqp_url):
    """Provide a broker user with odd characters in its name."""
    name = f"Ñ %2F+@/#{uuid.uuid4().hex}"
    path, vhost = quote(name, safe=""), urlsplit(amqp_url).path
    ask_management(rabbitmq, "PUT", f"/api/users/{path}", json.dumps({"password": PASSWORD, "tags": ""}).encode())
    ask_management(rabbitmq, "PUT", f"/api/permissions{vhost}/{path}", b'{"configure":"","write":".*","read":".*"}')
    yield name
    ask_management(rabbitmq, "DELETE", f"/api/users/{path}")


@pytest.fixture
async def logins(amqp_url):
    """Provide the logins of a site whose workers log in by certificate."""
    opened = BrokerLogins(f"{amqp_url}?auth=external&auth=EXTERNAL")
    yield opened
    await opened.close()


async def test_the_password_counts_exactly_as_it_was_typed(logins, user):
    assert (await logins.publisher(basic(user, PASSWORD), "127.0.0.1")).user == user
    for wrong in ("", f"{PASSWORD}\0", PASSWORD.replace("%41", "A"), "x" * 9000):
        with pytest.raises(NotAuthorised):
            await logins.publisher(basic(user, wrong), "127.0.0.1")


async def test_an_empty_password_is_not_the_default_of_the_library(logins, rabbitmq, user):
    ask_management(rabbitmq, "PUT", f"/api/users/{quote(user, safe='')}", b'{"password": "guest", "tags": ""}')
    with pytest.raises(NotAuthorised):
        await logins.publisher(basic(user, ""), "127.0.0.1")


async def test_a_changed_password_is_refused_when_the_connection_is_lost(logins, rabbitmq, user):
    publisher = await logins.publisher(basic(user, PASSWORD), "127.0.0.1")
    ask_management(rabbitmq, "PUT", f"/api/users/{quote(user, safe='')}", b'{"password": "another", "tags": ""}')
    await publisher.close()
    with pytest.raises(NotAuthorised):
        await logins.publisher(basic(user, PASSWORD), "127.0.0.1")


@pytest.mark.parametrize("withdrawn", ["password", "permissions"])
async def test_a_withdrawn_login_is_refused_within_a_minute(rabbitmq, amqp_url, user, withdrawn):
    """Also for a request that logged in before, and whose body came slowly."""
    seconds, login, name = [0.0], basic(user, PASSWORD), quote(user, safe="")
    logins = BrokerLogins(amqp_url, clock=lambda: seconds[0])
    try:
        await logins.publisher(login, "127.0.0.1")
        if withdrawn == "password":
            ask_management(rabbitmq, "PUT", f"/api/users/{name}", b'{"password": "another", "tags": ""}')
        else:
            ask_management(rabbitmq, "DELETE", f"/api/permissions{urlsplit(amqp_url).path}/{name}")
        seconds[0] = 59.0
        with pytest.raises(NotAuthorised):
            async with logins.sending(login, "127.0.0.1"):
                pass
        with pytest.raises(NotAuthorised):
            await logins.publisher(login, "127.0.0.1")
    finally:
        await logins.close()


async def until_login_is_refused(publisher):
    """RabbitMQ closes a deleted user's connection a moment after its answer. Only then does the publisher log in again."""
    async with asyncio.timeout(30):
        while True:
            try:
                await publisher.connect()
            except Misconfigured:
                return
            await asyncio.sleep(0.01)


async def test_a_deleted_user_is_refused_and_not_told_to_try_again(logins, rabbitmq, user):
    with pytest.raises(NotAuthorised) as refused:
        async with logins.sending(basic(user, PASSWORD), "127.0.0.1") as publisher:
            ask_management(rabbitmq, "DELETE", f"/api/users/{quote(user, safe='')}")
            await until_login_is_refused(publisher)
            await publisher.publish_body("ticket.opened", b"{}", content_type="application/json", message_id="m1")
    assert refused.value.code == "login_refused"
    ask_management(rabbitmq, "PUT", f"/api/users/{quote(user, safe='')}", b'{"password": "another", "tags": ""}')

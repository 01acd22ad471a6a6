"""A pharmacy gets its login with one command while the processes run, and loses it with another (rule 61)."""

import base64
import json
import os

import pytest
from yarl import URL

from frontends.server_common.broker_logins import BrokerLogins
from messages.dispensation import DispensationFileSubmitted
from messages.dispenser import DispenserRegistered
from messages.errors import Misconfigured, NotAuthorised
from tests.helpers.pharmacy_files import dispensing, file
from tests.helpers.site import example_ticket, site_on
from workers.broker import users
from workers.broker.management import Management, parse_vhost
from workers.client import Publisher

NAME = f"pharmacy-{os.getpid()}"  # other processes use the same broker
DEA = "AB1234563"


@pytest.fixture
async def management(rabbitmq, amqp_url):
    management = Management(rabbitmq.management_url, parse_vhost(amqp_url))
    yield management
    await users.delete_user(management, NAME)


@pytest.fixture
async def site(rabbitmq, amqp_url, store_url, tmp_path):
    site = await site_on(rabbitmq, amqp_url, tmp_path, store_url).declared()
    await site.start("worker", "relay")
    site.more["PMP_MANAGEMENT_URL"] = site.management_url
    pharmacy = DispenserRegistered(
        dea=DEA, name="EXAMPLE", dispenser_kind="pharmacy", contact_email="pharmacy@example.org", submitters=("other",)
    )
    async with Publisher(amqp_url, app_id="office") as office:
        await office.ask(pharmacy, timeout_seconds=20)
    yield site
    await site.stop_all()


def login(site, password):
    return Publisher(str(URL(site.amqp_url).with_user(NAME).with_password(password)), app_id="rx", attempts_max=1)


async def send_file(publisher, number):
    body = file(f"T{number}", dispensing(number), PHA01="", PHA02="")
    return (await publisher.ask(DispensationFileSubmitted(body=body), timeout_seconds=20)).status


async def test_the_life_of_a_pharmacy_s_login(site, management):
    async def publishers(*argv):
        code, said = await site.pmp("publishers", *argv, "--json")
        return json.loads(said) if code == 0 else code

    added = await publishers("add", NAME, "--dispenser", DEA.lower(), "--why", "new pharmacy")
    async with login(site, added["password"]) as pharmacy:
        assert await send_file(pharmacy, "1") == "accepted"
        with pytest.raises(NotAuthorised):
            await pharmacy.ask(example_ticket("t1"), timeout_seconds=20)
    assert "dispensation.file_submitted" in (await publishers("list"))[NAME]

    password = (await publishers("password", NAME, "--why", "lost"))["password"]
    with pytest.raises(Misconfigured):
        await login(site, added["password"]).connect()
    logins = BrokerLogins(site.amqp_url)  # as the HTTP API logs in
    basic = "Basic " + base64.b64encode(f"{NAME}:{password}".encode()).decode()
    assert await send_file(await logins.publisher(basic, "127.0.0.1"), "2") == "accepted"
    await logins.close()

    assert await publishers("remove", NAME, "--why", "sold") == {"name": NAME, "removed": True}
    assert not await users.has_user(management, NAME)
    # A user of that name which somebody makes by hand has no right, and is not taken over.
    await users.put_user(management, NAME, password)
    await users.permit(management, NAME, ["dispensation.file_submitted"])
    async with login(site, password) as pharmacy:
        assert await send_file(pharmacy, "3") == "failed"
    assert await publishers("add", NAME, "--dispenser", DEA, "--why", "again") == 1

    counted = site.counted
    assert counted.rows("SELECT prescription_number FROM dispensations ORDER BY 1") == [("1",), ("2",)]
    assert counted.dead() == ["not_authorised"]
    assert counted.rows("SELECT submitters FROM dispensers") == [('["other"]',)]
    assert counted.rows("SELECT act, why FROM operator_acts ORDER BY no") == [
        ("publisher added", "new pharmacy"),
        ("publisher password changed", "lost"),
        ("publisher removed", "sold"),
    ]

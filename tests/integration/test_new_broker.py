"""A new RabbitMQ gets the pharmacies' logins back, however old its definitions are."""

import json
import uuid
from datetime import date

import pytest
from yarl import URL

from messages.errors import Misconfigured
from store.dispensing import dispensers
from store.dispensing.dispensers import Dispenser
from tests.helpers.databases import change
from tests.helpers.site import site_on
from workers import factory
from workers.broker import users
from workers.broker.connection import connected
from workers.broker.topology import EVENTS

DEA = "AB1234563"
ONE_ENGINE = pytest.mark.parametrize("store_url", ["sqlite"], indirect=True)


class Logins:
    """The logins of one site. Their names have a prefix, because other tests use the same broker."""

    def __init__(self, site):
        self.site = site
        self.management = factory.build_management_client(site.settings())
        self.prefix = f"{uuid.uuid4().hex[:8]}-"
        self.passwords = {}

    async def run(self, action, name, *options):
        code, said = await self.site.pmp("publishers", action, self.prefix + name, *options, "--why", "Test", "--json")
        assert code == 0
        self.passwords[name] = json.loads(said).get("password", self.passwords.get(name))

    async def add(self, *names):
        for name in names:
            await self.run("add", name, "--dispenser", DEA)

    async def forget_passwords(self):
        """Make the logins look like those of release 0.7.0."""
        async with factory.open_store(self.site.settings()) as store:
            await change(store, "DELETE FROM login_passwords")

    async def export(self):
        everything = json.loads(await self.management.ask("GET", "definitions"))
        return {
            table: [entry for entry in everything[table] if entry[key].startswith(self.prefix)]
            for table, key in (("users", "name"), ("permissions", "user"), ("topic_permissions", "user"))
        }

    async def replace_broker(self, definitions=None):
        for user in (await self.export())["users"]:
            await users.delete_user(self.management, user["name"])
        if definitions:
            await self.management.ask("POST", "definitions", body=definitions)

    async def sync(self, *options):
        code, said = await self.site.pmp("publishers", "sync", "--why", "New broker", "--json", *options)
        result = json.loads(said.replace(self.prefix, ""))
        return code, {cause: names for cause, names in result.items() if names and cause != "dry_run"}

    async def examine(self):
        """Return the exit code of `pmp doctor`, and the first sentence of each problem with the logins."""
        code, said = await self.site.pmp("doctor", "--json")
        findings = json.loads(said.replace(self.prefix, ""))
        sentences = {one["id"]: one["sentence"] for one in findings if one["id"].startswith("logins.")}
        return code, {check: sentence.split(". ")[0].rpartition(": ")[2] for check, sentence in sentences.items()}

    async def list_working(self):
        return [name for name, password in self.passwords.items() if await self.works(name, password)]

    async def works(self, name, password):
        url = URL(self.site.amqp_url).with_user(self.prefix + name).with_password(password)
        try:
            async with connected(str(url), 10):
                return True
        except Misconfigured:
            return False


@pytest.fixture
async def logins(rabbitmq, amqp_url, tmp_path, store_url):
    site = await site_on(rabbitmq, amqp_url, tmp_path, store_url).declared()
    site.more = {"PMP_MANAGEMENT_URL": site.management_url, "PMP_FILE_BYTES_MAX": "1048576"}
    pharmacy = Dispenser(DEA, "EXAMPLE", "pharmacy", "", DEA, "", "", "pharmacy@example.org", ())
    async with factory.open_store(site.settings()) as store:
        await store.write(lambda tx: dispensers.register_dispenser(tx, pharmacy, on=date(2026, 6, 1), seq=1))
    logins = Logins(site)
    yield logins
    await logins.replace_broker()


async def test_old_definitions_are_brought_up_to_date(logins):
    await logins.add("same", "changed", "removed", "reused")
    await logins.forget_passwords()
    definitions = await logins.export()
    old_passwords = dict(logins.passwords)
    await logins.run("password", "changed")
    await logins.run("remove", "removed")
    await logins.run("remove", "reused")
    await logins.add("later", "reused")
    await logins.replace_broker(definitions)

    problems = {"logins.missing": "later", "logins.outdated": "changed, reused", "logins.removed": "removed"}
    assert await logins.examine() == (1, problems | {"logins.unrecorded": "same"})
    plan = {"missing": ["later"], "outdated": ["changed", "reused"], "removed": ["removed"], "unrecorded": ["same"]}
    assert await logins.sync("--dry-run") == (0, plan)
    assert await logins.sync() == (0, plan)
    assert await logins.list_working() == ["same", "changed", "reused", "later"]
    assert not await logins.works("changed", old_passwords["changed"])
    assert await logins.sync() == (0, {})
    assert await logins.examine() == (0, {})

    await logins.replace_broker()  # Now the database alone is enough.
    assert await logins.sync() == (0, {"missing": ["changed", "later", "reused", "same"]})
    assert await logins.list_working() == ["same", "changed", "reused", "later"]


@ONE_ENGINE
async def test_the_export_has_the_logins_and_the_senders_queues_but_no_temporary_queue(logins):
    await logins.add("elm")
    async with connected(logins.site.amqp_url, 10) as connection:
        channel = await connection.channel()
        for options in ({"name": "portal.events", "durable": True}, {"exclusive": True}):
            await (await channel.declare_queue(**options)).bind(EVENTS, "ticket.#")
        exported = json.loads((await logins.site.pmp("topology", "export"))[1])
    bindings = [one for one in exported["bindings"] if one["vhost"] == logins.management.vhost]
    assert [one["destination"] for one in bindings if one["routing_key"] == "ticket.#" and one["source"] == EVENTS] == [
        "portal.events"
    ]
    assert [user for user in exported["users"] if user["name"] == logins.prefix + "elm" and user["password_hash"]]


@ONE_ENGINE
async def test_a_login_whose_password_nobody_has_is_named(logins):
    await logins.add("old")
    await logins.forget_passwords()
    await logins.replace_broker()
    assert await logins.sync() == (1, {"lost": ["old"]})
    await logins.run("password", "old")
    assert (await logins.sync(), await logins.list_working()) == ((0, {}), ["old"])


@ONE_ENGINE
async def test_the_doctor_warns_of_a_password_that_was_set_by_hand_until_it_is_recorded(logins):
    await logins.add("elm", "oak")
    await users.put_user(logins.management, logins.prefix + "elm", "set-by-hand")
    assert await logins.examine() == (0, {"logins.unrecorded": "elm"})
    assert await logins.sync() == (0, {"newer": ["elm"]})
    assert await logins.examine() == (0, {})


@ONE_ENGINE
async def test_what_the_database_has_never_seen_is_not_overwritten_or_deleted(logins):
    await logins.add("newer", "gone")
    await logins.run("remove", "gone")
    for name in ("newer", "gone"):
        logins.passwords[name] = "set-by-hand"
        await users.put_user(logins.management, logins.prefix + name, "set-by-hand")
    await users.permit(logins.management, logins.prefix + "gone", ["dispensation.file_submitted"])
    await users.put_user(logins.management, logins.prefix + "portal", "set-by-hand")
    await users.permit(logins.management, logins.prefix + "portal", ["ticket.opened"])
    await logins.management.ask("DELETE", f"permissions/{logins.management.vhost}/{logins.prefix}newer")
    assert await logins.sync() == (1, {"newer": ["newer"], "unpermitted": ["newer"], "unknown": ["gone"]})
    assert await logins.list_working() == ["newer", "gone"]


@ONE_ENGINE
async def test_the_doctor_names_missing_users_of_the_settings_or_says_that_it_cannot_check(logins):
    logins.site.more["PMP_PUBLISHERS"] = json.dumps({logins.prefix + "gateway": ["dispensation.*"]})
    logins.site.more["PMP_SPEAKS_FOR"] = "{}"
    assert await logins.examine() == (0, {"logins.unconfigured": "gateway"})
    del logins.site.more["PMP_PUBLISHERS"]
    await logins.add("elm")
    del logins.site.more["PMP_MANAGEMENT_URL"]
    assert list((await logins.examine())[1]) == ["logins.unseen"]

"""A renewed certificate authority is picked up, and a changed password is named. Neither loses a message."""

import asyncio
import uuid
from dataclasses import replace
from urllib.error import HTTPError
from urllib.parse import urlsplit
from urllib.request import ProxyHandler, build_opener

import asyncpg
import pytest

from messages.errors import StoreAway
from store.operations import overview
from tests.fault.load import accounted, each_once, publish, tickets
from tests.helpers.databases import sqlite_store
from tests.helpers.mail_sink import MailSink, certificate
from tests.helpers.ports import free_port
from tests.helpers.postgres import own_database, postgres_server
from tests.helpers.site import site_on, until
from workers.broker.management import Management, parse_vhost
from workers.consumer.queue_consumer import ConsumerSettings, QueueConsumer
from workers.factory import now, open_store
from workers.infrastructure.service_loop import FailureTracker
from workers.settings import load_settings
from workers.startup.login_check import LoginCheck

RESTART = "restart this process with the new one"


@pytest.fixture(scope="module")
def postgres(say):
    """Provide a server for this module alone, because its tests change the configuration."""
    with postgres_server(say) as server:
        server.started_here()
        yield server


@pytest.fixture
async def administrator(postgres):
    connection = await asyncpg.connect(postgres.url)
    yield connection
    await connection.close()


async def write_server_file(administrator, name, text):
    lines = ", ".join(f"('{line}')" for line in text.splitlines())
    await administrator.execute(f"COPY (VALUES {lines}) TO PROGRAM 'umask 077; cat >{name}'")


async def reload_configuration(administrator):
    loaded_at = await administrator.fetchval("SELECT pg_conf_load_time()")
    await administrator.execute("SELECT pg_reload_conf()")
    while await administrator.fetchval("SELECT pg_conf_load_time()") == loaded_at:
        await asyncio.sleep(0.02)


async def test_a_renewed_authority_of_postgresql_is_trusted_without_a_restart(postgres, administrator, tmp_path):
    async def renew_server():
        file, _ = certificate(tmp_path)
        await write_server_file(administrator, "server.crt", file.read_text())
        await write_server_file(administrator, "server.key", (tmp_path / "key.pem").read_text())
        await administrator.execute("ALTER SYSTEM SET ssl = on")
        await reload_configuration(administrator)
        return file.read_text()

    async def reconnect(store):
        await store._pool.expire_connections()
        return await store.read(overview.is_ready)

    authority = tmp_path / "authority.pem"
    authority.write_text(await renew_server())
    settings = load_settings(store=f"{postgres.url}?sslmode=verify-full&sslrootcert={authority}")
    async with open_store(settings) as store:
        renewed = await renew_server()
        with pytest.raises(StoreAway, match="certificate is not trusted"):
            await reconnect(store)
        authority.write_text(renewed[:100])
        with pytest.raises(StoreAway, match="certificate file in PMP_STORE cannot be used"):
            await reconnect(store)
        authority.write_text(renewed)
        assert await reconnect(store) is False  # It connects, and finds no tables.


def ask_ready(port):
    try:
        with build_opener(ProxyHandler({})).open(f"http://127.0.0.1:{port}/ready", timeout=30) as response:
            return response.status, response.read().decode()
    except HTTPError as error:
        with error:
            return error.code, error.read().decode()


def with_login(url, user, password):
    parts = urlsplit(url)
    return parts._replace(netloc=f"{user}:{password}@{parts.netloc.rpartition('@')[2]}").geturl()


@pytest.fixture
async def user(rabbitmq, amqp_url, administrator):
    """Provide a user of PostgreSQL and RabbitMQ, whose password is "old"."""
    name, management = f"pmp_{uuid.uuid4().hex[:12]}", Management(rabbitmq.management_url, parse_vhost(amqp_url))
    await administrator.execute(f"CREATE USER {name} PASSWORD 'old'")
    await write_server_file(administrator, "pg_hba.conf", "host all pmp all trust\nhost all all all scram-sha-256")
    await reload_configuration(administrator)
    await management.ask("PUT", f"users/{name}", body={"password": "old", "tags": ""})
    permissions = dict.fromkeys(("configure", "write", "read"), ".*")
    await management.ask("PUT", f"permissions/{management.vhost}/{name}", body=permissions)
    yield name
    await management.ask("DELETE", f"users/{name}")


async def test_each_password_is_rotated_without_losing_a_message(
    rabbitmq, amqp_url, postgres, administrator, user, tmp_path
):
    management = Management(rabbitmq.management_url, parse_vhost(amqp_url))
    authority, context = certificate(tmp_path)
    async with own_database(postgres.url, user) as url, MailSink(tls_context=context, login=(user, "old")) as sink:
        await administrator.execute(f"ALTER DATABASE {user} OWNER TO {user}")
        site = await site_on(rabbitmq, amqp_url, tmp_path, url).declared()
        passwords, load = dict.fromkeys(("PostgreSQL", "RabbitMQ", "mail"), "old"), tickets(4)

        async def start(*roles):
            """Start a process with the current passwords, and return its health port."""
            port = free_port()
            variables = {
                "PMP_STORE": with_login(url, user, passwords["PostgreSQL"]),
                "PMP_AMQP_URL": with_login(amqp_url, user, passwords["RabbitMQ"]),
                "PMP_HEALTH_LISTEN": f"127.0.0.1:{port}",
                "PMP_TRANSPORT": "smtp", "PMP_SMTP_HOST": sink.host, "PMP_SMTP_PORT": str(sink.port),
                "PMP_SMTP_TLS": "starttls", "PMP_SMTP_CA_FILE": str(authority),
                "PMP_SMTP_USERNAME": user, "PMP_SMTP_PASSWORD": passwords["mail"],
            }  # fmt: skip
            await replace(site, more=variables).start(*roles)
            return port

        async def restart():
            for process in site.processes:
                assert await site.stop(process) == 0
            return await start("worker", "relay"), await start("worker")

        def has_advised_restart(event, server):
            return any(server in line["reason"] and RESTART in line["reason"] for line in site.logged(event))

        async def expect_rejection(server, reader, standby, ticket):
            passwords[server] = "new"
            await publish(amqp_url, [ticket])
            await until(lambda: ask_ready(standby)[0] == 503, "the standby is not ready")
            assert f"{server} rejected the credentials" in ask_ready(standby)[1]
            await until(lambda: has_advised_restart("check_failed", server), "the log names the cause")
            assert ask_ready(reader)[0] == 200
            assert f"{server} rejected the credentials" in (await site.pmp("status", "--json"))[1]

        try:
            reader, standby = await restart()
            assert ask_ready(standby)[0] == 200
            sink.login = (user, "new")
            passwords["mail"] = "new"
            await publish(amqp_url, load[:1])
            await until(lambda: has_advised_restart("service_away", "mail server"), "the relay names the cause")

            await administrator.execute(f"ALTER USER {user} PASSWORD 'new'")
            await expect_rejection("PostgreSQL", reader, standby, load[1])
            reader, standby = await restart()

            await management.ask("PUT", f"users/{user}", body={"password": "new", "tags": ""})
            await expect_rejection("RabbitMQ", reader, standby, load[2])
            _, standby = await restart()

            await publish(amqp_url, load[3:])
            await each_once(site, load)
            await site.pmp("outbox", "retry", "--why", "The password is right again.")
            await until(lambda: len(sink.mails) == len(load), "all emails are sent")
            assert ask_ready(standby)[0] == 200
            await accounted(site, len(load))
        finally:
            await site.stop_all()


async def test_only_a_rejection_counts_and_it_ends_with_its_cause(amqp_url, postgres, administrator, user, tmp_path):
    async with sqlite_store(tmp_path / "pmp.db") as store:
        standby = QueueConsumer(amqp_url, ConsumerSettings("pmp.ticket"), None, FailureTracker(store, now, "app1:1"))
        standby.is_standing_by = True
        settings = load_settings(amqp_url=amqp_url, store=with_login(postgres.url, user, "old"))
        check = LoginCheck(settings, FailureTracker(store, now, "app1:1"), [standby])

        async def find_problems():
            await check.run_once()
            status = await store.read(lambda tx: overview.status(tx, now()))
            return bool(check.describe_blocked_takeover()), [failure.part for failure in status.troubles]

        assert await find_problems() == (False, [])
        await administrator.execute(f"ALTER USER {user} PASSWORD 'new'")
        assert await find_problems() == (True, ["new connections on app1:1"])
        await administrator.execute(f"ALTER USER {user} PASSWORD 'old'")
        assert await find_problems() == (False, [])
        nobody = f"pmp:old@127.0.0.1:{free_port()}/pmp"
        check.settings = load_settings(amqp_url=f"amqp://{nobody}", store=f"postgresql://{nobody}")
        assert await find_problems() == (False, [])

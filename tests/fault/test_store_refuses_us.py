"""Every role waits for a PostgreSQL that refuses the login. At the start the process ends with 78."""

import uuid
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from urllib.parse import urlsplit, urlunsplit

import asyncpg
import pytest

from frontends.local.rabbitmq import Broker
from tests.fault.load import accounted, publish, settled, tickets
from tests.helpers.forked import run_pmp
from tests.helpers.postgres import Database, own_database
from tests.helpers.site import site_on, until

Ask = Callable[[str], Awaitable[None]]


@pytest.fixture
async def owner(postgres: Database) -> AsyncIterator[tuple[Ask, str]]:
    """Whoever owns the server, and the address of a user of the site's own; ``{user}`` and ``{database}`` stand for names."""
    async with own_database(postgres.url, f"test_{uuid.uuid4().hex[:12]}") as url, _user_of(url) as found:
        yield found


@asynccontextmanager
async def _user_of(url: str) -> AsyncIterator[tuple[Ask, str]]:
    parts, user = urlsplit(url), f"pmp_{uuid.uuid4().hex[:12]}"
    names = {"user": user, "database": parts.path.removeprefix("/")}
    connection = await asyncpg.connect(url)

    async def ask(statement: str) -> None:
        await connection.execute(statement.format(**names))

    await ask("CREATE USER {user} PASSWORD 'hunter2'")
    await ask("GRANT ALL ON SCHEMA public TO {user}")
    place = (parts.netloc.rpartition("@")[2]) or ""
    try:
        yield ask, urlunsplit(parts._replace(netloc=f"{user}:hunter2@{place}"))
    finally:
        await ask("DROP OWNED BY {user}")
        await ask("DROP USER {user}")
        await connection.close()


THROWN_OUT = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{user}'"


@pytest.mark.parametrize(
    ("broken", "mended", "sentence"),
    [
        ("ALTER USER {user} NOLOGIN", "ALTER USER {user} LOGIN", "rejected the credentials in PMP_STORE"),
        (
            "ALTER USER {user} CONNECTION LIMIT 0",
            "ALTER USER {user} CONNECTION LIMIT -1",
            "has no connections available",
        ),
        (
            'ALTER DATABASE "{database}" SET default_transaction_read_only = on',
            'ALTER DATABASE "{database}" RESET default_transaction_read_only',
            "is not accepting writes",
        ),
        (
            "ALTER USER {user} SET default_transaction_read_only = on",
            "ALTER USER {user} RESET default_transaction_read_only",
            "is not accepting writes",
        ),
    ],
)
async def test_a_store_that_refuses_us_is_waited_for(
    rabbitmq: Broker, amqp_url: str, tmp_path: Path, owner: tuple[Ask, str], broken: str, mended: str, sentence: str
) -> None:
    """Each role gives the reason in one sentence, and continues after the repair. There is no dead letter."""
    ask, url = owner
    site = await site_on(rabbitmq, amqp_url, tmp_path, url).declared()
    load = tickets(20)
    try:
        process = await site.start()
        await ask(broken)
        await ask(THROWN_OUT)
        await publish(site.amqp_url, load)

        def have_said(event: str) -> bool:
            return any(sentence in line["reason"] for line in site.logged(event))

        await until(
            lambda: have_said("store_away") and have_said("service_away"), "consumer and relay say why they wait"
        )
        assert process.returncode is None
        await ask(mended)
        await until(lambda: settled(site.counted) == len(load), "all are settled")
        assert site.counted.states() == {"done": len(load)}
        assert "hunter2" not in site.log()
        await accounted(site, len(load))
    finally:
        await site.stop_all()


@pytest.mark.parametrize(
    ("broken", "sentence"),
    [
        ("ALTER USER {user} NOLOGIN", "rejected the credentials in PMP_STORE"),
        ("REVOKE ALL ON SCHEMA public FROM {user}", "does not have permission to create tables"),
        ("REVOKE CREATE ON SCHEMA public FROM {user}", "does not have permission to create tables"),
    ],
)
async def test_a_store_that_refuses_us_at_the_start_is_the_sites_fault(
    rabbitmq: Broker, amqp_url: str, tmp_path: Path, owner: tuple[Ask, str], broken: str, sentence: str
) -> None:
    """The process ends, and says what to correct."""
    ask, url = owner
    await ask("REVOKE ALL ON SCHEMA public FROM public")
    await ask(broken)
    site = site_on(rabbitmq, amqp_url, tmp_path, url)
    code, _, errors = await run_pmp(["scheduler"], site.environment, seconds=30)
    assert code == 78
    assert sentence in errors
    assert "hunter2" not in errors

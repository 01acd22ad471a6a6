"""Rule 63 on real servers: one that does not prove its name gets no login."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import asyncpg
import pytest

from messages.errors import Misconfigured
from tests.helpers.databases import count_inbox
from tests.helpers.mail_sink import certificate
from workers.broker.connection import refuse_wrong_login
from workers.broker.management import Management
from workers.factory import open_store
from workers.settings import load_settings

pytestmark = pytest.mark.long


@pytest.fixture
async def authority(fresh_postgres_url: str, tmp_path: Path) -> AsyncIterator[Path]:
    """The PostgreSQL offers TLS, with a certificate that nobody but this file vouches for."""
    file, _ = certificate(tmp_path)
    connection = await asyncpg.connect(fresh_postgres_url)

    async def reload() -> None:
        before = await connection.fetchval("SELECT pg_conf_load_time()")
        await connection.execute("SELECT pg_reload_conf()")
        while await connection.fetchval("SELECT pg_conf_load_time()") == before:
            await asyncio.sleep(0.05)

    try:
        for name, source in (("server.crt", file), ("server.key", tmp_path / "key.pem")):
            lines = " UNION ALL ".join(f"SELECT '{line}'" for line in source.read_text().splitlines())
            await connection.execute(f"COPY ({lines}) TO PROGRAM 'umask 077; cat > {name}'")
        await connection.execute("ALTER SYSTEM SET ssl = on")
        await reload()
        yield file
        await connection.execute("ALTER SYSTEM RESET ssl")
        await reload()
    finally:
        await connection.close()


async def test_rule_63_postgresql_proves_its_name(
    fresh_postgres_url: str, authority: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A certificate needs an authority, from the system or from the address of the store."""
    asked = f"{fresh_postgres_url}?sslmode=verify-full"
    with pytest.raises(Misconfigured, match=r"does not trust the certificate.*PMP_UNVERIFIED_HOSTS"):
        async with open_store(load_settings(store=asked)):
            pass
    async with open_store(load_settings(store=f"{asked}&sslrootcert={authority}")) as store:
        await store.migrate()
    monkeypatch.setenv("SSL_CERT_FILE", str(authority))  # the system's certificates, for this process
    async with open_store(load_settings(store=asked)) as store:
        assert await store.read(count_inbox) == {}


async def test_rule_63_a_postgresql_without_tls_gets_no_login(fresh_postgres_url: str) -> None:
    """It could be anybody's."""
    with pytest.raises(Misconfigured, match=r"does not support TLS.*PMP_UNVERIFIED_HOSTS"):
        async with open_store(load_settings(store=f"{fresh_postgres_url}?sslmode=verify-full")):
            pass


async def test_rule_63_a_broker_without_a_trusted_certificate_gets_no_login(tmp_path: Path) -> None:
    """The process does not start, because waiting does not help."""
    _, context = certificate(tmp_path)
    server = await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0, ssl=context)
    address = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
    async with server:
        with pytest.raises(Misconfigured, match=r"does not trust RabbitMQ's certificate.*PMP_UNVERIFIED_HOSTS"):
            await refuse_wrong_login(f"amqps://{address}/")
        with pytest.raises(Misconfigured, match="does not trust the management API's certificate"):
            await Management(f"https://{address}", "/").version()

"""A database either works, or is refused at the start with the cause."""

import sqlite3
import ssl
import uuid
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from urllib.parse import urlsplit

import asyncpg
import pytest

from messages.errors import Misconfigured
from store.engines.postgres import open_postgres
from store.engines.requirements import driver_address, refuse_rejected_settings
from store.engines.sqlite import open_sqlite
from store.messaging import outbox
from workers.recovery.change_records import ChangeRecordWriter
from workers.settings.verified_tls import postgres_tls


async def run(url, *statements):
    connection = await asyncpg.connect(url)
    try:
        for statement in statements:
            await connection.execute(statement)
    finally:
        await connection.close()


@asynccontextmanager
async def opened(url):
    store = await open_postgres(url)
    try:
        yield store
    finally:
        await store.close()


@pytest.fixture
async def least_user(fresh_postgres_url):
    """The address of a user that may use the tables and create more, but no temporary ones."""
    parts, user = urlsplit(fresh_postgres_url), f"least_{uuid.uuid4().hex[:12]}"
    await run(
        fresh_postgres_url,
        f"CREATE USER {user} PASSWORD 'x'; REVOKE TEMPORARY ON DATABASE {parts.path[1:]} FROM PUBLIC",
        f"GRANT ALL ON SCHEMA public TO {user}; GRANT ALL ON ALL TABLES IN SCHEMA public TO {user}",
    )
    yield parts._replace(netloc=f"{user}:x@{parts.hostname}:{parts.port}").geturl()
    await run(fresh_postgres_url, f"DROP OWNED BY {user}; DROP USER {user}")


async def test_temporary_tables_are_optional_but_the_tables_are_not(fresh_postgres_url, least_user):
    events = [outbox.OutgoingMessage("event", "a.b", "a.b", {}, key=str(no % 55)) for no in range(60)]
    async with opened(least_user) as store:
        await store.migrate()
        assert await store.write(lambda tx: outbox.stage_all(tx, events, datetime.now(UTC))) == 55
        await run(fresh_postgres_url, f"REVOKE INSERT ON outbox FROM {urlsplit(least_user).username}")
        with pytest.raises(Misconfigured, match="the table outbox"):
            await store.migrate()


async def test_a_database_without_writes_is_read_but_starts_no_process(fresh_postgres_url):
    async with opened(f"{fresh_postgres_url}?default_transaction_read_only=on") as store:
        assert await store.read(outbox.list_unsent) == []
        with pytest.raises(Misconfigured, match="is not accepting writes"):
            await store.migrate()


@pytest.mark.parametrize("encoding", ["LATIN1", "SQL_ASCII"])
async def test_another_encoding_is_refused(postgres, encoding):
    name = f"test_{uuid.uuid4().hex[:12]}"
    await run(postgres.url, f"CREATE DATABASE {name} TEMPLATE template0 ENCODING '{encoding}' LOCALE 'C'")
    try:
        with pytest.raises(Misconfigured, match=f"encoding {encoding}"):
            await open_postgres(urlsplit(postgres.url)._replace(path=f"/{name}").geturl())
    finally:
        await run(postgres.url, f"DROP DATABASE {name} WITH (FORCE)")


async def test_harmless_parameters_of_libpq_work(postgres):
    query = "connect_timeout=10&channel_binding=prefer&gssencmode=disable&keepalives=1&options=-c%20work_mem%3D8MB"
    async with opened(f"{postgres.url}?{query}") as store:
        assert await store._pool.fetchval("SHOW work_mem") == "8MB"


@pytest.mark.parametrize(
    "pair",
    [
        "channel_binding=require", "gssencmode=require", "require_auth=scram-sha-256", "requirepeer=postgres",
        "sslcrldir=crls", "connect_timeout=soon", "pool_size=5", "lock_timeout=soon", "shared_buffers=1GB",
    ],
)  # fmt: skip
async def test_a_parameter_that_cannot_be_obeyed_is_named(postgres, pair):
    with pytest.raises(Misconfigured, match=pair.partition("=")[0]):
        await open_postgres(f"{postgres.url}?{pair}")


async def test_a_pooler_that_drops_our_settings_is_refused(postgres, monkeypatch):
    """PgBouncer does this with ignore_startup_parameters."""
    monkeypatch.setattr("store.engines.postgres._session_settings", lambda _: {})
    with pytest.raises(Misconfigured, match="pooler"):
        await open_postgres(postgres.url)


@pytest.mark.parametrize(
    ("error", "cause"),
    [
        (asyncpg.ProtocolViolationError("unsupported startup parameter: jit"), "pooler"),  # PgBouncer 1.18
        (asyncpg.UndefinedObjectError('unrecognized configuration parameter "tcp_user_timeout"'), "too old"),  # 11
    ],
)
def test_the_refusals_of_other_servers_are_explained(error, cause):
    with pytest.raises(Misconfigured, match=cause):
        refuse_rejected_settings(error, "PostgreSQL")


def test_of_several_hosts_the_primary_is_chosen():
    address = driver_address("postgresql://db1,db2/pmp?connect_timeout=3")
    assert (address.url, address.options) == (
        "postgresql://db1,db2/pmp?target_session_attrs=read-write",
        {"timeout": 3},
    )


def test_verified_tls_keeps_the_other_demands_of_the_address(tmp_path):
    url = "postgresql://localhost/pmp?sslmode=verify-full"
    assert postgres_tls(f"{url}&ssl_min_protocol_version=TLSv1.3", ()).minimum_version == ssl.TLSVersion.TLSv1_3
    with pytest.raises(Misconfigured, match="certificate file"):
        postgres_tls(f"{url}&sslcrl={tmp_path}/missing.crl", ())


async def test_an_old_sqlite_is_refused_before_a_file_is_made(tmp_path, monkeypatch):
    monkeypatch.setattr(sqlite3, "sqlite_version_info", (3, 37, 2))
    with pytest.raises(Misconfigured, match=r"SQLite 3\.37\.2, but PMP Workers requires 3\.38"):
        await open_sqlite(tmp_path / "pmp.db")
    assert not list(tmp_path.iterdir())


async def test_the_journal_works_or_names_the_missing_right(fresh_postgres_url, least_user):
    async def send(_):
        return True

    async def start(url):
        async with opened(url) as store:
            await ChangeRecordWriter(store, {"k1": bytes(32)}, lambda: datetime.now(UTC), send).flush()

    user, upgrade = urlsplit(least_user).username, "UPDATE journal_head SET format = 1"
    await run(fresh_postgres_url, f"REVOKE TRIGGER ON tickets FROM {user}")
    with pytest.raises(Misconfigured, match="Make it the owner of the tables"):
        await start(least_user)
    await run(fresh_postgres_url, f"GRANT TRIGGER ON tickets TO {user}")
    await start(least_user)
    await run(fresh_postgres_url, upgrade)
    await start(fresh_postgres_url)  # Now the functions belong to another user.
    await start(least_user)
    await run(fresh_postgres_url, upgrade)
    with pytest.raises(Misconfigured, match="functions journal_"):
        await start(least_user)

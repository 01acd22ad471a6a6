"""Find a PostgreSQL server for tests: the one in the environment, one in Docker, or a private one."""

import asyncio
import os
import socket
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager
from dataclasses import dataclass, field, replace
from typing import Any
from urllib.parse import urlsplit, urlunsplit

import asyncpg

from frontends.local.container import run_container
from frontends.local.private import Node, Say, run_private_server
from messages.errors import Misconfigured
from store.engines.postgres import open_postgres

IMAGE = "postgres:15"
PORT = 5432
ENVIRONMENT = {"POSTGRES_USER": "pmp", "POSTGRES_HOST_AUTH_METHOD": "trust", "POSTGRES_INITDB_ARGS": "--lc-collate=C"}
STARTUP = b"\0\3\0\0user\0pmp\0database\0postgres\0\0"  # PostgreSQL frontend/backend protocol, StartupMessage


@dataclass(frozen=True)
class Database:
    """A running PostgreSQL.

    Args:
        url: of a database in which others may be created.
        how: a text that says where this server comes from.
        node: the server itself, if this process started it.
        template: an empty database that has all tables. A copy of it takes less time than the migrations.
    """

    url: str
    how: str
    node: Node | None = field(default=None, repr=False)
    template: str = "template1"

    def started_here(self) -> Node:
        """Return the server. This process may stop, kill and start it.

        Raises:
            Misconfigured: another process started it.
        """
        if self.node is None:
            raise Misconfigured(
                "This process did not start this PostgreSQL, so it cannot stop it. Unset PMP_TEST_POSTGRES_URL."
            )
        return self.node


@contextmanager
def postgres_server(say: Say) -> Iterator[Database]:
    """Provide a database server while the block runs. ``say`` receives a line about it.

    Raises:
        Misconfigured: no server can run here. The text says what to do.
    """
    if url := os.environ.get("PMP_TEST_POSTGRES_URL"):
        how = "PostgreSQL: the one in PMP_TEST_POSTGRES_URL"
        say(how)
        yield Database(url, how)
        return
    with run_container(IMAGE, (PORT,), ENVIRONMENT, answers_postgres, say) as box:
        if box is not None:
            yield Database(f"postgresql://pmp@{box.host}:{box.ports[PORT]}/postgres", f"PostgreSQL: {IMAGE}", box)
            return
    with run_private_server("private-postgres", say) as node:
        yield Database(node.facts["url"], node.how, node)


@contextmanager
def postgres_with_template(say: Say) -> Iterator[Database]:
    """Provide a database server while the block runs. Its template has all tables."""
    name = f"tables_{os.getpid()}"
    with postgres_server(say) as server, asyncio.Runner() as runner:
        database = AsyncExitStack()
        url = runner.run(database.enter_async_context(own_database(server.url, name)))
        try:
            runner.run(_migrate(url))
            yield replace(server, template=name)
        finally:
            runner.run(database.aclose())


async def _migrate(url: str) -> None:
    store = await open_postgres(url)
    try:
        await store.migrate()
        await store.write(lambda tx: tx.run("patients.propose_secret", secret=""))  # as in SQLite: see create_tables
    finally:
        await store.close()


def answers_postgres(host: str, port: int) -> bool:
    """Return whether a PostgreSQL server takes logins there. While it starts, it answers with an error instead."""
    try:
        with socket.create_connection((host, port), timeout=2) as wire:
            wire.sendall((len(STARTUP) + 4).to_bytes(4) + STARTUP)
            return wire.recv(1) == b"R"
    except OSError:
        return False


@asynccontextmanager
async def own_database(server_url: str, name: str, *, template: str = "template1") -> AsyncIterator[str]:
    """Return the address of a new database on the server, a copy of the template. It is deleted at the end.

    Raises:
        Misconfigured: nobody can log in there, or create a database.
    """
    await _on_server(server_url, f'CREATE DATABASE "{name}" TEMPLATE "{template}" STRATEGY file_copy')
    try:
        yield urlunsplit(urlsplit(server_url)._replace(path=f"/{name}"))
    finally:
        await _on_server(server_url, f'DROP DATABASE "{name}" WITH (FORCE)')


async def list_tables_without_replica_identity(url: str) -> list[str]:
    """Return the tables whose updates PostgreSQL would reject under logical replication."""
    connection: asyncpg.Connection[Any] = await asyncpg.connect(url)
    try:
        rows = await connection.fetch(
            """
            SELECT relname FROM pg_class WHERE relkind = 'r' AND relnamespace = 'public'::regnamespace AND NOT EXISTS (
                SELECT FROM pg_index WHERE indrelid = pg_class.oid
                    AND CASE relreplident WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident END)
            ORDER BY relname
            """
        )
    finally:
        await connection.close()
    return [row["relname"] for row in rows]


async def _on_server(server_url: str, statement: str) -> None:
    try:
        connection: asyncpg.Connection[Any] = await asyncpg.connect(server_url)
    except (OSError, ValueError, asyncpg.PostgresError) as error:  # ValueError: the address is not valid
        raise Misconfigured(f"This PostgreSQL cannot be used: {type(error).__name__}.") from None
    try:
        await connection.execute(statement)
    except asyncpg.PostgresError as error:
        raise Misconfigured(f"This PostgreSQL does not create a database: {type(error).__name__}.") from None
    finally:
        await connection.close()

"""Copy a database while the site runs, and put the copy in its place after a loss."""

import asyncio
import logging
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit, urlunsplit

import asyncpg

from store.contract import Store, is_postgres
from store.engines.sqlite import SqliteStore


@dataclass(frozen=True, slots=True)
class SqliteBackup:
    """What `pmp backup` writes."""

    file: Path

    async def take(self, store: Store) -> None:
        assert isinstance(store, SqliteStore)
        await store.backup(self.file.with_name("backup.db"))

    async def restore(self) -> None:
        for lost in self.file.parent.glob(f"{self.file.name}*"):
            lost.rename(lost.with_name(f"lost-{lost.name}"))
        await asyncio.to_thread(shutil.copy, self.file.with_name("backup.db"), self.file)


@dataclass(frozen=True, slots=True)
class PostgresBackup:
    """A copy on the same server, because the server may be in Docker, and `pg_dump` not installed."""

    name: str
    server: asyncpg.Connection

    async def take(self, _store: Store) -> None:
        await self.copy()

    async def copy(self) -> None:
        """Copy the database. It may have no session meanwhile, and the pool connects again afterwards."""
        sessions = "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE datname = $1"
        pool_log = logging.getLogger("asyncpg.pool")
        pool_log.disabled = True  # it would print each attempt to connect
        await self.server.execute(f'ALTER DATABASE "{self.name}" ALLOW_CONNECTIONS false')
        await self.server.execute(sessions, self.name)
        await self.server.execute(f'CREATE DATABASE "{self.name}_backup" TEMPLATE "{self.name}" STRATEGY file_copy')
        await self.server.execute(f'ALTER DATABASE "{self.name}" ALLOW_CONNECTIONS true')
        pool_log.disabled = False

    async def restore(self) -> None:
        await self.server.execute(f'DROP DATABASE "{self.name}" WITH (FORCE)')
        await self.server.execute(f'ALTER DATABASE "{self.name}_backup" RENAME TO "{self.name}"')


Backup = SqliteBackup | PostgresBackup


@asynccontextmanager
async def backup_of(where: str) -> AsyncIterator[Backup]:
    """Return a backup that is not taken yet. No copy stays on a server."""
    if not is_postgres(where):
        yield SqliteBackup(Path(where))
        return
    parts = urlsplit(where)
    name, server = parts.path.lstrip("/"), await asyncpg.connect(urlunsplit(parts._replace(path="/postgres")))
    try:
        yield PostgresBackup(name, server)
    finally:
        await server.execute(f'DROP DATABASE IF EXISTS "{name}_backup"')
        await server.close()

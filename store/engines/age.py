"""Check that the database schema and this release are compatible. These queries work on the schema of every release."""

import re
from datetime import datetime, timedelta
from importlib import metadata
from typing import Final

from messages.errors import Misconfigured
from store.contract import Transaction
from store.statements import migrations

RETIRED: Final = "999.0.0 (this database was retired by `pmp move`)"
"""As a database's oldest release, this keeps every release from using it. Releases before 0.8.0 print it in their error."""


async def applied_migrations(tx: Transaction) -> frozenset[str]:
    """Return the names of the migrations that the store has. A store without tables has none."""
    if await tx.row("age.has_table", name="migrations") is None:
        return frozenset()
    return frozenset(row["name"] for row in await tx.rows("age.migrations"))


async def refuse_older_store(tx: Transaction) -> None:
    """Check that the store has all migrations of this program.

    Raises:
        Misconfigured: it lacks some.
    """
    applied = await applied_migrations(tx)
    if any(name not in applied for name, _ in migrations("sqlite")):  # both engines have the same names
        raise Misconfigured("The database is from an older release. Create a backup, then run `pmp migrate`.")


async def list_migration_blockers(tx: Transaction, now: datetime, heartbeat_timeout: timedelta) -> list[str]:
    """Return the name and version of each running process of another release, if the store lacks a migration."""
    applied = await applied_migrations(tx)
    records_stops = "0072_keys" in applied
    if not records_stops or applied.issuperset(name for name, _ in migrations("sqlite")):
        return []
    rows = await tx.rows(
        "age.other_releases",
        version=metadata.version("pmp"),
        since=now - heartbeat_timeout,
        until=now + heartbeat_timeout,  # A wrong clock's heartbeat must not block for years.
    )
    return [f"{row['machine']} ({row['version']})" for row in rows]


async def is_retired(tx: Transaction) -> bool:
    """Return whether the site has moved to another database."""
    return await _read_oldest_release(tx) == RETIRED


async def refuse_newer_store(tx: Transaction) -> None:
    """Check that this program may use the store, according to the table ``oldest_release``.

    Raises:
        Misconfigured: the store needs a later release, or is retired.
    """
    oldest_release = await _read_oldest_release(tx)
    if oldest_release == RETIRED:
        raise Misconfigured(
            "This database was retired by `pmp move`. Set PMP_STORE to the database that the site uses now. "
            "If that command was interrupted, run it again."
        )
    own_version = metadata.version("pmp")
    if oldest_release and _parse_version(own_version) < _parse_version(oldest_release):
        raise Misconfigured(
            f"The database requires pmp {oldest_release} or later, but this is {own_version}. "
            "Install that release, or restore the backup from before the upgrade."
        )


async def set_oldest_release(tx: Transaction, version: str) -> None:
    """Store the oldest release that may use this database, or ``RETIRED``."""
    await tx.run("age.set_oldest_release", version=version)


async def _read_oldest_release(tx: Transaction) -> str | None:
    """Return the oldest release that may use this database, if it names one."""
    if await tx.row("age.has_table", name="oldest_release") is None:
        return None
    row = await tx.row("age.oldest_release")
    return None if row is None else str(row["version"])


def _parse_version(version: str) -> list[int]:
    """Return major, minor and patch number, so that 0.10.0 sorts after 0.9.0."""
    return [int(number) for number in re.findall(r"\d+", version)[:3]]

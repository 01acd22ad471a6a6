"""Check that the database schema and this release are compatible. These queries work on the schema of every release."""

from __future__ import annotations

import re
from importlib import metadata

from messages.errors import Misconfigured
from store.contract import Transaction
from store.statements import migrations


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


async def refuse_newer_store(tx: Transaction) -> None:
    """Check that this program may use the store. Migrations that it does not know are no obstacle, because they only add.

    Raises:
        Misconfigured: the store needs a later release.
    """
    if await tx.row("age.has_table", name="oldest_release") is None:
        return
    row = await tx.row("age.oldest_release")  # the oldest release that may use this database
    own_version = metadata.version("pmp")
    if row is not None and _parse_version(own_version) < _parse_version(row["version"]):
        raise Misconfigured(
            f"The database requires pmp {row['version']} or later, but this is {own_version}. "
            "Install that release, or restore the backup from before the upgrade."
        )


def _parse_version(version: str) -> list[int]:
    """Return major, minor and patch number, so that 0.10.0 sorts after 0.9.0."""
    return [int(number) for number in re.findall(r"\d+", version)[:3]]

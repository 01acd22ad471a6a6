"""Store the ID that ties a database (a store) to its RabbitMQ virtual host. ``get`` works on the schema of every release."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from store.contract import Transaction, format_db_timestamp, parse_optional_timestamp


@dataclass(frozen=True, slots=True)
class StoreIdentity:
    """What a store knows of itself. The default is that of a store which does not exist."""

    store_id: str = ""
    is_created: bool = True
    """Whether it has no ID and was created only because none was found. It may stand in for one whose disk is missing."""
    is_used: bool = False
    """It has received a message."""
    began_at: datetime | None = None
    """When it took over the virtual host of another store, as a new one. The journal before that is not its own."""


async def get(tx: Transaction) -> StoreIdentity:
    """Return the identity of the store."""
    if await tx.row("age.has_table", name="inbox") is None:
        return StoreIdentity()
    is_used = await tx.row("identity.is_used") is not None
    row = await tx.row("identity.get") if await tx.row("age.has_table", name="store_identity") else None
    if row is None:
        return StoreIdentity(is_created=False, is_used=is_used)
    store_id, began_at = row
    return StoreIdentity(
        store_id, is_created=not store_id, is_used=is_used, began_at=parse_optional_timestamp(began_at)
    )


async def flag_as_created(tx: Transaction) -> None:
    """Store that the tables were made because none were found, unless the store has an ID by now."""
    await tx.run("identity.propose", store_id="")


async def propose(tx: Transaction, store_id: str) -> str:
    """Give the store this ID, unless it has one. Return the one that it has now."""
    await tx.run("identity.propose", store_id=store_id)
    return (await get(tx)).store_id


async def begin(tx: Transaction, now: datetime) -> None:
    """Store that this new store takes over a virtual host."""
    await tx.run("identity.begin", began_at=format_db_timestamp(now))

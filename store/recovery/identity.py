"""Store the ID that ties a database (a store) to its RabbitMQ virtual host. ``get`` works on the schema of every release."""

from dataclasses import dataclass
from datetime import datetime

from store.contract import Transaction, parse_optional_timestamp

_NO_ID = ""


@dataclass(frozen=True, slots=True)
class StoreIdentity:
    """What a store knows of itself. The default is that of a store which does not exist."""

    store_id: str = _NO_ID
    is_created: bool = True
    """Whether it is a placeholder without an ID, made only because no store was found. The real one's disk may be missing."""
    is_used: bool = False
    """It has received a message."""
    began_at: datetime | None = None
    """When it took over the virtual host of another store, as a new one. The journal before that is not its own."""


async def get(tx: Transaction) -> StoreIdentity:
    """Return the identity of the store."""
    if not await _has_table(tx, "inbox"):
        return StoreIdentity()
    is_used = await tx.row("identity.is_used") is not None
    without_id = StoreIdentity(is_created=False, is_used=is_used)
    if not await _has_table(tx, "store_identity"):  # The schema is that of an earlier release.
        return without_id
    row = await tx.row("identity.get")
    if row is None:
        return without_id
    store_id, began_at = row
    is_placeholder = store_id == _NO_ID
    return StoreIdentity(
        store_id, is_created=is_placeholder, is_used=is_used, began_at=parse_optional_timestamp(began_at)
    )


async def _has_table(tx: Transaction, name: str) -> bool:
    return await tx.row("age.has_table", name=name) is not None


async def flag_as_created(tx: Transaction) -> None:
    """Store that the tables were made because none were found, unless the store has an ID by now."""
    await tx.run("identity.propose", store_id=_NO_ID)


async def propose(tx: Transaction, store_id: str) -> str:
    """Give the store this ID, unless it has one. Return the one that it has now."""
    await tx.run("identity.propose", store_id=store_id)
    return (await get(tx)).store_id


async def begin(tx: Transaction, now: datetime) -> None:
    """Store that this new store takes over a virtual host."""
    await tx.run("identity.begin", began_at=now)

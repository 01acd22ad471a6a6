"""Create and delete RabbitMQ's users through its management API."""

from __future__ import annotations

from collections.abc import Iterable
from urllib.parse import quote

from workers.broker.definitions import permissions_of
from workers.broker.management import Management


async def has_user(management: Management, name: str) -> bool:
    """Return whether RabbitMQ has this user."""
    return b'"tags"' in await management.ask("GET", _path(name), also_ok=(404,))


async def put_user(management: Management, name: str, password: str) -> None:
    """Create a user without tags, or set its password."""
    await management.ask("PUT", _path(name), body={"password": password, "tags": ""})


async def delete_user(management: Management, name: str) -> None:
    """Delete a user if it exists. RabbitMQ closes its connections."""
    await management.ask("DELETE", _path(name), also_ok=(404,))


async def permit(management: Management, name: str, kinds: Iterable[str], *, others: Iterable[str] = ()) -> None:
    """Let a user publish these kinds and use queues of its own, but none of the ``others`` whose names begin like its own."""
    kinds_of: dict[str, Iterable[str]] = {name: kinds}
    kinds_of |= {other: () for other in others if other != name}
    definitions = permissions_of(kinds_of, vhost=management.vhost)
    for table in ("topic_permissions", "permissions"):  # In this order, the user can never publish every kind.
        entries = definitions[table]
        assert isinstance(entries, list)
        assert isinstance(entries[0], dict)
        path = f"{table.replace('_', '-')}/{quote(management.vhost, safe='')}/{quote(name, safe='')}"
        await management.ask("PUT", path, body=entries[0])


def _path(name: str) -> str:
    return f"users/{quote(name, safe='')}"

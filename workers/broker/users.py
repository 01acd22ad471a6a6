"""Create and delete RabbitMQ's users through its management API."""

import base64
import hashlib
import secrets
from collections.abc import Iterable
from dataclasses import dataclass
from urllib.parse import quote

from store.dispensing.publishers import PasswordHash
from workers.broker.definitions import build_permissions, list_permission_warnings
from workers.broker.management import Management

_SALT_BYTES = 4  # RabbitMQ's format has no other length.


@dataclass(frozen=True, slots=True)
class BrokerUser:
    """A user of RabbitMQ, and what it may do in our virtual host."""

    password: PasswordHash
    has_permissions: bool
    is_pharmacy_sender: bool
    """Whether it has the permissions of a pharmacy: a list of message types, and no reading except of its own queues."""


async def list_users(management: Management) -> dict[str, BrokerUser]:
    """Return all users by name. This needs the tag ``administrator``."""
    definitions = await management.read_user_definitions()
    permitted = {entry.user: entry for entry in definitions.permissions if entry.vhost == management.vhost}
    limited = {entry.user for entry in definitions.topic_permissions if entry.vhost == management.vhost}
    pharmacy_senders = {name for name, entry in permitted.items() if name in limited and entry.read == entry.configure}
    return {
        user.name: BrokerUser(
            PasswordHash(user.password_hash or "", user.hashing_algorithm or ""),
            has_permissions=user.name in permitted,
            is_pharmacy_sender=user.name in pharmacy_senders,
        )
        for user in definitions.users
    }


def hash_password(password: str) -> PasswordHash:
    """Hash a password as RabbitMQ does by default (https://www.rabbitmq.com/docs/passwords)."""
    salt = secrets.token_bytes(_SALT_BYTES)
    digest = hashlib.sha256(salt + password.encode()).digest()
    return PasswordHash(base64.b64encode(salt + digest).decode(), "rabbit_password_hashing_sha256")


async def has_user(management: Management, name: str) -> bool:
    """Return whether RabbitMQ has this user."""
    response = await management.ask("GET", _build_user_path(name), also_ok=(404,))
    return b'"tags"' in response  # A user has this field, and an error response does not.


async def put_user(management: Management, name: str, password: str) -> None:
    """Create a user without tags, or set its password."""
    await put_hashed_user(management, name, hash_password(password))


async def put_hashed_user(management: Management, name: str, password: PasswordHash) -> None:
    """Like ``put_user``, for a password of which only the hash is known."""
    body = {"password_hash": password.password_hash, "hashing_algorithm": password.algorithm, "tags": ""}
    await management.ask("PUT", _build_user_path(name), body=body)


async def delete_user(management: Management, name: str) -> None:
    """Delete a user if it exists. RabbitMQ closes its connections."""
    await management.ask("DELETE", _build_user_path(name), also_ok=(404,))


async def permit(management: Management, name: str, kinds: Iterable[str], *, others: Iterable[str] = ()) -> list[str]:
    """Let a user publish these kinds of message and use its own queues. Return the warnings for the operator.

    A user owns the queues whose names begin with its name. ``others`` lists the other users, so that ``portal`` does not get
    the queues of ``portal.east``.
    """
    kinds_by_user: dict[str, Iterable[str]] = {name: tuple(kinds)}
    kinds_by_user |= {other: () for other in others if other != name}
    definitions = build_permissions(kinds_by_user, vhost=management.vhost)
    for table in ("topic_permissions", "permissions"):  # In this order, the user can never publish every kind.
        entries = definitions[table]
        assert isinstance(entries, list)
        own_entry = entries[0]
        assert isinstance(own_entry, dict)
        path = f"{table.replace('_', '-')}/{quote(management.vhost, safe='')}/{quote(name, safe='')}"
        await management.ask("PUT", path, body=own_entry)
    return list_permission_warnings(name, kinds_by_user[name], kinds_by_user)


def _build_user_path(name: str) -> str:
    return f"users/{quote(name, safe='')}"

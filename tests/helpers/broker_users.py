"""Add users to a broker, so that several senders can publish."""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from urllib.parse import urlsplit, urlunsplit

from workers.broker.definitions import build_permissions
from workers.broker.management import Management, parse_vhost

_PASSWORD = "made-up"


@asynccontextmanager
async def broker_user(user: str, kinds: Sequence[str], amqp_url: str, management_url: str) -> AsyncIterator[str]:
    """Provide the address of a user with the permissions for these kinds. The user is deleted at the end."""
    management = Management(management_url, parse_vhost(amqp_url))
    await management.ask("PUT", f"users/{user}", body={"password": _PASSWORD, "tags": ""})
    try:
        await management.ask("POST", "definitions", body=build_permissions({user: kinds}, vhost=management.vhost))
        parts = urlsplit(amqp_url)
        yield urlunsplit(parts._replace(netloc=f"{user}:{_PASSWORD}@{parts.hostname}:{parts.port}"))
    finally:
        await management.ask("DELETE", f"users/{user}")

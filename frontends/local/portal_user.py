"""Give the portal of a local development site its own broker user, which may send only what the pages send (rule 61)."""

import hmac
from typing import Final
from urllib.parse import urlsplit

import structlog
from pydantic import SecretStr

from handlers.program.publishers import Publishers
from messages.message import GROUPS
from workers import factory
from workers.broker import users
from workers.settings import Settings

log = structlog.get_logger("pmp.up")

PORTAL_USER: Final = "pmp-portal"


def with_portal_user(settings: Settings, kinds: tuple[str, ...]) -> Settings:
    """Return the settings in which the workers accept these kinds from the portal."""
    rights = {
        "publishers": {PORTAL_USER: kinds} | settings.publishers,
        "speaks_for": {PORTAL_USER: GROUPS} | settings.speaks_for,
    }
    return settings.model_copy(update=rights)


async def add_portal_user(settings: Settings) -> SecretStr:
    """Create the user in the private broker, or bring its permissions up to date. Return its address."""
    url = settings.amqp_url.get_secret_value()
    management = factory.build_management_client(settings)
    assert management is not None
    parts = urlsplit(url)
    # The password is derived from the main user's, so that it is the same in every run.
    password = hmac.digest((parts.password or "").encode(), PORTAL_USER.encode(), "sha256").hex()[:32]
    await users.put_user(management, PORTAL_USER, password)
    kinds = Publishers(settings.publishers, settings.speaks_for).kinds_of(PORTAL_USER)
    for warning in await users.permit(management, PORTAL_USER, kinds):
        log.warning("permission_not_exact", reason=warning)
    _login, _, host_and_port = parts.netloc.rpartition("@")
    portal_url = parts._replace(netloc=f"{PORTAL_USER}:{password}@{host_and_port}")
    return SecretStr(portal_url.geturl())

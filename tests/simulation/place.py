"""The site of a simulation: its own folder, virtual host and broker users. The last two are deleted at the end."""

import os
import secrets
import shutil
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path
from urllib.parse import quote, urlsplit, urlunsplit

from pydantic import SecretStr

from messages.message import GROUPS
from tests.simulation.model.book import ADMINISTRATORS, MANAGER, ON_CALL, REPORTS_TO, SPEAKS
from tests.simulation.sent import SENDERS, Sender
from workers.broker.management import Management, parse_vhost
from workers.settings import Settings

POLICY: Mapping[str, object] = {
    "mails_per_recipient_hour": 10_000, "invite_unregistered": True, "alert_prescribers": 6, "alert_dispensers": 7,
    "alert_opioid_with_benzodiazepine": True, "alert_daily_mme": 90, "second_factor_required": False,
}  # fmt: skip
"""What this programme wants otherwise than by default: no limit on emails, rules 5 and 29 switched on, and optional MFA."""


def emptied(folder: Path) -> None:
    """Make the folder, or empty it."""
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(mode=0o700, parents=True)


def month_settings(settings: Settings, folder: Path) -> Settings:
    """Return the settings of the simulated site: its files are in the folder, and every notice is switched on."""
    return settings.model_copy(
        update={
            "store": SecretStr(str(folder / "pmp.db")),
            "transport": "folder",
            "mail_folder": folder / "mail",
            "lease_seconds": 8.0,  # short, so that what a killed process held goes on soon
            "drain_seconds": 10.0,
            "sealing_keys": {},
            "publishers": {
                user_of(sender): tuple(f"{one}.*" for one in SPEAKS[sender]) for sender in SENDERS if SPEAKS[sender]
            },
            "speaks_for": {user_of(sender): GROUPS for sender in SENDERS if SPEAKS[sender]},
            "submitters": {user_of(sender): addresses[0] for sender, addresses in REPORTS_TO.items()},
            "administrators": ADMINISTRATORS,
            "on_call": (ON_CALL,),
            "console_listen": "",
            "health_listen": "",
            "programme_manager": MANAGER,
            "audit_key": SecretStr(secrets.token_hex(16)),
            "programme": settings.programme.model_copy(update=POLICY),
        }
    )


@asynccontextmanager
async def own_vhost(settings: Settings) -> AsyncIterator[Settings]:
    """Make a virtual host for this run, and delete it at the end. Messages of other systems are not touched."""
    parts = urlsplit(settings.amqp_url.get_secret_value())
    name = f"pmp-simulation-{os.getpid()}"
    management = Management(settings.management_url.get_secret_value(), name)
    rights = {"configure": ".*", "write": ".*", "read": ".*"}
    await management.ask("PUT", f"vhosts/{name}", body={})
    try:
        await management.ask("PUT", f"permissions/{name}/{quote(parts.username or 'guest', safe='')}", body=rights)
        yield settings.model_copy(update={"amqp_url": SecretStr(urlunsplit(parts._replace(path=f"/{name}")))})
    finally:
        await management.ask("DELETE", f"vhosts/{name}", also_ok=(404,))


def user_of(sender: str) -> str:
    """Return the broker user of a sender. Other processes have other users."""
    return f"{sender}-{os.getpid()}"


@asynccontextmanager
async def own_users(site: Settings) -> AsyncIterator[Mapping[Sender, str]]:
    """Return an address for each sender, with its own broker user. The users are deleted at the end."""
    parts = urlsplit(site.amqp_url.get_secret_value())
    vhost = parse_vhost(site.amqp_url.get_secret_value())
    management = Management(site.management_url.get_secret_value(), vhost)
    place = f"{parts.hostname}:{parts.port or 5672}"
    urls: dict[Sender, str] = {}
    try:
        for sender in SENDERS:
            user, word = user_of(sender), secrets.token_hex(16)
            await management.ask("PUT", f"users/{user}", body={"password": word, "tags": ""})
            rights = {"configure": "", "write": ".*", "read": ".*"}
            await management.ask("PUT", f"permissions/{quote(vhost, safe='')}/{user}", body=rights)
            urls[sender] = urlunsplit(parts._replace(netloc=f"{user}:{word}@{place}"))
        yield urls
    finally:
        for sender in SENDERS:
            await management.ask("DELETE", f"users/{user_of(sender)}", also_ok=(404,))

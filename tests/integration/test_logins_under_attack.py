"""Hundreds of wrong logins at once: what protects accounts is answered meanwhile (rules 20, 36, 37)."""

import asyncio
import base64
from datetime import UTC, datetime
from pathlib import Path

from frontends.local.rabbitmq import Broker
from handlers.secrets import Vault
from messages.account import AccountLoginAttempted, AccountPasswordResetRequested, AccountPasswordSet, AccountSuspended
from messages.message import Message
from tests.helpers.databases import sqlite_with_tables
from tests.helpers.people import open_account
from tests.helpers.site import SEALING_KEY, site_on, until
from workers.client import Publisher, new_message_id

KEY = Vault({"k1": base64.b64decode(SEALING_KEY)}).sealing_key
LOGINS = 300
HANDLED = "SELECT count(*) FROM inbox WHERE kind = 'account.login_attempted'"


async def test_suspensions_and_new_passwords_do_not_wait_behind_logins(
    rabbitmq: Broker, amqp_url: str, tmp_path: Path
) -> None:
    """They get their answers while most logins still wait."""
    site = await site_on(rabbitmq, amqp_url, tmp_path).declared()
    store = await sqlite_with_tables(tmp_path / "pmp.db")
    await open_account(store, "DR-1")
    await store.close()
    await site.start()
    try:
        async with Publisher(amqp_url, app_id="portal") as portal:

            def seal(secret: str, kind: type[Message], message_id: str) -> str:
                return KEY.seal(
                    secret, sender=portal.user, kind=kind.kind, message_id=message_id, sealed_at=datetime.now(UTC)
                )

            async def guess(number: int) -> None:
                message_id = new_message_id()
                password = seal("Wrong-Horse", AccountLoginAttempted, message_id)
                login = AccountLoginAttempted(address=f"nobody-{number}@example.org", password=password)
                await portal.publish(login, message_id=message_id)

            await asyncio.gather(*(guess(number) for number in range(LOGINS)))
            await until(lambda: site.counted.number(HANDLED) > 0, "the first logins are answered")
            message_id = new_message_id()
            password = seal("Other-Horse", AccountPasswordSet, message_id)
            answers = [
                await portal.ask(AccountPasswordSet(account_id="DR-1", password=password), message_id=message_id),
                await portal.ask(AccountPasswordResetRequested(address="dr-1@example.org")),
                await portal.ask(
                    AccountSuspended(account_id="DR-1", administrator="administrators@example.org", ground="other")
                ),
            ]
            handled = site.counted.number(HANDLED)
        assert [answer.status for answer in answers] == ["accepted"] * 3
        assert handled < LOGINS / 2
    finally:
        await site.stop_all()

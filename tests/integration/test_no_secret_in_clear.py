"""Passwords and the secrets of links are never readable in the broker, the store or the logs (rule 38)."""

import asyncio
import base64
import email
import email.policy
import json
import re
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest

from frontends.local.private import Say, run_private_server
from frontends.local.rabbitmq import Broker
from handlers.context import ProgramSettings
from handlers.program.policy import Policy
from handlers.secrets import Vault
from messages.account import (
    AccountEmailChangeConfirmed,
    AccountEmailChangeRequested,
    AccountLoginAttempted,
    AccountPasswordReset,
    AccountPasswordResetRequested,
    AccountPasswordSet,
)
from messages.answer import Answer
from messages.envelope import JSON
from messages.message import Message
from tests.helpers.databases import sqlite_with_tables
from tests.helpers.live_folder import find_data_folder, read_files
from tests.helpers.site import SEALING_KEY, SubprocessSite, site_on, until
from tests.unit.handlers.bench import PASSWORD, HandlerBench
from workers.client import Publisher, new_message_id

ROBIN, NEW_ADDRESS = "robin@example.org", "robin.lee@example.org"
WRONG, SET, RESET, OPEN = "Wrong-Horse-1", "Chosen-Horse-2", "Anew-Horse-3", "Open-Horse-4"
VAULT = Vault({"k1": base64.b64decode(SEALING_KEY)})


@pytest.fixture
def own_broker(say: Say) -> Iterator[Broker]:
    """Start a private node, because the test searches its data folder."""
    with run_private_server("private-rabbitmq", say) as node:
        yield Broker(node.facts["amqp"], node.facts["management"], node.how, node)


def _holding(folder: Path, needle: str, *, but: str = "no-such-suffix") -> list[str]:
    """The files below a folder that hold the text."""
    return [path.name for path, content in read_files(folder) if path.suffix != but and needle.encode() in content]


class Portal:
    """Seals and sends, as a portal does."""

    def __init__(self, publisher: Publisher) -> None:
        self.publisher = publisher
        self.message_id = ""

    def seal(self, secret: str, kind: type[Message]) -> str:
        """The secret for the next message."""
        self.message_id = self.message_id or new_message_id()
        return VAULT.sealing_key.seal(
            secret, sender=self.publisher.user, kind=kind.kind, message_id=self.message_id, sealed_at=datetime.now(UTC)
        )

    async def ask(self, message: Message) -> Answer:
        """The answer to the message that was sealed for."""
        message_id, self.message_id = self.message_id or new_message_id(), ""
        return await self.publisher.ask(message, message_id=message_id, timeout_seconds=30)


async def _open_account(site: SubprocessSite) -> None:
    store = await sqlite_with_tables(site.folder / "pmp.db")
    programme = ProgramSettings(Policy(), VAULT, ("a@example.org", "b@example.org"))
    await HandlerBench(store, programme, now=datetime.now(UTC)).open_account()
    await store.close()


async def _link(site: SubprocessSite, page: str) -> tuple[str, str]:
    """The id and the secret of the link that was mailed last."""
    shape = re.compile(rf"/{page}/([0-9a-f]+)#([\w-]+)")

    def found() -> list[tuple[str, str]]:
        texts = []
        for path in (site.folder / "mail").glob("*.eml"):
            body = email.message_from_bytes(path.read_bytes(), policy=email.policy.default).get_body(("plain",))
            texts.append(body.get_content() if body is not None else "")
        return shape.findall("\n".join(texts))

    await until(lambda: bool(found()), f"a link to {page} is mailed")
    return found()[-1]


async def test_rule_38_no_secret_stands_in_clear(own_broker: Broker, tmp_path: Path) -> None:
    """Send right, wrong and new passwords, the secrets of links, and a password that was not sealed."""
    url = own_broker.amqp_url
    site = await site_on(own_broker, url, tmp_path).declared()
    await _open_account(site)
    await site.start()
    try:
        async with Publisher(url, app_id="portal") as publisher:
            secrets = await _journey(site, Portal(publisher))
        data = await find_data_folder(own_broker)
    finally:
        await site.stop_all()
    await asyncio.to_thread(own_broker.stop)  # the files stand still while they are searched
    assert _holding(data, ROBIN), "the search finds what is there: messages do pass through these files"
    assert _holding(site.folder, ROBIN, but=".eml")
    for secret in secrets:
        assert _holding(data, secret) == []
        assert _holding(site.folder, secret, but=".eml") == []
    assert _holding(site.folder, OPEN) == [], "what came in clear is not kept"


async def _journey(site: SubprocessSite, portal: Portal) -> list[str]:
    for password, heard in ((PASSWORD, ("refused", "factor_required")), (WRONG, ("refused", "wrong"))):
        sealed = portal.seal(password, AccountLoginAttempted)
        answer = await portal.ask(AccountLoginAttempted(address=ROBIN, password=sealed))
        assert (answer.status, answer.code) == heard
    sealed = portal.seal(SET, AccountPasswordSet)
    answers = [await portal.ask(AccountPasswordSet(account_id="REG-1", password=sealed))]
    answers.append(await portal.ask(AccountPasswordResetRequested(address=ROBIN)))
    reset_id, reset_secret = await _link(site, "reset")
    token, password = (portal.seal(secret, AccountPasswordReset) for secret in (reset_secret, RESET))
    answers.append(await portal.ask(AccountPasswordReset(reset_id=reset_id, token=token, password=password)))
    answers.append(await portal.ask(AccountEmailChangeRequested(account_id="REG-1", new_email=NEW_ADDRESS)))
    change_id, change_secret = await _link(site, "confirm-address")
    token = portal.seal(change_secret, AccountEmailChangeConfirmed)
    answers.append(await portal.ask(AccountEmailChangeConfirmed(change_id=change_id, token=token)))
    assert [one.status for one in answers] == ["accepted"] * 5
    body = json.dumps({"account_id": "REG-1", "password": OPEN}).encode()
    refused = await portal.publisher.ask_body(
        "account.password_set", body, content_type=JSON, message_id="open", timeout_seconds=30
    )
    assert (refused.status, refused.code, refused.field) == ("refused", "invalid", "password")
    return [PASSWORD, WRONG, SET, RESET, reset_secret, change_secret]

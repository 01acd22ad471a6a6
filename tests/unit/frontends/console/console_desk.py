"""An operator at the console, and dead letters to look at."""

from collections.abc import AsyncIterator
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import pytest

from frontends.console.app import console_app
from frontends.console.request_context import ConsoleState
from frontends.console.sessions import RIGHTS
from frontends.servers.web import create_sign_in_link
from store.contract import Store, Transaction
from store.messaging import dead_letters, inbox
from store.messaging.dead_letters import Reason
from tests.helpers.console import site_of
from tests.helpers.databases import rows, sqlite_store
from tests.helpers.web import Browser
from tests.unit.frontends.cli.filled_store import message
from workers.settings import load_settings
from workers.settings.web import Right

BUG = Reason(
    "handler_failed",
    "Processing failed after 5 attempts. Last error: KeyError.",
    place="handlers/a.py:88 record_review",
)


@dataclass
class Desk:
    """An operator at the console."""

    site: ConsoleState
    browser: Browser

    async def sign_in(self, *rights: Right) -> str:
        """Open a new link, and return it."""
        link = await create_sign_in_link(self.site.store, self.site.settings, rights or RIGHTS)
        assert (await self.browser.get(link.removeprefix("http://127.0.0.1:8484"))).status == 303
        return link

    async def said(self, path: str, form: dict[str, str]) -> str:
        """Send a form, and return the next page."""
        answer = await self.browser.post(path, form)
        return (await self.browser.get(answer.headers["location"])).text

    async def open_failures(self) -> int:
        """How many dead letters are open."""
        return len(await rows(self.site.store, "SELECT no FROM dead_letters WHERE state = 'open'"))


async def fail(store: Store, number: int, first: int = 0) -> str:
    """So many messages fail for one cause, which is returned."""
    now = datetime.now(UTC)

    async def unit(tx: Transaction) -> None:
        envelopes = [message(f"m{first + one}") for one in range(number)]
        for envelope, seq in zip(envelopes, (await inbox.claim_all(tx, envelopes, now)).values(), strict=True):
            await inbox.settle(tx, seq, "dead", None, now)
            await dead_letters.put(tx, seq=seq, envelope=envelope, reason=BUG, origin="process", attempts=5, now=now)

    await store.write(unit)
    (found,) = await rows(store, "SELECT DISTINCT cause FROM dead_letters WHERE state = 'open'")
    return str(found[0])


@pytest.fixture
async def desk(tmp_path: Path) -> AsyncIterator[Desk]:
    """A console on an empty store."""
    settings = load_settings(store=str(tmp_path / "pmp.db"), operator="ana")
    async with sqlite_store(tmp_path / "pmp.db") as store:
        site = site_of(store, settings)
        yield Desk(site, Browser(console_app(site)))
        await site.finished()

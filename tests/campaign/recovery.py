"""Back up before a round. After it, recover a copy of the backup from the journal, and compare it with the live store."""

import asyncio
import json
import random
import shutil
import signal
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit, urlunsplit

import asyncpg

from tests.campaign.site import CampaignSite
from tests.helpers.every_row import Kept, Tables, every_row
from tests.helpers.looking import is_server
from tests.helpers.site import until
from tests.simulation.drill.backups import PostgresBackup
from tests.simulation.drill.tables import compare

_SHARE = 1 / 3
_ATTEMPTS = 20


def ends_with_recovery(seed: int) -> bool:
    """Draw apart from the plan, so that a seed has the same messages and faults with and without a journal."""
    return random.Random(f"recovery {seed}").random() < _SHARE


@dataclass(frozen=True, slots=True)
class Recovery:
    """Keeps one backup at a time. The live store is only read."""

    site: CampaignSite

    async def back_up(self) -> None:
        """Replace the backup while the processes run."""
        if is_server(self.site.base.store):
            async with self._server() as (name, server):
                await server.execute(f'DROP DATABASE IF EXISTS "{name}_backup"')
                await PostgresBackup(name, server).copy()
            await self.site.pmp("backup", "--taken")
        else:
            self._backup_file.unlink(missing_ok=True)
            await self.site.pmp("backup", str(self._backup_file))

    async def is_new_backup_asked_for(self) -> bool:
        """Wait until the processes have checked the journal again. Return whether they found that it lacks something."""
        counted = self.site.base.counted
        checked = "SELECT mark_note_no FROM journal_coverage"
        newest = counted.number("SELECT note_no FROM journal_head")
        await until(lambda: counted.number(checked) >= newest, "the journal is checked", seconds=120)
        needs = json.loads(await self.site.pmp("status", "--json"))["needs"]
        return any(need["name"] == "journal_incomplete" for need in needs)

    async def differences(self) -> list[str]:
        """Return the findings of ``pmp recover``, and each row that differs.

        Work that no message waits for reaches the journal up to a second late. Then the processes get more time.
        """
        for _ in range(_ATTEMPTS):
            with self._frozen():
                live = await every_row(self.site.base.store)
                if not live["journal_changes"]:
                    said, recovered = await self._recovered()
                    if said["findings"] or recovered["journal_head"] == live["journal_head"]:
                        return [f"{one['code']}: {one['text']}" for one in said["findings"]] + _against(live, recovered)
            await asyncio.sleep(1.3)
        return ["The journal never got the newest changes."]

    async def _recovered(self) -> tuple[dict[str, list[dict[str, str]]], Tables]:
        async with self._restored() as copy:
            said = json.loads(await self.site.pmp("recover", "--json", store=copy))
            return said, await every_row(copy)

    @property
    def _backup_file(self) -> Path:
        return self.site.base.folder / "backup.db"

    @contextmanager
    def _frozen(self) -> Iterator[None]:
        for one in self.site.processes:
            one.send(signal.SIGSTOP)
        try:
            yield
        finally:
            for one in self.site.processes:
                one.send(signal.SIGCONT)

    @asynccontextmanager
    async def _restored(self) -> AsyncIterator[str]:
        """Provide a new copy of the backup."""
        store = self.site.base.store
        if not is_server(store):
            for old in self.site.base.folder.glob("recovered.db*"):
                old.unlink()
            yield str(shutil.copy(self._backup_file, self.site.base.folder / "recovered.db"))
            return
        async with self._server() as (name, server):
            await server.execute(f'CREATE DATABASE "{name}_recovered" TEMPLATE "{name}_backup"')
            try:
                yield urlunsplit(urlsplit(store)._replace(path=f"/{name}_recovered"))
            finally:
                await server.execute(f'DROP DATABASE "{name}_recovered" WITH (FORCE)')

    async def close(self) -> None:
        """Leave no backup on a server."""
        if is_server(self.site.base.store):
            async with self._server() as (name, server):
                await server.execute(f'DROP DATABASE IF EXISTS "{name}_backup"')

    @asynccontextmanager
    async def _server(self) -> AsyncIterator[tuple[str, asyncpg.Connection]]:
        """Provide the name of the live database and a new connection, because a fault ends the old ones."""
        parts = urlsplit(self.site.base.store)
        server = await asyncpg.connect(urlunsplit(parts._replace(path="/postgres")))
        try:
            yield parts.path.lstrip("/"), server
        finally:
            await server.close()


def _against(live: Tables, recovered: Tables) -> list[str]:
    live = {**live, "outbox": [_after_recovery(row) for row in live["outbox"]]}
    return [f"{check.what}: {line}" for check in compare(live, recovered) for line in check.against]


def _after_recovery(row: Kept) -> Kept:
    """Return a row of the outbox as a recovery must leave it: it holds each email that may have been sent."""
    if row["channel"] != "mail" or row["state"] not in ("due", "claimed", "handed_over", "unknown"):
        return row
    reply = "may have been sent before the database was restored"
    return {**row, "state": "held", "leased_until": "", "leased_by": "", "reply": reply}

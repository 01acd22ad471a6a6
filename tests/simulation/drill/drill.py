"""The steps of the drill, as docs/operations/backup.md has them."""

import random
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from datetime import datetime

from tests.helpers.every_row import every_row
from tests.simulation.checks import Check
from tests.simulation.closing import CLOSING_DAYS
from tests.simulation.drill.backups import Backup, backup_of
from tests.simulation.drill.pmp import pmp
from tests.simulation.drill.tables import compare
from tests.simulation.stage import Stage
from tests.simulation.story.script import moment
from workers.broker.declare import declare
from workers.broker.topology import plan_topology
from workers.factory import build_management_client
from workers.settings import Settings

_DAYS_BACK = 6 - CLOSING_DAYS
"""The journal keeps seven days, and the drill adds one to the month and its closing days."""


@dataclass(slots=True)
class Drill:
    site: Settings
    backup: Backup
    backup_at: datetime
    is_backed_up: bool = False

    async def before(self, stage: Stage, at: datetime) -> None:
        """Take the backup if its time has come."""
        if at >= self.backup_at and not self.is_backed_up:
            await self.backup.take(stage.store)
            self.is_backed_up = True

    async def recover(self, now: datetime) -> list[Check]:
        """Lose the database of a site that has stopped, recover it, and compare."""
        where = self.site.store.get_secret_value()
        lost = await every_row(where)
        await self.backup.restore()
        missing = len(lost["inbox"]) - len((await every_row(where))["inbox"])
        checks = [await self._ends_well("messages that only the journal had", missing, now, "recover")]
        recovered = await every_row(where)
        checks += [await self._ends_well("messages of the recovered database", len(recovered["inbox"]), now, "prove")]
        return [*checks, *compare(lost, recovered)]

    async def _ends_well(self, what: str, counted: int, now: datetime, command: str) -> Check:
        code, said = await pmp(self.site, now, command)
        against = (f"exit code {code}", *said.splitlines()) if code else ()
        return Check("drill", f"{what} (pmp {command})", counted, against)


@asynccontextmanager
async def drill_of(site: Settings, days: int, seed: int) -> AsyncIterator[Drill]:
    """Declare the journal, and choose the night of the backup."""
    await declare(site.amqp_url.get_secret_value(), build_management_client(site), plan_topology(), journal=True)
    day = random.Random(seed).randrange(max(days - _DAYS_BACK, 0), days)
    async with backup_of(site.store.get_secret_value()) as backup:
        yield Drill(site, backup, moment(day, "01:00"))

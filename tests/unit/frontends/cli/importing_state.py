"""Run `pmp import` in front of the real handlers and portal."""

import json
import re
from contextlib import nullcontext
from dataclasses import dataclass
from pathlib import Path

import pytest

from frontends.cli.importing import commands, run
from frontends.cli.importing.run import Options
from frontends.portal.routing import sent_kinds
from messages.message import GROUPS
from tests.helpers.vendor import rows_in, spreadsheet
from tests.portal.in_process import DirectPublisher, Portal, portal_in
from workers.settings import load_settings


@dataclass
class State:
    portal: Portal
    publisher: DirectPublisher
    folder: Path
    capsys: object

    async def imports(self, what, rows, **options):
        """Return stored, repeated, and the reason of each refused line."""
        file = rows if isinstance(rows, Path) else spreadsheet(self.folder / f"{what}.csv", rows)
        flags = {"extracted_at": "2025-12-01T18:00"} if what == "fills" else {}
        code = await getattr(commands, what)(file, **flags, options=Options(why="The switch", json=True, **options))
        told = self._printed()
        self.refused = [Path(one) for one in told["refused_files"]]
        reasons = {int(row["refused_line"]): row["refused_reason"] for one in self.refused for row in rows_in(one)}
        assert (code, told["read"]) == (int(bool(reasons)), told["stored"] + told["repeated"] + len(reasons))
        return told["stored"], told["repeated"], reasons

    async def invites(self, per_day):
        await commands.invite(per_day=per_day, json=True)
        return self._printed()

    def _printed(self):
        """Return the command's JSON. The workers' log is on the same output here."""
        return json.loads(re.search(r"^\{$.*?^\}$", self.capsys.readouterr().out, re.MULTILINE | re.DOTALL)[0])

    def rows(self, query):
        return self.portal.counted.rows(query)

    def mails(self):
        query = (
            "SELECT name, destination FROM outbox WHERE channel = 'mail' AND destination NOT LIKE 'admin%' ORDER BY no"
        )
        return self.rows(query)

    async def days_pass(self, days):
        for _ in range(days):
            self.portal.clock.later(days=1)
            await self.portal.catch_up()


@pytest.fixture
async def state(tmp_path, monkeypatch, capsys):
    users = {"portal": sent_kinds(), "test": ("*",), "operator": ("import.*",)}
    changed = {"publishers": users, "speaks_for": dict.fromkeys(users, GROUPS)}
    async with portal_in(tmp_path, programme={"second_factor_required": True}, **changed) as portal:
        made = State(portal, DirectPublisher("operator", portal.processor, portal.counted), tmp_path, capsys)
        monkeypatch.setattr(commands, "load_site_settings", load_settings)
        for module in (commands, run):
            monkeypatch.setattr(module, "require_broker_url", lambda _: "")
            monkeypatch.setattr(module, "Publisher", lambda *_, **__: nullcontext(made.publisher))
        yield made

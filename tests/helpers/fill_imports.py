"""Rows of an extract of fills, and an operator who imports them with `pmp import fills`."""

import json
import re
from pathlib import Path

from frontends.cli.importing import commands
from frontends.cli.importing.run import Options
from messages.dispenser import DispenserRegistered
from tests.helpers import records
from tests.helpers.databases import rows
from tests.helpers.vendor import rows_in, spreadsheet
from tests.portal.in_process import DirectPublisher

DEA, NPI, NCPDP, OTHER = "BX1234563", "1234567893", "0712340", "FE1234563"
FIRST, LAST, LATER = "2026-06-01T18:00", "2026-06-05T18:00", "2026-06-06T18:00"
COMPLETE = {"extracted_at": LAST, "complete_for": "2026-01-01..2026-05-31"}


def row(number, **changed):
    return {
        "dispenser.dea": DEA, "dispenser.npi": "", "dispenser.ncpdp": "", "prescription_number": number,
        "written_on": "2026-01-01", "filled_on": "2026-05-02", "fill_number": "1", "quantity": "30", "days_supply": "15",
        "product_id": records.OPIOID, "patient.last_name": "Alder", "patient.first_name": "Robin",
        "patient.date_of_birth": "1980-02-14", "prescriber.dea": "AS1234563",
    } | changed  # fmt: skip


def by_npi(number):
    return row(number, **{"dispenser.dea": "", "dispenser.npi": NPI})


def many(count):
    return [row(f"M{no:03}") for no in range(count)]


class Operator:
    def __init__(self, portal, folder, capsys):
        self.portal, self.folder, self.capsys = portal, folder, capsys
        self.publisher = DirectPublisher("test", portal.processor, portal.counted)

    async def imports(self, table, *, columns=None, dry_run=False, accept=(), **flags):
        """Return the exit code, and how many fills are lacking and withdrawn."""
        file = table if isinstance(table, Path) else spreadsheet(self.folder / "fills.csv", table)
        if not isinstance(table, Path):
            flags.setdefault("extracted_at", FIRST)
        if columns:
            (self.folder / "map.toml").write_text(columns)
        options = Options(
            why="The switch",
            json=True,
            dry_run=dry_run,
            columns=columns and self.folder / "map.toml",
            accept_column=accept,
        )
        self.portal.clock.later(seconds=1)
        code = await commands.fills(file, options=options, **flags)
        self.told = self._read_json()
        self.notes = " ".join(self.told["snapshot"]["notes"])
        return code, self.told["snapshot"]["lacking"], self.told["snapshot"]["withdrawn"]

    async def imports_table(self, name, *table, **flags):
        """Import another table. Return the columns of its warnings, and those of its rejected rows."""
        file = spreadsheet(self.folder / f"{name}.csv", table)
        self.portal.clock.later(seconds=1)
        self.code = await getattr(commands, name)(file, options=Options(why="The switch", json=True), **flags)
        self.told = self._read_json()
        self.warnings = [row["warning"] for file in self.told["warning_files"] for row in rows_in(file)]
        self.reasons = [row["refused_reason"] for file in self.told["refused_files"] for row in rows_in(file)]
        return tuple(sorted(text.partition(":")[0] for text in texts) for texts in (self.warnings, self.reasons))

    @property
    def counts(self):
        """Return the counts of the last import that are not zero."""
        return {
            name: self.told[name] for name in ("stored", "repeated", "superseded", "skipped") if self.told.get(name)
        }

    def _read_json(self):
        return json.loads(re.search(r"^\{$.*?^\}$", self.capsys.readouterr().out, re.MULTILINE | re.DOTALL)[0])

    async def sends(self, message):
        return await self.publisher.ask(message, timeout_seconds=30)

    async def registers(self):
        known = {"name": "Elm Drugs", "dispenser_kind": "pharmacy", "contact_email": "elm@example.org"}
        await self.sends(DispenserRegistered(dea=DEA, npi=NPI, ncpdp=NCPDP, submitters=("test",), **known))

    async def active(self, columns="prescription_number"):
        """Return the active fills. The projection must have the same ones."""
        await self.portal.catch_up()
        key = "dispenser, prescription_number, filled_on, quantity"
        stored = await self.rows(f"SELECT {key} FROM dispensations WHERE state = 'active'")
        assert await self.rows(f"SELECT {key} FROM patient_records") == stored
        found = await self.rows(f"SELECT {columns} FROM dispensations WHERE state = 'active'")
        return found if "," in columns else [value for (value,) in found]

    async def rows(self, query):
        return sorted(await rows(self.portal.store, query))

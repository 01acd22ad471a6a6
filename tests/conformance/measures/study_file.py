"""Run `pmp export study`, and query its file as an analyst would."""

import sqlite3
from contextlib import closing
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path

from bench.load import dea_number
from frontends.cli.program_staff.export import export
from messages.dispenser import DispenserRegistered
from tests.conformance.measures import quarter
from tests.helpers.histories import SearchOffice
from tests.helpers.records import NOW
from tests.helpers.vendor import rows_in

CLINIC = 7
"""The pharmacy that is a treatment program. Those with a lower number are not."""


@dataclass
class Exporter:
    office: SearchOffice
    folder: Path
    _numbers: count = field(default_factory=count)

    @classmethod
    async def begin(cls, store, store_url, folder, monkeypatch):
        monkeypatch.setenv("PMP_STORE", store_url)
        monkeypatch.setattr("frontends.cli.bulk_actions.now", lambda: NOW)
        folder.mkdir()
        return cls(await quarter.open_office(store), folder)

    async def register_pharmacies(self):
        for number in range(CLINIC + 1):
            await self.office.send(DispenserRegistered(**pharmacy_details(number), submitters=("portal",)))

    async def export(self, from_on="2026-01-01", to_on="2026-03-31", **options):
        """Return the rows of a new file."""
        await self.office.read_all()
        file = self.folder / f"{next(self._numbers)}.csv"
        await export("study", file, why="Study 14", from_on=from_on, to_on=to_on, **options)
        return rows_in(file)


def pharmacy_details(number):
    return {
        "dea": dea_number(number),
        "name": f"Pharmacy {number}",
        "dispenser_kind": "pharmacy",
        "contact_email": f"rx{number}@example.org",
        "facility": "treatment_programme" if number == CLINIC else None,
    }


def cells(rows, *columns):
    return [tuple(row[column] for column in columns) for row in rows]


def query(rows, *statements):
    """Load the rows as text, like SQLite's ``.import``, and return the rows of each statement as dictionaries."""
    with closing(sqlite3.connect(":memory:")) as database:
        database.row_factory = sqlite3.Row
        database.execute(f"CREATE TABLE study ({', '.join(f'{column} TEXT' for column in rows[0])})")
        database.executemany(f"INSERT INTO study VALUES ({', '.join(f':{column}' for column in rows[0])})", rows)
        return [list(map(dict, database.execute(statement))) for statement in statements]

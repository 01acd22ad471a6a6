"""Measure the time and peak memory of `pmp move`: ``python -m bench.move 100000 1000000``.

Each argument is a number of dispensation records. The source is the last release's sample database, multiplied with SQL.
"""

import asyncio
import json
import os
import sqlite3
import subprocess
import sys
import tempfile
import time
from contextlib import closing
from pathlib import Path

import asyncpg

from bench.usage import peak_mib
from frontends.cli import main
from tests.helpers.postgres import own_database, postgres_server
from tests.releases.stores.copies import HERE, STORES, upgraded

_RANDOM_KEY = "lower(hex(randomblob(12)))"
_MULTIPLIED = {
    "dispensations": (1, {"prescription_number": "'M' || i"}),
    "patient_records": (1, {"patient_key": _RANDOM_KEY}),
    "inbox": (1, {"seq": "NULL", "message_id": _RANDOM_KEY}),
    "audit": (1, {"no": "NULL", "chain": "1", "place": "i", "record": _RANDOM_KEY}),
    "patient_identities": (0.1, {"patient_key": _RANDOM_KEY}),
}
"""For each table, its rows per record, and the values that make copy number ``i`` unique."""


def _multiply(file: Path, records: int) -> None:
    with closing(sqlite3.connect(file)) as connection:
        connection.executescript("PRAGMA synchronous=OFF; PRAGMA cache_size=-1000000")
        connection.execute("DELETE FROM journal_changes")
        for (trigger,) in connection.execute("SELECT name FROM sqlite_master WHERE type = 'trigger'").fetchall():
            connection.execute(f"DROP TRIGGER {trigger}")
        for table, (rows_per_record, unique_values) in _MULTIPLIED.items():
            columns = [name for (name,) in connection.execute("SELECT name FROM pragma_table_info(?)", (table,))]
            values = ", ".join(unique_values.get(column, f'"{column}"') for column in columns)
            samples = connection.execute(f"CREATE TEMP TABLE sample AS SELECT * FROM {table}")
            (sample_count,) = samples.execute("SELECT count(*) FROM sample").fetchone()
            connection.execute(
                f"WITH RECURSIVE numbers (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM numbers LIMIT ?) "
                f"INSERT INTO {table} SELECT {values} FROM numbers CROSS JOIN sample ON sample.rowid = i % ? + 1",
                (int(records * rows_per_record), sample_count),
            )
            connection.execute("DROP TABLE sample")
        connection.commit()


async def _measure(server_url: str, records: int, folder: Path) -> str:
    file = folder / "pmp.db"
    async with upgraded(STORES[-1], str(file), folder):
        pass
    _multiply(file, records)
    audit_key = json.loads((HERE / "settings.json").read_text())["audit_key"]
    variables = os.environ | {"PMP_STORE": str(file), "PMP_AUDIT_KEY": audit_key}
    async with own_database(server_url, "move") as url:
        began = time.monotonic()
        command = [sys.executable, "-m", "bench.move", "move", url, "--json"]
        output = await asyncio.to_thread(subprocess.check_output, command, env=variables, text=True)
        seconds = time.monotonic() - began
        connection = await asyncpg.connect(url)
        target_bytes = await connection.fetchval("SELECT pg_database_size(current_database())")
        await connection.close()
    result, _, usage = output.strip().rpartition("\n")
    return (
        f"{records:,} records, {json.loads(result)['rows']:,} rows: {seconds:.0f} s, {usage}, "
        f"{file.stat().st_size / 1e6:,.0f} MB in SQLite, {target_bytes / 1e6:,.0f} MB in PostgreSQL"
    )


if __name__ == "__main__":
    if sys.argv[1] == "move":  # This is the measured process.
        exit_code = main()
        print(f"{time.process_time():.0f} CPU seconds, peak {peak_mib(os.getpid()):.0f} MiB")
        sys.exit(exit_code)
    with postgres_server(print) as server:
        for argument in sys.argv[1:]:
            with tempfile.TemporaryDirectory() as temporary:
                print(asyncio.run(_measure(server.url, int(argument), Path(temporary))), flush=True)

"""`pmp move`: move a stopped site from SQLite to PostgreSQL."""

import sys
from collections.abc import AsyncIterator, Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Annotated
from urllib.parse import urlsplit

from cyclopts import Parameter

from frontends.cli.app import AsJson, WrongUse, load_site_settings, open_store_of_any_version
from frontends.cli.bulk_actions import build_decision
from frontends.cli.output import ProgressBar, print_result, progress_bar
from frontends.command_support.terminal import print_stderr
from handlers.program.dates import format_count
from messages.errors import Misconfigured
from store.contract import Transaction, is_postgres
from store.engines import age
from store.engines.postgres import open_postgres
from store.recovery import comparison, journal
from store.recovery.move import Move
from workers.operator_tools.key_check import refuse_unusable_audit_key
from workers.recovery.change_records import begin_chain
from workers.recovery.journal import refuse_unrecovered_backup
from workers.settings import Settings
from workers.settings.sources import read_file, settings_file
from workers.settings.verified_tls import postgres_tls, refuse_unverified_address
from workers.startup.process import build_processor

_NEXT_STEPS = (
    "The SQLite file is kept, but no process will start on it.\n"
    "Set PMP_STORE (`store` in the settings file) to the PostgreSQL URL, run `pmp prove`, and start the processes.\n"
    "Then back up the new database, and replace your nightly `pmp backup FILE` with a PostgreSQL backup."
)


@dataclass(slots=True)
class _Progress:
    """Shows a bar on a terminal, and otherwise prints a line for each table that has rows."""

    stack: ExitStack
    is_quiet: bool
    rows_by_table: Mapping[str, int] = field(default_factory=dict)
    other_tables: Collection[str] = ()
    _bar: ProgressBar = field(default_factory=ProgressBar)
    _done: int = 0

    def begin(self, rows_by_table: Mapping[str, int], other_tables: Collection[str]) -> None:
        self.rows_by_table = rows_by_table
        self.other_tables = other_tables
        if other_tables:
            print_stderr(f"warning: Tables that pmp did not create are not copied: {', '.join(other_tables)}.")
        total = 2 * sum(rows_by_table.values())
        self._bar = self.stack.enter_context(progress_bar("Copying and comparing", total, quiet=self.is_quiet))

    def advance(self, rows: int) -> None:
        self._done += rows
        self._bar.move_to(self._done)

    def finish_table(self, name: str, rows: int) -> None:
        if rows and not self.is_quiet and not sys.stderr.isatty():
            percent = 100 * self._done // (2 * sum(self.rows_by_table.values()))
            print_stderr(f"{percent:3}% {name}: {format_count(rows, 'row')}")


async def move(
    url: Annotated[
        str,
        Parameter(
            help="An empty database, as in postgresql://pmp@HOST/pmp. The password can be in the variable PGPASSWORD. "
            "Default: the database in the settings file."
        ),
    ] = "",
    /,
    *,
    undo: Annotated[
        bool, Parameter(negative="", help="Go back to the SQLite file, unless the new database has been used.")
    ] = False,
    json: AsJson = False,
) -> None:
    """Move a stopped site from the SQLite file in PMP_STORE to PostgreSQL.

    Every table is copied and compared in one transaction. The SQLite file is kept, but no process starts on it
    afterward. If the command is interrupted, run it again.

    Exit code 1: a process has the file open, the PostgreSQL database is in use, or it cannot store a value.
    """
    settings = load_site_settings()
    url = url or str(read_file(settings_file()).get("store", ""))
    if not is_postgres(url):
        raise WrongUse("The URL must begin with postgresql://.")
    if is_postgres(settings.store.get_secret_value()):
        raise Misconfigured("PMP_STORE already names a PostgreSQL database. For this command, it must name the file.")
    if undo:
        await _undo(settings, url, json=json)
    else:
        await _move(settings, url, json=json)


async def _move(settings: Settings, url: str, *, json: bool) -> None:
    decision = build_decision(settings, "pmp move")
    keys = settings.private_keys()
    has_journal = await _check_source(settings)

    async def record(tx: Transaction) -> None:
        await decision.record(tx, "database moved", "database")
        if has_journal and keys:  # Then even a backup from before the first start can be recovered.
            await begin_chain(tx, keys, decision.now())

    async with _open_move(settings, url) as site_move:
        with ExitStack() as stack:
            progress = _Progress(stack, is_quiet=json)
            is_new = await site_move.run(record, progress)
    rows = sum(progress.rows_by_table.values())
    if is_new:
        summary = f"Copied and compared {rows:,} rows in {len(progress.rows_by_table)} tables."
    else:
        summary = "An earlier run has already copied the site."
    result = {"copied": is_new, "rows": rows, "tables": progress.rows_by_table, "not_copied": progress.other_tables}
    print_result(result, f"{summary} {_NEXT_STEPS}", json=json)


async def _undo(settings: Settings, url: str, *, json: bool) -> None:
    decision = build_decision(settings, "pmp move --undo")
    async with open_store_of_any_version(settings) as store:  # This fails if the file does not exist.
        await refuse_unusable_audit_key(store, settings)
    async with _open_move(settings, url) as site_move:
        is_undone = await site_move.undo(lambda tx: decision.record(tx, "move undone", "database"))
    if is_undone:
        text = "Processes can use the SQLite file again. Drop the PostgreSQL database, which may contain patient data."
    else:
        text = "There is nothing to undo: processes can use the SQLite file."
    print_result({"undone": is_undone}, text, json=json)


async def _check_source(settings: Settings) -> bool:
    """Refuse a database on which no process could start, because the move would hide that. Return whether it has a journal."""
    async with open_store_of_any_version(settings) as store:
        if not await store.read(age.is_retired):
            await store.read(age.refuse_newer_store)
            await store.read(age.refuse_older_store)
            if (await store.read(comparison.read)).first_lost:
                raise Misconfigured("The database has lost commits. Run `pmp recover` first.")
            if amqp_url := settings.amqp_url.get_secret_value():
                with ThreadPoolExecutor(1) as threads:
                    processor = build_processor(settings, store, threads)
                    await refuse_unrecovered_backup(processor, amqp_url, settings.machine, settings.private_keys())
        await refuse_unusable_audit_key(store, settings)
        return bool((await store.read(journal.head)).format)


@asynccontextmanager
async def _open_move(settings: Settings, url: str) -> AsyncIterator[Move]:
    try:
        parts = urlsplit(url)
    except ValueError:  # Its text may contain the password.
        raise WrongUse("The URL is not a valid PostgreSQL connection URL.") from None
    try:
        refuse_unverified_address(url, settings.unverified_hosts)
        target = await open_postgres(url, connections=1, tls=postgres_tls(url, settings.unverified_hosts))
    except (Misconfigured, ValueError) as error:
        raise Misconfigured(str(error).replace("PMP_STORE", "the URL")) from None
    try:
        yield Move(Path(settings.store.get_secret_value()), target, parts.netloc.rpartition("@")[2] + parts.path)
    finally:
        await target.close()

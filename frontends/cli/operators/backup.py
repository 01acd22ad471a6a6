"""`pmp backup`: copy a SQLite database, or record what the site has done about backups and its journal."""

import asyncio
from pathlib import Path
from typing import Annotated

from cyclopts import Parameter

from frontends.cli.app import (
    WrongUse,
    load_site_settings,
    open_existing_store,
    open_store_of_any_version,
    require_broker_url,
)
from frontends.cli.output import print_line, progress_bar
from frontends.command_support.files import check_writable
from frontends.command_support.terminal import print_stderr
from messages.errors import Misconfigured, Permanent, PmpError
from store.contract import is_postgres
from store.engines.sqlite import SqliteStore
from store.recovery import coverage
from workers.factory import now
from workers.settings import Settings

_POSTGRES_ADVICE = """Back up PostgreSQL with its own tools, which work while the system is running:
  pg_dump --format=custom --file FILE postgresql://USER@HOST/DATABASE
For large databases, use pgBackRest, which also supports point-in-time recovery.
After each backup, record it with `pmp backup --taken`."""


async def backup(
    file: Annotated[Path | None, Parameter(help="The backup file to create. It will contain patient data.")] = None,
    /,
    *,
    taken: Annotated[
        bool, Parameter(negative="", help="Record that another tool has just made a backup, without copying anything.")
    ] = False,
    give_up_journal: Annotated[
        bool,
        Parameter(negative="", help="Record that the journal was deleted intentionally, without copying anything."),
    ] = False,
) -> None:
    """Back up the SQLite database to a new file. The system can keep running during the backup.

    This works with a database from any release, so you can back up before `pmp migrate`. For PostgreSQL, it prints the
    command to use instead.
    """
    if [file is not None, taken, give_up_journal].count(True) != 1:
        raise WrongUse("Specify exactly one of FILE, --taken and --give-up-journal.")
    settings = load_site_settings()
    if file is not None:
        await _copy_database(settings, file)
    elif taken:
        await _record_external_backup(settings)
    else:
        await _give_up_journal(settings)


async def _record_external_backup(settings: Settings) -> None:
    async with open_existing_store(settings) as store:
        coverage_before = await store.read(coverage.read)
        await store.write(lambda tx: coverage.record_backup(tx, coverage_before, now()))
    print_line("Recorded that a backup contains all data up to now.")


async def _give_up_journal(settings: Settings) -> None:
    from workers.recovery.journal_publisher import JournalPublisher  # noqa: PLC0415 - it loads slowly

    async with open_existing_store(settings) as store:
        publisher = JournalPublisher(require_broker_url(settings))
        try:
            journal_exists = await publisher.send(b"")  # RabbitMQ returns this empty record if there is no journal.
            if journal_exists:
                raise WrongUse("The journal still exists. First delete the queue pmp.journal in RabbitMQ.")
        finally:
            await publisher.close()
        await store.write(coverage.give_up)
    print_line(
        "This site no longer has a journal. If the database is lost, all changes "
        "since the last backup will be lost too."
    )


async def _copy_database(settings: Settings, file: Path) -> None:
    if is_postgres(settings.store.get_secret_value()):
        raise WrongUse(_POSTGRES_ADVICE)
    try:
        check_writable(file, must_be_new=True)
    except Permanent as error:  # Backup scripts know this as exit code 78.
        raise Misconfigured(error.text) from None
    async with open_store_of_any_version(settings) as store:
        assert isinstance(store, SqliteStore)
        coverage_before = await store.read(coverage.read_if_present)  # None if an old release made the database
        began_at = now()
        with progress_bar("Copying the database"):
            await store.backup(file)
        try:
            if coverage_before is not None:
                await store.write(lambda tx: coverage.record_backup(tx, coverage_before, began_at))
        except PmpError as error:  # The copy of a full or damaged database is worth the most.
            print_stderr(f"warning: The backup is complete, but it could not be recorded in the database. {error}")
    size = (await asyncio.to_thread(file.stat)).st_size
    path = await asyncio.to_thread(file.absolute)  # The installed command does not run in the operator's folder.
    print_line(f"Copied to {path} ({size / 1e6:,.1f} MB). It contains patient data. Keep it encrypted.")

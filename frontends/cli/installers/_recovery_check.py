"""Find out for `pmp doctor` whether the database needs `pmp recover`."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from enum import Enum, auto
from pathlib import Path

from messages.errors import PmpError
from messages.files import presence
from store.contract import Store, is_postgres
from store.engines import age
from store.recovery import comparison, journal, unrouted
from workers.broker.findings import Finding, finding
from workers.factory import open_store
from workers.recovery.journal import is_unrecovered
from workers.recovery.journal_checkpoints import NoJournal, open_checkpoints
from workers.recovery.lost_commit_check import find_lost_record_from
from workers.settings import Settings
from workers.startup.process import build_processor

_READ_SECONDS = 15.0
"""How long each read of the journal may take.

A restored backup is recognized by the first few records, so a longer read would mostly delay the diagnosis of a blocked broker.
"""


class _Recovery(Enum):
    DUE = auto()
    NOT_DUE = auto()
    UNKNOWN = auto()
    """The journal could not be read in time."""


async def examine_recovery(settings: Settings) -> list[Finding]:
    """Return a finding if the journal has work that the database lacks, or if that is unknown."""
    location = settings.store.get_secret_value()
    if not settings.private_keys():
        return []
    try:
        if not is_postgres(location) and not presence.exists(Path(location)):
            return []
        async with open_store(settings) as store:
            recovery = await _assess_recovery(settings, store)
    except (PmpError, OSError) as error:
        return [finding("recovery.unseen", "database", error=error)]
    if recovery is _Recovery.UNKNOWN:
        return [finding("recovery.unseen", "database", error="The journal could not be read to its end.")]
    return [finding("recovery.due", "database")] if recovery is _Recovery.DUE else []


async def _assess_recovery(settings: Settings, store: Store) -> _Recovery:
    """Ask the database first, and read the journal only if the database knows of no loss."""
    is_new_database = not await store.read(age.applied_migrations)
    if is_new_database:
        return _Recovery.NOT_DUE
    await _require_journal_tables(store)
    compared = await store.read(comparison.read_if_present)
    has_recorded_loss = compared is not None and compared.first_lost is not None
    if has_recorded_loss or await store.read(unrouted.is_recovery_due):
        return _Recovery.DUE
    recovery = await _check_for_restored_backup(settings, store)
    first_uncompared_offset = compared.next_offset if compared else None
    if recovery is _Recovery.NOT_DUE and first_uncompared_offset is not None:
        return await _check_for_lost_commits(settings, store, first_uncompared_offset)
    return recovery


async def _require_journal_tables(store: Store) -> None:
    """Refuse an unmigrated database that may be older than the journal. One that has written a change record is not."""
    has_change_record = bool((await store.read(journal.head)).note_id)
    if not has_change_record:
        await store.read(age.refuse_older_store)


async def _check_for_restored_backup(settings: Settings, store: Store) -> _Recovery:
    """Look for change records that are newer than the database's last one."""
    with ThreadPoolExecutor(1) as threads:
        processor = build_processor(settings, store, threads)
        url = settings.amqp_url.get_secret_value()
        is_behind = await is_unrecovered(
            processor, url, settings.machine, settings.private_keys(), seconds=_READ_SECONDS
        )
    if is_behind is None:
        return _Recovery.UNKNOWN
    return _Recovery.DUE if is_behind else _Recovery.NOT_DUE


async def _check_for_lost_commits(settings: Settings, store: Store, start_offset: int) -> _Recovery:
    """Look for a change record that the database lacks, although it has later ones, as after a failover."""
    url = settings.amqp_url.get_secret_value()
    try:
        async with asyncio.timeout(_READ_SECONDS), open_checkpoints(url, _READ_SECONDS) as checkpoints:
            lost_record = await find_lost_record_from(store, checkpoints, settings.private_keys(), start_offset)
    except NoJournal:
        return _Recovery.NOT_DUE
    except TimeoutError:
        return _Recovery.UNKNOWN
    return _Recovery.NOT_DUE if lost_record is None else _Recovery.DUE

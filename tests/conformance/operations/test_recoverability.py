"""Which backups and losses need an operator."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from handlers.operations import status_snapshot
from handlers.operations.recoverability import find_worst_risk
from handlers.program.policy import Policy
from store.contract import is_postgres
from store.recovery import coverage, journal
from store.recovery.coverage import Checkpoint
from store.statements import migrations, split_script
from tests.helpers.databases import change

BEGIN = datetime(2026, 3, 2, tzinfo=UTC)


def notes_up_to(note_no, format_=7):
    async def step(tx):
        await journal.move_head(tx, replace(await journal.head(tx), note_no=note_no, format=format_))

    return step


def checked(day=0):
    async def step(tx):
        known = await coverage.read(tx)
        mark = Checkpoint(f"mark {day}", 10 * known.head.note_no, known.head.note_no)
        await coverage.move_checkpoint(tx, known.mark, mark, format_=known.head.format, now=BEGIN + timedelta(day))

    return step


def backup(day=0):
    async def step(tx):
        await coverage.record_backup(tx, await coverage.read(tx), BEGIN + timedelta(day))

    return step


def runs_without_journal(day=0):
    return lambda tx: coverage.watch_without_journal(tx, BEGIN + timedelta(day))


def lost(note_no):
    return lambda tx: coverage.record_loss(tx, note_no)


def outgrown(offset):
    return lambda tx: coverage.record_outgrown(tx, offset)


STARTED = [notes_up_to(5), checked()]
BACKED_UP = [*STARTED, backup()]
UPGRADED = [*BACKED_UP, notes_up_to(9, format_=8), checked(3)]
DELETED = [*BACKED_UP, notes_up_to(5, format_=0), lost(6)]
OLD, INCOMPLETE = "backup_too_old", "journal_incomplete"
CASES = {
    "no worker has run": ([], 30, None),
    "a new site without a journal": ([runs_without_journal()], 1.9, None),
    "no journal, a restart and never a backup": ([runs_without_journal(), runs_without_journal(7)], 7.1, OLD),
    "no journal and a recent backup": ([runs_without_journal(), backup(24)], 30, None),
    "no journal and an old backup": ([runs_without_journal(), backup(22)], 30, OLD),
    "a new site": (STARTED, 1.9, None),
    "never a backup": ([*STARTED, checked(2)], 7.1, OLD),
    "a backup that the journal reaches": (BACKED_UP, 6.9, None),
    "an older backup": (BACKED_UP, 7.1, OLD),
    "a backup from the future": ([*STARTED, backup(400)], 1, OLD),
    "just upgraded": (UPGRADED, 4.9, None),
    "no backup since the upgrade": (UPGRADED, 10.1, OLD),
    "the size limit": ([*BACKED_UP, outgrown(50)], 1, OLD),
    "the size limit passes an earlier backup": ([*BACKED_UP, notes_up_to(9), checked(1), backup(1), outgrown(50)], 1, None),
    "a loss before the backup": ([*BACKED_UP, lost(5)], 1, None),
    "a loss after the backup": ([*BACKED_UP, notes_up_to(9), lost(6), lost(5)], 1, INCOMPLETE),
    "a backup after the loss": ([*BACKED_UP, notes_up_to(9), lost(9), backup()], 1, None),
    "a backup without a journal": ([*DELETED, backup()], 1, INCOMPLETE),
    "given up": ([*DELETED, coverage.give_up, lost(7), backup(29)], 30, None),
    "given up, with an old backup": ([*DELETED, coverage.give_up], 30, OLD),
    "taken up again": ([*DELETED, coverage.give_up, notes_up_to(6), checked(30)], 31, None),
    "taken up again, without a backup": ([*DELETED, coverage.give_up, notes_up_to(6), checked(1)], 9, OLD),
}  # fmt: skip


@pytest.mark.parametrize(("steps", "day", "expected"), CASES.values(), ids=CASES)
async def test_risk(store, steps, day, expected):
    for step in steps:
        await store.write(step)
    found = find_worst_risk(await store.read(coverage.read), BEGIN + timedelta(day))
    assert (found and found.name) == expected


async def list_alerts(store, steps, day, **settings):
    for step in steps:
        await store.write(step)
    snapshot = await store.read(
        lambda tx: status_snapshot.take_snapshot(tx, Policy(**settings), BEGIN + timedelta(day))
    )
    return {alert.name: alert.detail for alert in snapshot.alerts if alert.name in (OLD, INCOMPLETE)}


@pytest.mark.parametrize(("steps", "first_day"), [(STARTED, 0), (UPGRADED, 3)])
async def test_the_first_backup_of_postgresql_may_take_a_week(store, store_url, steps, first_day):
    last_day = first_day + (7 if is_postgres(store_url) else 2)
    assert not await list_alerts(store, steps, last_day - 0.1)
    assert list(await list_alerts(store, [], last_day + 0.1)) == [OLD]


async def test_the_upgrade_does_not_count_the_time_in_which_no_backup_was_expected(store, store_url):
    assert await list_alerts(store, BACKED_UP, 100)
    engine = "postgres" if is_postgres(store_url) else "sqlite"
    for sql in split_script(dict(migrations(engine))["0740_backups_watched"]):
        await change(store, sql)
    assert list(await list_alerts(store, [], 100)) == ([] if is_postgres(store_url) else [OLD])


async def test_the_alert_names_the_setting_that_ends_it_but_hides_no_loss(store):
    assert "BACKUPS_MONITORED_ELSEWHERE" in (await list_alerts(store, BACKED_UP, 120))[OLD]
    assert not await list_alerts(store, [], 120, backups_monitored_elsewhere=True)
    loss = [notes_up_to(9), lost(6)]
    assert list(await list_alerts(store, loss, 120, backups_monitored_elsewhere=True)) == [INCOMPLETE]

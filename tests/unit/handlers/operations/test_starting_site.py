"""A site that starts has some minutes before the operators on call hear that its parts have not run."""

from dataclasses import replace
from datetime import timedelta
from functools import partial

import pytest

from store.contract import format_db_timestamp
from store.messaging.recipients import RecipientRules, lease_mails
from store.operations import flow, paused
from store.operations.audit import Operator
from tests.helpers.databases import rows
from tests.helpers.running import runs_well
from workers.infrastructure.heartbeat import Heartbeat


@pytest.mark.parametrize(("is_healthy", "told"), [(True, []), (False, ["now", "now"])])
async def test_a_start_sends_an_alert_only_if_it_stays_true(bench, is_healthy, told):
    async def leaving():
        until = bench.now + timedelta(hours=1)
        leased = await bench.store.write(
            lambda tx: lease_mails(tx, RecipientRules(), now=bench.now, leased_until=until, leased_by="relay", limit=9)
        )
        return [one.facts["state"] for one in leased]

    bench.programme = replace(bench.programme, operators_on_call=("ops@example.org",))
    await bench.sweep(bench.today, "operators_on_call")
    assert await leaving() == []
    bench.now += timedelta(minutes=1)
    if is_healthy:
        await bench.store.write(lambda tx: runs_well(tx, bench.now))
    await bench.sweep(bench.today, "operators_on_call")
    assert await leaving() == []
    bench.now += timedelta(minutes=4)
    assert await leaving() == told


@pytest.mark.parametrize(("silent_minutes", "is_delayed"), [(1, False), (20, True)])
async def test_after_an_outage_of_the_database_the_workers_get_time_for_a_heartbeat(bench, silent_minutes, is_delayed):
    bench.programme = replace(bench.programme, operators_on_call=("ops@example.org",))
    await bench.store.write(lambda tx: runs_well(tx, bench.now - timedelta(minutes=silent_minutes)))
    await bench.change("DELETE FROM processes")
    scheduler = flow.Process("one", ("scheduler",), "1", bench.now - timedelta(days=1), bench.now, queues={})
    await bench.store.write(lambda tx: flow.write_heartbeat(tx, scheduler, {}))
    await bench.sweep(bench.today, "operators_on_call")
    query = "SELECT due_at > created_at FROM outbox WHERE key LIKE '%nobody_consumes%'"
    assert await rows(bench.store, query) == [(is_delayed,)]


@pytest.mark.parametrize(("minutes_since_resume", "alerts"), [(1, 0), (3, 1)])
async def test_after_a_pause_the_workers_get_time_to_read_the_queue(bench, minutes_since_resume, alerts):
    bench.programme = replace(bench.programme, operators_on_call=("ops@example.org",))
    heartbeat = Heartbeat(bench.store, lambda: bench.now, "one", ["worker"], lambda: {"pmp.ticket": False})
    await heartbeat.run_once()
    for act, minutes in ((paused.pause, 20), (paused.resume, minutes_since_resume)):
        await bench.store.write(
            partial(act, component="pmp.ticket", operator=Operator("kim"), reason="Test", now=bench.now)
        )
        bench.now += timedelta(minutes=minutes)
        await heartbeat.run_once()
    await bench.sweep(bench.today, "operators_on_call")
    assert await rows(bench.store, "SELECT count(*) FROM outbox WHERE key LIKE '%nobody_consumes%'") == [(alerts,)]


async def test_a_standby_that_returns_does_not_resolve_the_alert_about_a_missing_worker(bench):
    async def count_resolved():
        await bench.sweep(bench.today, "operators_on_call")
        bench.now += timedelta(minutes=3)
        return len(await rows(bench.store, "SELECT no FROM outbox WHERE key LIKE '%nobody_consumes:over%'"))

    bench.programme = replace(bench.programme, operators_on_call=("ops@example.org",))
    assert await count_resolved() == 0
    await bench.store.write(lambda tx: tx.run("troubles.note_standby_loss", at=format_db_timestamp(bench.now)))
    assert await count_resolved() == 0
    await bench.store.write(lambda tx: runs_well(tx, bench.now - timedelta(minutes=1)))
    assert await count_resolved() == 1

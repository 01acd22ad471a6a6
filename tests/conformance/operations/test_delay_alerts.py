"""Whenever prescribers are warned of a delay or a job waits, one alert names the cause."""

from datetime import UTC, datetime, timedelta

import pytest

from handlers.history.contents.completeness import assess_completeness
from handlers.operations.alert_keys import AlertKey
from handlers.operations.status_snapshot import take_snapshot
from handlers.program.policy import Policy
from store.operations import failures, paused, postponements, unprocessed
from store.operations.audit import Operator
from tests.helpers.backlogs import let_a_file_wait
from tests.helpers.databases import change
from tests.helpers.queue_delays import poll, sample_queues
from tests.helpers.running import runs_well
from tests.unit.handlers.bench import HandlerBench, example_programme

NOW = datetime(2026, 3, 2, 17, tzinfo=UTC)
MINUTE, HOUR = timedelta(minutes=1), timedelta(hours=1)


@pytest.fixture(autouse=True)
async def _running(store):
    await store.write(lambda tx: runs_well(tx, NOW))
    await change(store, "DELETE FROM queue_samples")


async def look(store, now=NOW):
    return await store.read(lambda tx: take_snapshot(tx, Policy(), now))


async def list_alerts(store, now=NOW):
    return [(alert.name, alert.about) for alert in (await look(store, now)).alerts]


async def is_warned(store):
    return (await store.read(lambda tx: assess_completeness(tx, None, NOW))).is_doubtful


async def pause(store, queue):
    operator = Operator("pat", example_programme().audit_keys)
    await store.write(lambda tx: paused.pause(tx, queue, operator=operator, reason="Maintenance.", now=NOW))


@pytest.mark.parametrize(
    ("queue", "minutes", "fires"),
    [("pmp.files", 30, False), ("pmp.files", 31, True), ("pmp.ticket", 31, True), ("pmp.import", 600, False)],
)
@pytest.mark.parametrize("name", ["backlog_late", "paused"])
async def test_a_queue_that_is_30_minutes_behind_has_one_alert(store, queue, minutes, fires, name):
    await sample_queues(store, NOW, {queue: NOW - minutes * MINUTE})
    if name == "paused":
        await pause(store, queue)
    assert await list_alerts(store) == [(name, queue)] * fires
    assert await is_warned(store) == (fires and queue == "pmp.files")
    await sample_queues(store, NOW)
    assert await list_alerts(store) == []


async def test_a_pause_that_warns_prescribers_has_its_alert_at_once(store):
    await pause(store, "pmp.files")
    await store.write(lambda tx: unprocessed.flag_held(tx, "pmp.files", NOW))
    assert await is_warned(store)
    assert await list_alerts(store) == [("paused", "pmp.files")]


async def test_a_queue_that_is_never_empty_is_behind_only_until_it_has_a_watermark(store):
    await store.write(lambda tx: unprocessed.set_watermark(tx, "pmp.files", NOW - 6 * HOUR))
    assert (await is_warned(store), await list_alerts(store)) == (True, [("backlog_late", "pmp.files")])
    await sample_queues(store, NOW, {"pmp.files": NOW - MINUTE})
    assert (await is_warned(store), await list_alerts(store)) == (False, [])


async def test_samples_from_before_a_rollback_warn_nobody(store):
    await sample_queues(store, NOW - 72 * HOUR, {"pmp.ticket": NOW - 73 * HOUR})
    for queue in ("pmp.files", "pmp.dispensation"):
        await store.write(lambda tx, queue=queue: unprocessed.set_watermark(tx, queue, NOW))
    assert (await is_warned(store), await list_alerts(store)) == (False, [])


async def test_slow_queues_share_an_alert_which_leaves_out_those_with_another(store):
    await sample_queues(store, NOW, dict.fromkeys(["pmp.card", "pmp.files", "pmp.ticket"], NOW - HOUR))
    stall = AlertKey("queue_stalled", subject="pmp.ticket", machine="app1:1").text
    for _ in range(2):
        await store.write(lambda tx: failures.record(tx, stall, "Stalled", NOW))
    stalled, late = (await look(store)).alerts
    assert (stalled.name, late.about) == ("queue_stalled", "pmp.card")
    assert "pmp.files" in late.detail
    assert "pmp.ticket" not in late.detail
    assert await list_alerts(store, NOW + 5 * MINUTE) == [("nobody_consumes", "")]


async def test_a_waiting_job_is_explained_and_is_overdue_only_if_it_does_not_run_afterward(store):
    job, stuck = "overdue_dispensers", {"pmp.files": NOW - 6 * HOUR}
    await change(store, f"DELETE FROM sweep_runs WHERE sweep = '{job}'")
    await sample_queues(store, NOW, stuck)
    (alert,) = (await look(store)).alerts
    assert (alert.name, job in alert.detail) == ("backlog_late", True)

    assert not await poll(HandlerBench(store, example_programme()), job, NOW, stuck)
    await sample_queues(store, NOW)
    assert await list_alerts(store) == []
    assert ("sweep_missed", "") in await list_alerts(store, NOW + 11 * MINUTE)


async def test_a_postponed_penalty_is_explained_until_its_queue_has_caught_up(store):
    postponed = postponements.Postponement("credential_expiry", NOW.date(), NOW - 12 * HOUR)
    await store.write(lambda tx: postponements.put(tx, postponed))
    await sample_queues(store, NOW, {"pmp.import": NOW - 13 * HOUR})
    snapshot = await look(store)
    (alert,) = snapshot.alerts
    assert snapshot.waiting_jobs["credential_expiry"] in alert.detail
    await sample_queues(store, NOW)
    snapshot = await look(store)
    assert (snapshot.alerts, snapshot.waiting_jobs) == ([], {})


@pytest.mark.parametrize(("minutes", "urgency"), [(45, "today"), (121, "now")])
async def test_a_short_pause_does_not_change_the_urgency_of_a_backlog(store, minutes, urgency):
    await let_a_file_wait(store, NOW - minutes * MINUTE)
    assert [alert.urgency for alert in (await look(store)).alerts] == [urgency]
    await pause(store, "pmp.files")
    assert [alert.urgency for alert in (await look(store)).alerts] == [urgency]


@pytest.mark.parametrize(
    ("minutes", "has_files", "is_urgent"), [(10, True, False), (90, False, False), (90, True, True)]
)
@pytest.mark.parametrize("is_paused", [True, False])
async def test_a_stop_is_urgent_afterward_only_if_files_have_waited_long(
    store, minutes, has_files, is_urgent, is_paused
):
    stopped_at = NOW - minutes * MINUTE
    await sample_queues(store, stopped_at, {"pmp.files": stopped_at} if has_files else {})
    if is_paused:
        await pause(store, "pmp.files")
    assert any(alert.urgency == "now" for alert in (await look(store)).alerts) == is_urgent


@pytest.mark.parametrize("check", ["broker", "routing"])
async def test_the_advice_names_an_outage_of_rabbitmq_and_no_alert_is_dropped(store, check):
    now = NOW + 5 * MINUTE
    for _ in range(2):
        await store.write(lambda tx: failures.record(tx, AlertKey("intake_blocked", check, "app1:1").text, "Down", now))
    blocked, unread = (await look(store, now)).alerts
    assert (blocked.name, unread.name, unread.urgency) == ("intake_blocked", "nobody_consumes", "now")
    assert ("RabbitMQ" in unread.detail, "Start a worker" in unread.detail) == (check == "broker", check != "broker")

"""A component's failure alerts while its process runs, or while one process after another has it."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest

from handlers.digest import DigestContext
from handlers.operations import digest, status_snapshot
from handlers.program.policy import Policy
from store.operations import failures, flow
from tests.helpers.records import PROGRAMME
from tests.helpers.running import process

START = datetime(2026, 11, 24, 15, 0, tzinfo=UTC)
COMPONENTS = ["bulk process", "service mail", "consumer pmp.review"]


def minute(number):
    return START + timedelta(minutes=number)


async def fail(store, part, *minutes):
    for number in minutes:
        await store.write(partial(failures.record, component=part, error="KeyError at a.py:1:f", now=minute(number)))


async def beat(store, machine, at_minute, *, is_stopped=False):
    heartbeat = replace(process(minute(at_minute), machine), is_stopped=is_stopped)
    await store.write(lambda tx: flow.write_heartbeat(tx, heartbeat, {}))


async def read_alerts(store, at_minute):
    snapshot = await store.read(lambda tx: status_snapshot.take_snapshot(tx, Policy(), minute(at_minute)))
    return [need.text for need in snapshot.alerts if need.name == "part_fails"]


async def count_failures_in_digest(store, at_minute):
    async def count(tx):
        section = await digest.failing(DigestContext(tx=tx, programme=PROGRAMME, now=minute(at_minute), last_on=None))
        return section.number

    return await store.read(count)


@pytest.mark.parametrize("component", COMPONENTS)
@pytest.mark.parametrize("is_stopped", [True, False], ids=["stopped", "killed"])
async def test_a_restart_leaves_no_alert(store, component, is_stopped):
    await fail(store, f"{component} on app1:1", 0)
    await beat(store, "app1:1", 0, is_stopped=is_stopped)
    await beat(store, "app1:2", 5)
    assert await read_alerts(store, 5) == []
    assert await count_failures_in_digest(store, 5) == 0


async def test_a_process_that_ended_before_its_first_heartbeat_leaves_no_alert(store):
    await fail(store, "bulk process on app1:1", 0)
    assert await read_alerts(store, 5) == []


@pytest.mark.parametrize("component", COMPONENTS)
async def test_a_lasting_failure_alerts_until_its_process_stops(store, component):
    await fail(store, f"{component} on app1:1", 0, 1, 3)
    await beat(store, "app1:1", 7)
    assert await read_alerts(store, 7) == [f"A component is failing: {component} on app1:1"]
    assert await count_failures_in_digest(store, 7) == 1
    await beat(store, "app1:1", 7, is_stopped=True)
    assert await read_alerts(store, 7) == []


async def test_a_failing_heartbeat_alerts(store):
    await beat(store, "app1:1", 0)
    await fail(store, "service heartbeat on app1:1", 0, 1, 2, 4, 8)
    assert await read_alerts(store, 12) == ["A component is failing: service heartbeat on app1:1"]


@pytest.mark.parametrize("is_stopped", [True, False], ids=["stopped", "killed"])
@pytest.mark.parametrize("minutes_between", [1, 4])
async def test_a_crash_loop_alerts_until_it_is_over(store, is_stopped, minutes_between):
    for number in range(0, 13, minutes_between):
        await fail(store, f"bulk process on app1:{number}", number)
        await beat(store, f"app1:{number}", number, is_stopped=is_stopped)
    assert await read_alerts(store, 13) == ["A component is failing: bulk process on app1"]
    assert await read_alerts(store, 19) == []


@pytest.mark.parametrize("minutes", [(0, 0.5, 1), (-120, -60, 0)], ids=["within a minute", "hours apart"])
async def test_a_few_restarts_are_not_a_crash_loop(store, minutes):
    for pid, number in enumerate(minutes):
        await fail(store, f"bulk process on app1:{pid}", number)
        await beat(store, f"app1:{pid}", number, is_stopped=True)
    assert await read_alerts(store, 5.5) == []


@pytest.mark.parametrize("includes_today", [True, False], ids=["Dashboard", "email"])
@pytest.mark.parametrize(
    ("part", "minutes", "count"),
    [
        ("queue_stalled pmp.files on app3:31", (-362, -361, -360), 0),
        ("queue_stalled pmp.files on app1:1", (0,), 0),
        ("queue_stalled pmp.files on app1:1", (-1, 0), 1),
        ("uploads_wait sftp1 (broker user sftp)", (-4,), 1),
        ("server_fails ended: web1 (broker user portal)", (-9000,), 1),
    ],
)
async def test_a_health_check_is_a_task_only_while_it_is_an_alert(store, includes_today, part, minutes, count):
    await fail(store, part, *minutes)
    await beat(store, "app1:1", 0)
    now = START if includes_today else PROGRAMME.policy.day_begins(START.date())
    context = partial(DigestContext, programme=PROGRAMME, now=now, includes_today=includes_today)
    assert (await store.read(lambda tx: digest.failing(context(tx=tx)))).number == count

"""An integrity check without a result runs again, after a pause, and on one machine at a time."""

import asyncio
from datetime import UTC, datetime, timedelta

import pytest

from handlers.program.policy import Policy
from store.messaging import inbox
from store.operations import integrity_checks
from store.operations.integrity_checks import IntegrityResult
from tests.conformance.examples import received_message
from tests.helpers.site import until
from workers.scheduler import nightly_integrity_check
from workers.scheduler.nightly_integrity_check import NightlyIntegrityCheck

pytestmark = pytest.mark.concurrent

TONIGHT = datetime(2026, 11, 24, 7, 0, tzinfo=UTC)  # 2:00 AM in the program's time zone


class Night:
    def __init__(self, store, runs_file):
        self.store = store
        self.runs_file = runs_file
        self.now = TONIGHT

    def make_scheduler(self, machine, then):
        command = ("sh", "-c", f"echo run >> {self.runs_file}; {then}")
        return NightlyIntegrityCheck(self.store, Policy(), lambda: self.now, machine, asyncio.Event(), command)

    def count_runs(self):
        return len(self.runs_file.read_text().split())


@pytest.fixture
async def night(store, tmp_path):
    await store.write(lambda tx: inbox.claim_all(tx, [received_message()], TONIGHT - timedelta(days=1)))
    (tmp_path / "runs").touch()
    return Night(store, tmp_path / "runs")


async def test_a_check_that_a_restart_interrupted_runs_again(night):
    first = night.make_scheduler("app1:1", "exec sleep 600")
    running = asyncio.create_task(first.run_once())
    await until(lambda: night.count_runs() == 1, "the check has begun")
    first.stopping.set()
    await running

    night.now += timedelta(minutes=5)
    second = night.make_scheduler("app1:2", "true")
    await second.run_once()
    assert night.count_runs() == 2

    await night.store.write(lambda tx: integrity_checks.record(tx, IntegrityResult(night.now, 0)))
    night.now += timedelta(hours=3)
    await second.run_once()
    assert night.count_runs() == 2


@pytest.mark.parametrize("failure", ["exit 69", "kill -9 $$"])
async def test_a_check_that_keeps_failing_pauses_longer_each_time(night, failure):
    scheduler = night.make_scheduler("app1:1", failure)
    started_at_minutes = []
    for minutes in range(0, 400, 5):
        night.now = TONIGHT + timedelta(minutes=minutes)
        await scheduler.run_once()
        if night.count_runs() > len(started_at_minutes):
            started_at_minutes.append(minutes)
    assert started_at_minutes == [0, 10, 30, 70, 150, 270, 390]


async def test_a_long_check_is_not_started_on_a_second_machine(night, monkeypatch):
    monkeypatch.setattr(nightly_integrity_check, "_RENEW_SECONDS", 0.01)
    first = night.make_scheduler("app1:1", "exec sleep 600")
    running = asyncio.create_task(first.run_once())
    await until(lambda: night.count_runs() == 1, "the check has begun")
    night.now += timedelta(hours=1)
    async with asyncio.timeout(60):
        while (await night.store.read(lambda tx: tx.row("sweeps.last_runs")))["ran_at"] < "2026-11-24T08":
            await asyncio.sleep(0.01)
    await night.make_scheduler("app2:1", "true").run_once()
    first.stopping.set()
    await running
    assert night.count_runs() == 1

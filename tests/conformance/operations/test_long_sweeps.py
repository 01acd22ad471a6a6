"""Alerts go out while a long job runs. The job itself raises one only if it is getting nowhere."""

import asyncio
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from threading import Event

import pytest

from handlers.operations.alert_checks import list_late_sweeps
from handlers.sweeps import CleanupSweep, sweeps
from messages.errors import StoreAway
from store.engines.sqlite import SqliteStore
from store.operations import flow, integrity_checks, overview
from store.operations.integrity_checks import IntegrityResult
from tests.helpers.databases import Fault, FaultyStore, ProcessEnded, change, rows
from tests.helpers.running import process, runs_well
from tests.unit.handlers.bench import example_programme
from workers.scheduler import scheduler as scheduler_module
from workers.scheduler.scheduler import Scheduler

pytestmark = pytest.mark.concurrent

START = datetime(2026, 11, 24, 12, 0, tzinfo=UTC)  # 7:00 AM in the program's time zone
PROGRAMME = replace(example_programme(), operators_on_call=("operator@example.org",))
DIGEST, STATISTICS, CLEANUP = "administrators_digest", "quarter_figures", "retention"
AFTER_THE_DIGEST = ("error_reminders", "invitations", "overdue_dispensers", "prescriber_figures")
on_sqlite = pytest.mark.parametrize("store_url", ["sqlite"], indirect=True)


class SchedulerSite:
    """A site whose clock the test moves. Everything has run in time, except for the jobs in ``pending``."""

    def __init__(self, store):
        self.store, self.now, self.pending = store, START, []

    async def begin(self, *pending):
        self.pending = pending
        await self.store.write(lambda tx: runs_well(tx, START - timedelta(minutes=15)))
        await change(self.store, f"DELETE FROM sweep_runs WHERE sweep IN ({', '.join(map(repr, pending))})")

    def scheduler(self, store=None):
        return Scheduler(store or self.store, PROGRAMME, lambda: self.now, "app1:1")

    async def late(self, schedulers=1):
        """Return the pending jobs that are overdue."""
        for number in range(schedulers):
            heartbeat = process(self.now, f"app{number + 1}:1")
            await self.store.write(lambda tx, heartbeat=heartbeat: flow.write_heartbeat(tx, heartbeat, {}))
        status = await self.store.read(lambda tx: overview.status(tx, self.now))
        return [name for name in list_late_sweeps(status, (), PROGRAMME.policy) if name in self.pending]

    async def run(self, name, work, store=None):
        """Run a job whose function is ``work``. That gets a function which makes progress for some minutes."""

        async def notices(context):
            async def progress(minutes):
                for _ in range(minutes // 5):
                    self.now += timedelta(minutes=5)
                    await context.tx.rows("sweeps.last_runs")

            await work(progress)
            yield

        return await self.scheduler(store).run_due(only=[replace(sweeps()[name], run=notices)])


@pytest.fixture
def site(store):
    return SchedulerSite(store)


@pytest.mark.parametrize("name", [DIGEST, STATISTICS])
async def test_a_job_is_overdue_only_while_it_is_stuck(site, name):
    await site.begin(name)
    seen = {}

    async def work(progress):
        await progress(120)
        seen["working"] = await site.late()
        site.now += timedelta(minutes=9)
        seen["in a slow statement"] = await site.late()
        site.now += timedelta(minutes=2)
        seen["stuck"] = await site.late()
        await progress(5)
        seen["working again"] = await site.late()

    assert await site.run(name, work) == [name]

    assert seen == {"working": [], "in a slow statement": [], "stuck": [name], "working again": []}
    site.now += timedelta(minutes=15)
    assert await site.late() == []


@on_sqlite
async def test_only_the_daily_jobs_behind_a_long_one_may_wait_for_it(site):
    await site.begin("review_due", DIGEST, *AFTER_THE_DIGEST, "ticket_targets")

    await site.run(DIGEST, lambda progress: progress(180))

    assert await site.late() == ["review_due", "ticket_targets"]
    site.now += timedelta(minutes=11)
    assert await site.late() == [*AFTER_THE_DIGEST, "review_due", "ticket_targets"]


@on_sqlite
async def test_the_statistics_excuse_no_daily_job(site):
    await site.begin(DIGEST, STATISTICS)
    await site.run(STATISTICS, lambda progress: progress(70))
    assert await site.late() == [DIGEST]


@on_sqlite
async def test_a_long_cleanup_makes_no_later_job_overdue(site):
    await site.begin(CLEANUP, DIGEST)
    seen = []

    async def delete_some(_):
        site.now += timedelta(minutes=5)
        return int(site.now < START + timedelta(hours=2))

    async def look(context):
        status = await overview.status(context.tx, site.now)
        seen.append(DIGEST in list_late_sweeps(status, (), PROGRAMME.policy))
        return 0

    await site.scheduler().run_due(only=[CleanupSweep(CLEANUP, sweeps()[CLEANUP].at, (delete_some, look))])

    assert seen == [False]


@on_sqlite
async def test_an_endless_job_is_overdue_after_twelve_hours(site):
    await site.begin(DIGEST)
    seen = []

    async def work(progress):
        for minutes in (12 * 60, 10):
            await progress(minutes)
            seen.append(await site.late())

    await site.run(DIGEST, work)

    assert seen == [[], [DIGEST]]


@pytest.mark.parametrize(("schedulers", "excused_attempts"), [(1, 3), (2, 4)])
async def test_a_job_that_keeps_killing_its_process_is_overdue(site, schedulers, excused_attempts):
    await site.begin(STATISTICS)
    seen = []

    async def crash(progress):
        await progress(30)
        raise ProcessEnded

    async def finish(progress):
        await progress(30)
        seen.append(await site.late(schedulers))

    for _ in range(excused_attempts + 1):
        with suppress(ProcessEnded):
            await site.run(STATISTICS, crash)
        seen.append(await site.late(schedulers))
    site.now = sweeps()[STATISTICS].slot(site.now) + timedelta(minutes=14)
    await site.run(STATISTICS, lambda progress: progress(0))
    site.now += timedelta(minutes=1)
    await site.run(STATISTICS, finish)

    assert seen == [*[[]] * excused_attempts, [STATISTICS], []]


@on_sqlite
async def test_progress_by_a_clock_that_was_ahead_excuses_nothing(site):
    await site.begin(DIGEST, "error_reminders")
    site.now += timedelta(days=1)
    await site.run(DIGEST, lambda progress: progress(5))
    site.now = START + timedelta(minutes=61)
    assert "error_reminders" in await site.late()


@on_sqlite
async def test_a_job_goes_on_if_its_progress_cannot_be_stored(site):
    await site.begin(STATISTICS)
    locked_once = FaultyStore(site.store, [Fault(StoreAway("locked"))])
    assert await site.run(STATISTICS, lambda progress: progress(30), locked_once) == [STATISTICS]
    assert locked_once.faults == []


@asynccontextmanager
async def running(scheduler):
    stopping = asyncio.Event()
    task = asyncio.create_task(scheduler.run(stopping))
    try:
        yield
    finally:
        stopping.set()
        await task


@pytest.mark.long
@pytest.mark.parametrize("name", [DIGEST, STATISTICS, "license_lists"])
async def test_an_urgent_alert_is_emailed_while_another_job_does_not_end(site, monkeypatch, name):
    await site.begin(name)
    has_begun, may_end = Event(), Event()

    async def block_connection(_):
        has_begun.set()
        may_end.wait(300)

    async def endless(context):
        if isinstance(site.store, SqliteStore) and name != "license_lists":  # That job has only short statements.
            await site.store.read(block_connection)
        has_begun.set()
        while not may_end.is_set():
            await context.tx.rows("sweeps.last_runs")
        yield

    async def wait_until(condition):
        async with asyncio.timeout(120):
            while not await condition():
                await asyncio.sleep(0.01)

    async def is_emailed():
        return any("proof_failed" in key for (key,) in await rows(site.store, "SELECT key FROM outbox"))

    changed_sweeps = {**sweeps(), name: replace(sweeps()[name], run=endless)}
    monkeypatch.setattr(scheduler_module, "sweeps", lambda: changed_sweeps)
    monkeypatch.setattr(scheduler_module, "_POLL_SECONDS", 0.02)
    async with running(site.scheduler()):
        try:
            await wait_until(lambda: asyncio.sleep(0, has_begun.is_set()))
            await site.store.write(lambda tx: integrity_checks.record(tx, IntegrityResult(site.now, 2)))
            site.now += timedelta(minutes=1)
            await wait_until(is_emailed)
        finally:
            may_end.set()

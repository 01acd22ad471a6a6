"""A site whose operators on call get emails. Its one process repeats the health checks that a test gives it."""

from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

from handlers.context import ProgramSettings
from handlers.operations.status_snapshot import take_snapshot
from handlers.sweeps import sweeps
from store.contract import Store, format_db_timestamp
from store.operations import flow, queue_samples, sweep_runs
from tests.conformance.operations.alert_causes import NOW
from tests.helpers.databases import rows
from tests.helpers.running import process
from tests.unit.handlers.bench import example_programme
from workers.infrastructure.service_loop import FailureTracker
from workers.scheduler.scheduler import Scheduler

PROGRAMME = replace(example_programme(), operators_on_call=("ops@example.org",))
MINUTE, DAY = timedelta(minutes=1), timedelta(days=1)


@dataclass
class WatchedSite:
    store: Store
    now: datetime = NOW
    checks: list = field(default_factory=list)
    """Functions that take this site, and run once a minute."""
    stuck_jobs: set = field(default_factory=set)
    has_worker: bool = True
    started_at: datetime = NOW - DAY
    machine: str = "app1:1"
    programme: ProgramSettings = field(default_factory=lambda: PROGRAMME)

    def __post_init__(self):
        self.tracker = FailureTracker(self.store, lambda: self.now, self.machine)

    async def run(self, minutes=1, *, until=None):
        """Run for some minutes. With ``until``, skip to those that end at that time."""
        if until is not None:
            self.now = until - minutes * MINUTE
        for _ in range(minutes):
            self.now += MINUTE
            await self.store.write(self._work)
            for check in self.checks:
                await check(self)
            await self._email_alerts()

    async def restart(self, downtime):
        """Replace the process. The new one emails the alerts once before its first health check."""
        await self.store.write(lambda tx: self._beat(tx, is_stopped=True))
        self.now += downtime
        self.started_at, self.machine = self.now, f"{self.machine}0"
        self.__post_init__()
        await self.store.write(self._work)
        await self._email_alerts()

    async def _beat(self, tx, *, is_stopped=False):
        running = process(self.now, self.machine)
        if not self.has_worker:
            running = process(self.now, self.machine, roles=("relay", "scheduler"))
        await flow.write_heartbeat(tx, replace(running, started_at=self.started_at, is_stopped=is_stopped), {})

    async def _work(self, tx):
        """Store what a process leaves whose queues and jobs are on time."""
        await self._beat(tx)
        if self.has_worker:
            await queue_samples.put(tx, "pmp.dispensation", message_count=0, watermark=self.now, sampled_at=self.now)
        at = format_db_timestamp(self.now)
        local = self.now.astimezone(PROGRAMME.policy.zone)
        for name, sweep in sweeps().items():
            if name in {*self.stuck_jobs, "operators_on_call"}:
                continue
            if hasattr(sweep, "every"):
                await tx.run("sweeps.claim_slot", sweep=name, slot=at, ran_at=at, ran_by="app1", unbelievable=at)
                continue
            for day in (local.date() - DAY, local.date()):
                if (due_at := datetime.combine(day, sweep.at, local.tzinfo)) <= self.now:
                    await sweep_runs.claim(tx, name, day, by="app1", now=due_at)

    async def _email_alerts(self):
        scheduler = Scheduler(self.store, self.programme, lambda: self.now, self.machine)
        assert await scheduler.run_due(only=[sweeps()["operators_on_call"]])

    async def find(self, name):
        """Return the alerts with this name that are firing."""
        snapshot = await self.store.read(lambda tx: take_snapshot(tx, self.programme.policy, self.now))
        return [alert for alert in snapshot.alerts if alert.name == name]

    async def list_emails(self, name):
        """Return the state of each email about an alert."""
        query = f"SELECT key FROM outbox WHERE key LIKE 'administrators.need:{name}:%' ORDER BY no"
        return [key.split(":")[2] for (key,) in await rows(self.store, query)]

"""A sweep, a relay or a consumer that fails is told of and tried again at growing pauses; the others go on as if nothing were."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, date, datetime, timedelta
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

import pytest
import structlog
from structlog.testing import capture_logs

from handlers.context import Context, ProgramSettings
from handlers.digest import DigestContext
from handlers.operations.digest import failing
from handlers.program.policy import Policy
from handlers.secrets import Vault, new_private_key
from handlers.sweeps import AnySweep, CleanupSweep, sweeps
from messages.errors import Misconfigured, StoreTooSlow
from store.engines.sqlite import SqliteStore
from store.operations import failures
from store.operations.failures import Failure
from tests.helpers.databases import sqlite_store
from tests.helpers.servers import time_passes
from workers.broker.amqp_frames import Delivered, DeliveryBuffer
from workers.consumer.queue_consumer import ConsumerSettings, QueueConsumer
from workers.infrastructure.service_loop import FailureTracker, WakeSignal, run_until_stopped
from workers.scheduler import scheduler as under_test
from workers.scheduler.scheduler import Scheduler

LATE = datetime(2026, 11, 25, 4, tzinfo=UTC)  # 23:00 in New York: every daily sweep is due
TOMORROW = date(2026, 11, 25)


@dataclass
class FailingSite:
    store: SqliteStore
    now: datetime = LATE
    broken: set[str] = field(default_factory=set)
    tries: list[str] = field(default_factory=list)
    error: type[Exception] = KeyError

    def clock(self) -> datetime:
        return self.now

    @property
    def programme(self) -> ProgramSettings:
        return ProgramSettings(Policy(), Vault({"k1": new_private_key()}), ())

    async def open_failures(self) -> Sequence[Failure]:
        return await self.store.read(lambda tx: failures.list_current(tx, after=LATE - timedelta(days=1)))

    def meets(self, name: str) -> None:
        """A sweep begins; a broken one raises what has a person's name in it."""
        self.tries.append(name)
        if name in self.broken:
            raise self.error("Zoe Quick")

    def may_break(self, sweep: AnySweep) -> AnySweep:
        if isinstance(sweep, CleanupSweep):

            async def chore(context: Context) -> int:
                self.meets(sweep.name)
                return 0

            return replace(sweep, chores=(chore,))

        async def notices(context: Context) -> AsyncIterator[None]:
            self.meets(sweep.name)
            yield

        return replace(sweep, run=notices)


@pytest.fixture
async def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[FailingSite]:
    async with sqlite_store(tmp_path / "pmp.db") as store:
        site = FailingSite(store)
        watched = {name: site.may_break(sweep) for name, sweep in sweeps().items()}
        monkeypatch.setattr(under_test, "sweeps", lambda: watched)
        monkeypatch.setattr("workers.infrastructure.service_loop.log", structlog.get_logger("pmp.failures"))
        yield site


@pytest.mark.long
@pytest.mark.parametrize("name", ["password_expiry", "ticket_targets", "retention"])
async def test_a_sweep_that_raises_holds_up_no_other(site: FailingSite, name: str) -> None:
    """It is told of without a value, runs again when its pause is over, and as soon as it goes well nothing stands of it."""
    site.broken = {name}
    scheduler = Scheduler(site.store, site.programme, site.clock, "one")
    with capture_logs() as logged:
        assert set(await scheduler.run_due()) == set(sweeps()) - {name}
    assert [(one["role"], one["error"]) for one in logged if one["event"] == "part_failed"] == [
        (f"sweep {name}", "KeyError")
    ]
    (failure,) = await site.open_failures()
    assert (failure.part, failure.failures, failure.since_at) == (f"sweep {name}", 1, LATE)
    assert failure.error.startswith("KeyError at test_failures.py:")
    assert "Zoe" not in f"{failure}{logged}"

    site.now += timedelta(seconds=1)
    await scheduler.run_due()
    site.broken = set()
    site.now += timedelta(seconds=1.9)
    assert name not in await scheduler.run_due()  # the second pause is twice the first
    site.now += timedelta(seconds=0.1)
    assert await scheduler.run_due() == [name]
    assert site.tries.count(name) == 3
    assert await site.open_failures() == []

    site.broken, site.now = {name}, LATE + timedelta(days=1)
    await scheduler.run_due()
    site.now += timedelta(seconds=1)
    await scheduler.run_due()
    assert site.tries.count(name) == 5  # its pauses begin anew
    assert [one.failures for one in await site.open_failures()] == [2]


@pytest.mark.long
@pytest.mark.parametrize("name", ["password_expiry", "ticket_targets", "retention"])
async def test_a_slow_sweep_holds_up_no_other(site: FailingSite, name: str) -> None:
    site.broken, site.error = {name}, StoreTooSlow
    assert set(await Scheduler(site.store, site.programme, site.clock, "one").run_due()) == set(sweeps()) - {name}
    assert [one.part for one in await site.open_failures()] == [f"sweep {name}"]


async def test_a_chore_that_raises_holds_up_no_other_of_its_sweep(
    site: FailingSite, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Those behind it are done at once; it is tried again when the sweep's pause is over, and then the sweep has run."""
    retention = sweeps()["retention"]
    assert isinstance(retention, CleanupSweep)

    def chore(name: str) -> Callable[[Context], Awaitable[int]]:
        async def tidy(context: Context) -> int:
            site.meets(name)
            return 0

        return tidy

    chores = replace(retention, chores=(chore("first"), chore("second"), chore("third")))
    monkeypatch.setattr(under_test, "sweeps", lambda: {"retention": chores})
    scheduler = Scheduler(site.store, site.programme, site.clock, "one")
    site.broken = {"second"}
    assert await scheduler.run_due() == []
    assert site.tries == ["first", "second", "third"]
    (failure,) = await site.open_failures()
    assert failure.part == "sweep retention"
    site.broken, site.now = set(), LATE + timedelta(seconds=1)
    assert await scheduler.run_due() == ["retention"]
    assert site.tries[3:] == ["first", "second", "third"]
    assert await site.open_failures() == []


async def test_a_restart_repeats_a_cleanup_that_has_failed(site: FailingSite) -> None:
    """Otherwise its alert would stay until the next day."""
    site.broken = {"retention"}
    await Scheduler(site.store, site.programme, site.clock, "app1:1").run_due()
    site.broken = set()
    restarted = Scheduler(site.store, site.programme, site.clock, "app1:2")
    assert await restarted.run_due() == ["retention"]
    assert await site.open_failures() == []
    assert await restarted.run_due() == []


@pytest.mark.long
async def test_one_that_keeps_failing_is_counted_and_stands_in_the_digest(site: FailingSite) -> None:
    """Since when it was, and how often, is not forgotten; the pauses end at five minutes."""
    site.broken = {"password_expiry"}
    scheduler = Scheduler(site.store, site.programme, site.clock, "one")
    for _ in range(11):
        await scheduler.run_due()
        site.now += timedelta(minutes=5)
    (failure,) = await site.open_failures()
    assert (failure.failures, failure.since_at) == (11, LATE)
    now = site.programme.policy.day_begins(TOMORROW)
    (row,) = (await site.store.read(lambda tx: failing(DigestContext(tx=tx, programme=site.programme, now=now)))).rows
    assert row.startswith("The scheduled job “password_expiry” has failed")
    assert "11 times since November 24, 2026 (error: KeyError at test_failures.py:" in row


async def test_a_relay_that_raises_is_tried_again(site: FailingSite) -> None:
    """After a pause; when a turn goes well, what an earlier process had left behind ends too."""
    await site.store.write(lambda tx: failures.record(tx, "service mail on one", "ValueError at old.py:1:old", LATE))
    stopping, runs = asyncio.Event(), 0

    async def run() -> int:
        nonlocal runs
        runs += 1
        if runs <= 3:
            raise KeyError("Zoe Quick")
        stopping.set()
        return 0

    living = asyncio.create_task(living_in(site, run, stopping))
    while not living.done():
        time_passes(1)
        await asyncio.sleep(0.001)
        if runs == 3 and (open_failures := await site.open_failures()):
            assert [(one.part, one.failures) for one in open_failures] in (
                [("service mail on one", 3)],
                [("service mail on one", 4)],
            )
    await living
    assert runs == 4
    assert await site.open_failures() == []


async def test_a_relay_without_its_settings_ends(site: FailingSite) -> None:
    """Nothing can mend that but a new start."""

    async def run() -> int:
        raise Misconfigured("No sealing key is set.")

    with pytest.raises(Misconfigured):
        await living_in(site, run, asyncio.Event())


class Line(NamedTuple):
    """A channel that keeps what was acknowledged."""

    acknowledged: list[int]

    async def basic_ack(self, tag: int, *, multiple: bool) -> None:
        """The broker hears it."""
        assert multiple
        self.acknowledged.append(tag)


async def test_a_lane_that_raises_is_tried_again(site: FailingSite, monkeypatch: pytest.MonkeyPatch) -> None:
    """Later each time, and it stays recorded until a batch is stored and acknowledged."""
    tries: list[float] = []

    async def no_connection(*_: object, **__: object) -> None:
        tries.append(asyncio.get_running_loop().time())
        raise KeyError("Zoe Quick")

    async def handle(_: object) -> None:
        assert await site.open_failures()

    monkeypatch.setattr("workers.consumer.queue_consumer.open_connection", no_connection)
    consumer = QueueConsumer(
        "amqp://nobody", ConsumerSettings("pmp.mail"), handle, FailureTracker(site.store, site.clock, "one")
    )
    living = asyncio.create_task(consumer.run())
    while len(tries) < 4:
        time_passes(0.25)
        await asyncio.sleep(0.001)
    consumer.stop()
    await living
    for (before, after), seconds in zip(pairwise(tries), (1, 2, 4), strict=True):
        assert after - before >= seconds
    (failure,) = await site.open_failures()
    assert (failure.part, failure.failures) == ("consumer pmp.mail on one", 4)
    assert "Zoe" not in str(failure)
    acknowledged: list[int] = []
    buffer = DeliveryBuffer(1000)
    buffer.put_nowait(Delivered(7, False, "mail.bounced", {}, b"{}"))
    working = asyncio.create_task(consumer._lanes._work(buffer, Line(acknowledged)))  # type: ignore[arg-type]
    while await site.open_failures():
        await asyncio.sleep(0.001)
    working.cancel()
    assert acknowledged == [7]


async def living_in(site: FailingSite, run: Callable[[], Awaitable[int]], stopping: asyncio.Event) -> None:
    kept = FailureTracker(site.store, site.clock, "one")
    await run_until_stopped("mail", run, wake_signal=WakeSignal(), stopping=stopping, failures=kept)

"""An urgent alert is emailed once by whoever runs, also if that is only a relay, and a wrong clock raises no false one."""

import asyncio
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta

import pytest

from handlers.operations.status_snapshot import take_snapshot
from handlers.sweeps import sweeps
from store.contract import Store, parse_timestamp
from store.operations import alarms, failures, flow, paused
from store.operations.audit import Operator
from tests.helpers.databases import change, rows
from tests.helpers.running import process, runs_well
from tests.unit.handlers.bench import example_programme
from workers.infrastructure.clock_check import ClockCheck
from workers.infrastructure.service_loop import FailureTracker
from workers.operator_tools.operator_actions import resume_component
from workers.scheduler.alert_emails import AlertEmails
from workers.scheduler.scheduler import Scheduler

pytestmark = pytest.mark.concurrent

START = datetime(2026, 6, 15, 20, tzinfo=UTC)
MINUTE, DAY = timedelta(minutes=1), timedelta(days=1)
PROGRAMME = replace(example_programme(), operators_on_call=("ops@example.org",))


@dataclass
class Site:
    """A worker and a relay that run well. The scheduler last ran at ``START``."""

    store: Store
    now: datetime = START
    started_at: datetime = START - DAY

    def build_relay(self, name="one", wrong_by=timedelta(), pauses=()):
        def clock():
            return self.now + wrong_by

        tracker = FailureTracker(self.store, clock, name)
        clock_check = ClockCheck(tracker, machine_clock=lambda: datetime.now(UTC) + wrong_by)
        return AlertEmails(Scheduler(self.store, PROGRAMME, clock, name, paused=lambda: pauses), clock_check)

    async def pass_minutes(self, minutes, *relays, **heartbeat):
        for _ in range(minutes):
            self.now += MINUTE
            running = replace(process(self.now, roles=("worker", "relay")), started_at=self.started_at, **heartbeat)
            await self.store.write(lambda tx, running=running: flow.write_heartbeat(tx, running, {}))
            for relay in relays:
                await relay.check_clock()
            await change(self.store, "UPDATE outbox SET state = 'sent'")
            await asyncio.gather(*(relay.run_once() for relay in relays))

    async def repair(self):
        await self.store.write(lambda tx: runs_well(tx, self.now))

    async def list_emails(self):
        """Return each email's alert and state, and the minutes after ``START`` at which it is due."""
        emails = await rows(self.store, "SELECT key, due_at FROM outbox ORDER BY no")
        return [(*key.split(":")[1:3], (parse_timestamp(due_at) - START) / MINUTE) for key, due_at in emails]

    async def list_urgent(self):
        snapshot = await self.store.read(lambda tx: take_snapshot(tx, PROGRAMME.policy, self.now))
        return [alert.name for alert in snapshot.alerts if alert.urgency == "now"]


@pytest.fixture
async def site(store):
    site = Site(store)
    await site.repair()
    await change(store, "DELETE FROM processes")
    return site


async def test_two_relays_email_a_missing_scheduler_once_as_soon_as_the_alert_fires(site):
    relays = site.build_relay("one"), site.build_relay("two")
    await site.pass_minutes(11, *relays)
    assert await site.list_urgent() == []

    await site.pass_minutes(3, *relays)
    await site.repair()
    await site.pass_minutes(1, *relays)
    await site.build_relay("three").scheduler.run_due(only=[sweeps()["operators_on_call"]])

    assert await site.list_emails() == [("sweep_missed", "now", 12), ("sweep_missed", "over", 15)]


@pytest.mark.parametrize(("uptime", "is_stopped", "delay"), [(0, False, 5), (4, False, 1), (5, False, 0), (5, True, 5)])
async def test_a_settled_relay_ends_the_grace(site, uptime, is_stopped, delay):
    await change(site.store, "DELETE FROM interval_runs WHERE sweep = 'ticket_targets'")
    site.started_at = START + MINUTE - uptime * MINUTE
    await site.pass_minutes(1, site.build_relay(), is_stopped=is_stopped)
    assert await site.list_emails() == [("sweep_missed", "now", 1 + delay)]


@pytest.mark.parametrize(("other_job", "emails"), [("", []), ("ticket_targets", [("sweep_missed", "now", 1)])])
async def test_the_job_does_not_report_itself_as_overdue_although_the_status_does(site, other_job, emails):
    await change(site.store, f"DELETE FROM interval_runs WHERE sweep IN ('operators_on_call', '{other_job}')")
    await site.pass_minutes(1)
    assert await site.list_urgent() == ["sweep_missed"]
    site.now -= MINUTE

    await site.pass_minutes(1, site.build_relay())

    assert await site.list_emails() == emails


@pytest.mark.parametrize(("is_paused", "overdue_after"), [(True, 11), (False, 1)])
async def test_a_resumed_job_has_ten_minutes_to_start(site, is_paused, overdue_after):
    decision = {"operator": Operator("kim"), "reason": "Test", "now": START}
    if is_paused:
        await site.store.write(lambda tx: paused.pause(tx, "ticket_targets", **decision))
    await site.store.write(lambda tx: resume_component(tx, "ticket_targets", **decision))
    await change(site.store, "DELETE FROM interval_runs WHERE sweep = 'ticket_targets'")
    await site.pass_minutes(11, site.build_relay())
    assert await site.list_emails() == [("sweep_missed", "now", overdue_after)]


@pytest.mark.parametrize(("crashes", "minutes_ago", "is_named"), [(2, 0, True), (1, 0, False), (2, 3, False)])
async def test_the_effects_of_a_crashing_bulk_process_name_their_cause(site, crashes, minutes_ago, is_named):
    await change(site.store, "DELETE FROM interval_runs")
    crashed_at = START - minutes_ago * MINUTE
    for _ in range(crashes):
        await site.store.write(lambda tx: failures.record(tx, "bulk process on one:1", "Signal 9.", crashed_at))
    snapshot = await site.store.read(lambda tx: take_snapshot(tx, PROGRAMME.policy, START))
    urgent = {alert.name: "Signal 9." in alert.detail for alert in snapshot.alerts if alert.urgency == "now"}
    assert urgent == {"nobody_consumes": is_named, "sweep_missed": is_named}


async def test_an_alert_that_a_scheduler_has_emailed_is_not_repeated_and_its_end_is(site):
    await change(site.store, "DELETE FROM interval_runs WHERE sweep = 'ticket_targets'")
    await site.store.write(lambda tx: alarms.begin(tx, "sweep_missed", START))
    await site.pass_minutes(1, site.build_relay())
    await site.repair()
    await site.pass_minutes(1, site.build_relay())
    assert await site.list_emails() == [("sweep_missed", "over", 2)]


@pytest.mark.parametrize("wrong_by", [2 * DAY, -2 * DAY])
async def test_a_relay_with_a_wrong_clock_emails_only_that_and_claims_no_slot(site, wrong_by):
    slots = await rows(site.store, "SELECT * FROM interval_runs ORDER BY sweep")
    await site.pass_minutes(4, site.build_relay(wrong_by=wrong_by))
    emailed = ("clock_wrong", "now", 2 + wrong_by / MINUTE)
    assert await site.list_emails() == [emailed]
    assert await rows(site.store, "SELECT * FROM interval_runs ORDER BY sweep") == slots

    await site.pass_minutes(1, site.build_relay())

    assert await site.list_emails() == [emailed, ("clock_wrong", "over", 5)]


@pytest.mark.parametrize("wrong_by", [2 * DAY, -2 * DAY])
async def test_a_right_clock_beside_a_wrong_one_emails_every_alert_once(site, wrong_by):
    await site.pass_minutes(13, site.build_relay("wrong", wrong_by), site.build_relay("right"))
    assert await site.list_emails() == [("clock_wrong", "now", 2 + wrong_by / MINUTE), ("sweep_missed", "now", 12)]


@pytest.mark.parametrize("wrong_by", [timedelta(), DAY])
async def test_a_relay_obeys_a_pause_of_the_job(site, wrong_by):
    await change(site.store, "DELETE FROM interval_runs")
    await site.pass_minutes(2, site.build_relay(wrong_by=wrong_by, pauses=["operators_on_call"]))
    assert await site.list_urgent()
    assert await site.list_emails() == []


@pytest.mark.parametrize(
    ("component", "minutes", "urgent"),
    [("mail", 240, []), ("mail", 241, ["paused"]), ("operators_on_call", 241, ["paused"]), ("publish", 241, [])],
)
async def test_a_pause_that_silences_alerts_becomes_urgent_but_leaves_no_email_for_afterward(
    site, component, minutes, urgent
):
    since = START + MINUTE - minutes * MINUTE
    await site.store.write(lambda tx: paused.pause(tx, component, operator=Operator("kim"), reason="Test", now=since))
    await site.pass_minutes(1, site.build_relay())
    assert await site.list_urgent() == urgent
    assert await site.list_emails() == []


@pytest.mark.parametrize("ahead_by", [110 * MINUTE / 60, 4 * MINUTE])
async def test_a_relay_whose_clock_is_slightly_ahead_emails_only_a_real_stop(site, ahead_by):
    relay = site.build_relay(wrong_by=ahead_by)
    await site.pass_minutes(3, relay)
    assert await site.list_emails() == []

    await site.pass_minutes(3, relay, queues={"pmp.ticket": site.now})

    assert [email[:2] for email in await site.list_emails()] == [("nobody_consumes", "now")]


@pytest.mark.parametrize(("wrong_by", "left"), [(-4 * MINUTE, 0), (-DAY, -24 * 60), (4 * MINUTE, 4)])
async def test_heartbeats_make_up_only_for_a_clock_that_is_slightly_behind(site, wrong_by, left):
    clock_check = site.build_relay(wrong_by=wrong_by).clock_check
    await clock_check.is_wrong()
    assert round((clock_check.read_later_clock() - site.now) / MINUTE) == left


async def test_a_second_wrong_clock_is_emailed_once_without_a_right_one(site):
    first, second = site.build_relay("one", 2 * DAY), site.build_relay("two", 2 * DAY)
    await site.pass_minutes(3, first)
    await site.pass_minutes(4, first, second)
    assert [email[:2] for email in await site.list_emails()] == [("clock_wrong", "now")] * 2


async def test_a_missing_scheduler_is_emailed_once_beside_a_job_that_was_overdue(site):
    relay = site.build_relay()
    await change(site.store, "DELETE FROM sweep_runs WHERE sweep = 'review_due'")
    await site.pass_minutes(2, relay)
    assert len(await site.list_emails()) == 1
    await site.pass_minutes(15, relay)
    assert [email[:2] for email in await site.list_emails()] == [("sweep_missed", "now")] * 2


async def test_a_scheduler_whose_clock_is_slightly_ahead_emails_nothing(site, monkeypatch):
    monkeypatch.setattr("workers.scheduler.scheduler.sweeps", lambda: {"": sweeps()["operators_on_call"]})
    await site.pass_minutes(2)
    relay = site.build_relay(wrong_by=3 * MINUTE)
    stopping = asyncio.Event()

    async def is_clock_wrong():
        is_wrong = await relay.clock_check.is_wrong()
        stopping.set()
        return is_wrong

    alert_clock = relay.clock_check.read_earlier_clock
    await replace(relay.scheduler, is_clock_wrong=is_clock_wrong, alert_clock=alert_clock).run(stopping)

    assert await rows(site.store, "SELECT sweep FROM interval_runs WHERE ran_by = 'one'") == [("operators_on_call",)]
    assert await site.list_emails() == []

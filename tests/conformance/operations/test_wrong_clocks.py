"""A stored time from the future hides no fault, raises no old one, and holds no work back."""

import asyncio
from datetime import UTC, datetime, timedelta

import pytest

from handlers.history.contents.completeness import assess_completeness
from handlers.operations import alert_checks, status_snapshot
from handlers.program.policy import Policy
from messages.envelope import Envelope
from store.contract import format_db_timestamp
from store.messaging import deferred, inbox, outbox
from store.operations import clocks, failures, flow, integrity_checks, sweep_runs, unprocessed
from store.operations.waiting import waiting_since
from tests.helpers.clock import Clock
from tests.helpers.databases import change, rows
from tests.unit.handlers.bench import example_programme
from workers.infrastructure.clock_check import ClockCheck
from workers.infrastructure.service_loop import FailureTracker
from workers.scheduler.scheduler import Scheduler

NOW = datetime(2026, 6, 15, 20, 0, tzinfo=UTC)
HOURS, YEAR, LEASE = timedelta(hours=5), timedelta(days=365), timedelta(minutes=1)


async def look(store, now=NOW):
    return await store.read(lambda tx: status_snapshot.take_snapshot(tx, Policy(), now))


async def names(store, now=NOW):
    return {need.name for need in (await look(store, now)).alerts}


async def test_a_heartbeat_from_the_future_is_no_sign_of_life(store):
    process = flow.Process("app:1", ("worker",), "0.5.0", NOW + HOURS, NOW + HOURS, {"pmp.files": NOW + HOURS})
    await store.write(lambda tx: flow.write_heartbeat(tx, process, {("mail", "sent"): 1}))
    assert "nobody_consumes" in await names(store)
    assert (await look(store)).status.passed == ()


async def test_a_trouble_from_the_future_counts_only_when_it_is_found_again(store):
    for _ in range(2):
        await store.write(lambda tx: failures.record(tx, "sweep retention", "KeyError", NOW + HOURS))
    assert (await look(store)).status.troubles == ()
    await store.write(lambda tx: failures.record(tx, "sweep retention", "KeyError", NOW))
    assert "part_fails" in await names(store, NOW + timedelta(minutes=6))


async def test_a_proof_from_the_future_does_not_hide_a_later_one(store):
    for proof in (integrity_checks.IntegrityResult(NOW + YEAR, 0), integrity_checks.IntegrityResult(NOW, 1)):
        await store.write(lambda tx, proof=proof: integrity_checks.record(tx, proof))
    assert "proof_failed" in await names(store)


async def test_a_sweep_for_a_future_date_needs_a_person_and_hides_no_missed_run(store):
    on = (NOW + YEAR).date()
    await store.write(lambda tx: sweep_runs.claim(tx, "password_expiry", on, by="app", now=NOW + YEAR))
    seen = await look(store)
    assert "password_expiry" in alert_checks.list_late_sweeps(seen.status, (), Policy())
    assert "clock_wrong" in await names(store)
    assert await store.write(lambda tx: clocks.delete_future_runs(tx, NOW.date())) == 1
    assert not await store.read(lambda tx: sweep_runs.has_run(tx, "password_expiry", on))
    assert "clock_wrong" not in await names(store)


async def list_scheduled_jobs(store, now, monkeypatch):
    """Return the jobs that one round of each of a scheduler's loops would run."""
    jobs = set()

    async def run_due(_self, _stopping, only):
        jobs.update(job.name for job in only)

    monkeypatch.setattr(Scheduler, "run_due", run_due)
    monkeypatch.setattr("workers.scheduler.scheduler.run_until_stopped", lambda _name, run_once, **_: run_once())
    await Scheduler(store, example_programme(), lambda: now, "app").run(asyncio.Event())
    return jobs


@pytest.mark.parametrize(
    ("days_ahead", "confirmed_days_ahead", "waits"),
    [(7, None, False), (8, None, True), (365, 0, True), (365, 365, False), (365, 364, False), (30, 365, True)],
)
async def test_after_a_gap_of_over_a_week_the_daily_jobs_wait_for_an_operator(
    store, monkeypatch, days_ahead, confirmed_days_ahead, waits
):
    now = NOW + timedelta(days_ahead)
    await store.write(lambda tx: sweep_runs.claim(tx, "password_expiry", NOW.date(), by="app", now=NOW))
    await store.write(lambda tx: sweep_runs.claim(tx, "proof", now.date(), by="app", now=now))
    if confirmed_days_ahead is not None:
        await store.write(lambda tx: clocks.confirm_date(tx, NOW.date() + timedelta(confirmed_days_ahead)))
    assert "clock_wrong" not in await names(store, now), "a stopped scheduler has its own alert"
    await store.write(lambda tx: flow.write_heartbeat(tx, flow.Process("app:1", ("scheduler",), "1", now, now, {}), {}))

    jobs = await list_scheduled_jobs(store, now, monkeypatch)

    assert "operators_on_call" in jobs
    assert ("password_expiry" not in jobs, "clock_wrong" in await names(store, now)) == (waits, waits)


async def test_a_sweep_that_ran_some_hours_early_needs_nobody(store):
    await store.write(lambda tx: sweep_runs.claim(tx, "password_expiry", NOW.date(), by="app", now=NOW + HOURS))
    assert "password_expiry" not in alert_checks.list_late_sweeps((await look(store)).status, (), Policy())
    assert "clock_wrong" not in await names(store)


async def test_a_mark_from_the_future_does_not_say_that_a_queue_is_read(store):
    await store.write(lambda tx: unprocessed.set_watermark(tx, "pmp.files", NOW + HOURS))
    assert (await store.read(waiting_since)).list_before(NOW, NOW)
    assert (await store.read(lambda tx: assess_completeness(tx, None, NOW))).is_doubtful
    await store.write(lambda tx: unprocessed.flag_held(tx, "pmp.files", NOW))
    assert await store.read(unprocessed.load_watermarks) == {"pmp.files": NOW}


@pytest.mark.parametrize("wrong_by", [HOURS, -HOURS])
async def test_a_clock_that_differs_from_the_databases_is_named_to_readers_with_either_time(store, wrong_by):
    clock = Clock(NOW + wrong_by)
    check = ClockCheck(FailureTracker(store, clock, "app"), LEASE, lambda: datetime.now(UTC) + (clock.now - NOW))
    for _ in range(2):
        await check.run_once()
    assert await check.is_wrong()
    for now in (NOW, clock.now):
        assert await names(store, now) & {"clock_wrong", "nobody_consumes"} == {"clock_wrong"}
    clock.now = NOW
    await check.run_once()
    assert not await check.is_wrong()
    assert "clock_wrong" not in await names(store)


async def test_work_from_the_future_becomes_due_once_and_planned_work_stays(store):
    def mail(name, **more):
        return [outbox.OutgoingMessage("mail", name, "a@example.org", {}, key=name, **more)]

    async def prepare(tx):
        await outbox.stage_all(tx, mail("future"), NOW + HOURS)
        await outbox.stage_all(tx, mail("leased"), NOW)
        await outbox.stage_all(tx, mail("planned", due_at=NOW + 9 * HOURS), NOW)
        envelope, at = Envelope("m1", "ticket.answered", "portal", b"{}"), NOW + HOURS
        (seq,) = (await inbox.claim_all(tx, [envelope], at)).values()
        await deferred.put(
            tx, seq=seq, envelope=envelope, code="x", text="", attempts=1, now=at, due_at=at, gives_up_at=at + YEAR
        )

    await store.write(prepare)
    far = format_db_timestamp(NOW + HOURS)
    await change(store, f"UPDATE outbox SET state = 'claimed', leased_until = '{far}' WHERE name = 'leased'")
    check = ClockCheck(FailureTracker(store, Clock(NOW), "app"), LEASE)
    assert [await check.run_once(), await check.run_once()] == [3, 0]
    assert await rows(store, "SELECT coalesce(leased_until, due_at) FROM outbox ORDER BY no") == [
        (format_db_timestamp(at),) for at in (NOW, NOW + LEASE, NOW + 9 * HOURS)
    ]
    assert await rows(store, "SELECT due_at FROM deferred") == [(format_db_timestamp(NOW),)]

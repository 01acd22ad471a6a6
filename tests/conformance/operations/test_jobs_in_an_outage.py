"""While no worker runs, jobs blame nobody whose message may be waiting in RabbitMQ."""

from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest

from handlers.operations.status_snapshot import take_snapshot
from messages.codec import encode
from messages.credential import CredentialChanged
from messages.envelope import Envelope
from store.operations import flow, unprocessed
from tests.helpers.databases import rows
from tests.helpers.help_desk import opened, ticket_acts
from tests.helpers.late_messages import LateMessageOffice
from tests.helpers.license_lists import EXPIRES, RENEWED, evening, open_state, suspended
from workers.consumer.attempt import Attempt
from workers.scheduler.scheduler import Scheduler

FRIDAY, MONDAY = evening(-2), evening(1)
QUEUES = ("pmp.dispensation", "pmp.files")


def csp(name, expires_on):
    return CredentialChanged(credential="csp", number=f"CSP.{name}", status="active", expires_on=expires_on)


@pytest.fixture
async def bench(store):
    """Provide two dentists whose CSP registrations expire on Sunday, and workers that last ran on Friday."""
    bench = await open_state(store, ["ANA", "KIM"])
    for name in ("ANA", "KIM"):
        await bench.send(csp(name, EXPIRES))
    bench.now = FRIDAY
    await empty_queues(bench)
    return bench


async def empty_queues(bench, queues=QUEUES):
    for queue in queues:
        await bench.store.write(lambda tx, queue=queue: unprocessed.set_watermark(tx, queue, bench.now))


async def run_jobs(bench):
    return await Scheduler(bench.store, bench.programme, lambda: bench.now, "one").run_due()


async def list_ticket_warnings(bench):
    return await rows(bench.store, "SELECT name, facts FROM outbox WHERE name LIKE 'ticket.target%'")


async def test_a_renewal_that_waited_prevents_the_suspension_and_a_missing_one_does_not(bench):
    bench.now = MONDAY
    completed = await run_jobs(bench)
    assert await suspended(bench) == set()
    assert {"password_expiry", "administrators_digest", "operators_on_call", "retention"} <= set(completed)
    assert {"credential_expiry", "review_due", "delegate_roster"}.isdisjoint(completed)

    await bench.send(csp("KIM", RENEWED))
    await empty_queues(bench)
    await run_jobs(bench)
    assert await suspended(bench) == {"ANA"}


async def receive_answer(bench, sent_at):
    answer = ticket_acts()["answered"]
    envelope = Envelope("answer", answer.kind, "portal", *encode(answer), sent_at=sent_at)
    with ThreadPoolExecutor(1) as threads:
        await LateMessageOffice(bench.store, threads, now=bench.now).processor.process(Attempt([envelope], bench.now))


@pytest.mark.long
@pytest.mark.parametrize(("answer_minutes", "is_overdue"), [(29, False), (31, True), (None, True)])
async def test_a_ticket_is_overdue_only_if_no_timely_answer_was_waiting(bench, answer_minutes, is_overdue):
    await bench.send(opened(category="critical"))
    bench.now += timedelta(hours=1)
    await run_jobs(bench)
    assert await list_ticket_warnings(bench) == []

    if answer_minutes is not None:
        await receive_answer(bench, FRIDAY + timedelta(minutes=answer_minutes))
    bench.now += timedelta(minutes=1)
    await empty_queues(bench)
    await run_jobs(bench)
    assert bool(await list_ticket_warnings(bench)) == is_overdue


async def test_one_slow_queue_is_no_outage(bench):
    bench.now = MONDAY
    await empty_queues(bench, ["pmp.dispensation"])

    await run_jobs(bench)

    assert await suspended(bench) == {"ANA", "KIM"}


async def test_paused_queues_are_no_outage(bench):
    for queue in QUEUES:
        await bench.store.write(lambda tx, queue=queue: unprocessed.flag_held(tx, queue, FRIDAY))
    bench.now = MONDAY

    await run_jobs(bench)

    assert await suspended(bench) == {"ANA", "KIM"}


async def test_a_dead_letter_delays_no_suspension(bench):
    with ThreadPoolExecutor(1) as threads:
        await LateMessageOffice(bench.store, threads, now=FRIDAY).fail(csp("KIM", RENEWED))
    bench.now = MONDAY
    await empty_queues(bench)

    await run_jobs(bench)

    assert await suspended(bench) == {"ANA", "KIM"}


async def test_the_alert_says_to_start_a_worker_and_not_to_run_the_job(bench):
    bench.now = MONDAY
    await run_jobs(bench)
    scheduler = flow.Process("one", ("scheduler",), "1", started_at=FRIDAY, seen_at=MONDAY, queues={})
    await bench.store.write(lambda tx: flow.write_heartbeat(tx, scheduler, {}))

    snapshot = await bench.store.read(lambda tx: take_snapshot(tx, bench.programme.policy, MONDAY))

    assert [alert.command for alert in snapshot.alerts if alert.name == "sweep_missed"] == ["pmp worker"]

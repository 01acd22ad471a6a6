"""One list says what needs a person. Each need appears when it must, and never while all runs well."""

from collections.abc import Awaitable, Callable
from datetime import UTC, datetime, timedelta

import pytest

from handlers.operations import status_snapshot
from handlers.operations.alert_help import HELP
from handlers.operations.operator_alerts import OperatorAlert
from handlers.program.policy import Policy
from store.contract import Store, Transaction
from store.operations import failures, flow, integrity_checks
from store.operations.integrity_checks import IntegrityResult
from tests.conformance.operations.alert_causes import LATER, NOW, fail, mail, pause, receive, retry, wait
from tests.helpers.queue_delays import sample_queues
from tests.helpers.running import process, runs_well

Change = Callable[[Transaction], Awaitable[object]]


async def needs_of(store: Store, at: datetime = NOW) -> list[OperatorAlert]:
    """What needs a person at a moment."""
    return list((await store.read(lambda tx: status_snapshot.take_snapshot(tx, Policy(), at))).alerts)


async def everything_runs(tx: Transaction, at: datetime = NOW) -> None:
    """All processes and sweeps, and emails that leave."""
    await runs_well(tx, at)
    await flow.write_heartbeat(tx, process(at), {("mail", "sent"): 1})


CASES: dict[str, tuple[Change, datetime, list[str]]] = {
    "all is well": (everything_runs, NOW, []),
    "no worker": (lambda tx: everything_runs(tx, NOW - timedelta(minutes=4)), NOW, ["nobody_consumes"]),
    "a paused queue": (pause, NOW + timedelta(minutes=3), []),
    "a long pause": (pause, NOW + timedelta(minutes=62), ["sweep_missed", "paused"]),
    "one failure": (lambda tx: fail(tx, 1), NOW, ["failures"]),
    "many failures": (lambda tx: fail(tx, 20), NOW, ["many_failures"]),
    "old failures": (lambda tx: fail(tx, 20, NOW - timedelta(hours=1)), NOW, ["failures"]),
    "many retries": (lambda tx: retry(tx, 20), NOW, ["many_failures"]),
    "a mail server that is down": (
        lambda tx: mail(tx, "due", 5), LATER, ["nobody_consumes", "mail_stands_still", "sweep_missed"],
    ),
    "one address that must wait": (lambda tx: mail(tx, "due"), LATER, ["nobody_consumes", "sweep_missed"]),
    "a held email": (lambda tx: mail(tx, "held"), NOW, ["mail_held"]),
    "no relay": (wait, NOW + timedelta(minutes=6), ["nobody_consumes", "retries_overdue"]),
    "a failing part": (
        lambda tx: failures.record(tx, "sweep x", "KeyError at a.py:1:f", NOW - timedelta(minutes=6)), NOW, ["part_fails"],
    ),
    "a fault in the last proof": (lambda tx: integrity_checks.record(tx, IntegrityResult(NOW, 2)), NOW, ["proof_failed"]),
    "a proof of last night": (lambda tx: integrity_checks.record(tx, IntegrityResult(NOW - timedelta(hours=25), 0)), NOW, []),
    "a proof that is missing": (lambda tx: receive(tx, NOW - timedelta(hours=27)), NOW, ["proof_failed"]),
}  # fmt: skip


@pytest.mark.parametrize(("change", "at", "names"), CASES.values(), ids=CASES.keys())
async def test_each_need_appears_when_it_is_true(store: Store, change: Change, at: datetime, names: list[str]) -> None:
    """Nothing else is named with it."""
    if change is not CASES["no worker"][0]:
        await store.write(everything_runs)
    await store.write(change)
    assert [need.name for need in await needs_of(store, at)] == names
    assert set(names) <= HELP.keys()


async def test_thirty_failures_name_file_and_line(store: Store) -> None:
    """Failed messages and those that are tried again are one cause, although the line has changed."""
    await store.write(everything_runs)
    await store.write(lambda tx: fail(tx, 30))
    await store.write(lambda tx: retry(tx, 2))
    (need,) = await needs_of(store)
    assert need.text == "30 ticket.opened messages failed, and 2 more are failing and being retried"
    assert "handlers/a.py:88 record_review" in need.detail


async def test_the_mail_servers_reply_is_shown_without_its_address(store: Store) -> None:
    """Only the code helps, and the rest may name a person."""
    await store.write(everything_runs)
    await store.write(lambda tx: mail(tx, "due", 5))
    await store.write(lambda tx: flow.write_heartbeat(tx, process(LATER), {}))
    need, _ = await needs_of(store, LATER)
    assert (need.text, need.detail) == (
        "Emails are not being sent: 5 pending (oldest: 12 min ago)",
        "The mail server is returning error 451.",
    )


async def test_a_sweep_that_did_not_run_is_named(store: Store) -> None:
    """An hour after its time."""
    await store.write(everything_runs)
    next_day = datetime(2026, 11, 25, 12, 0, tzinfo=UTC)  # 07:00 at the programme
    await store.write(lambda tx: flow.write_heartbeat(tx, process(next_day), {}))
    await sample_queues(store, next_day)
    (need,) = await needs_of(store, next_day)
    assert (need.name, need.command) == ("sweep_missed", "pmp sweep access_check")

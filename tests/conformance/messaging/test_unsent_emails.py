"""An unsent email is explained by its stored reason, and one that could not be rendered is sent after the repair."""

from datetime import date, timedelta

import pytest
from structlog.testing import capture_logs

from handlers.operations.status_snapshot import take_snapshot
from handlers.program.policy import Policy
from notifier.render import Renderer
from notifier.transport import Accepted, Refused, Unknown
from store.messaging import outbox
from store.messaging.outbox import OutgoingMessage
from store.operations import unsent
from store.operations.audit import Operator
from store.statements import migrations, split_script
from tests.helpers.databases import change, rows
from tests.helpers.people import open_account
from tests.helpers.records import know_drugs
from tests.helpers.reminders import Practice
from tests.unit.handlers.bench import HandlerBench, example_programme
from tests.unit.workers.relay.bench import BEGIN, FACTS, RelayBench
from workers.operator_tools.operator_actions import RERENDER, Decision, retry_emails_now


@pytest.fixture
def relay(store):
    return RelayBench(store, counted=None)


def break_rendering(patch):
    def fail(*_):
        raise TypeError("Robin Example")

    patch.setattr(Renderer, "render_all", fail)


async def rerender(store, now):
    numbers = await store.read(unsent.list_unrendered)
    results = RERENDER.perform(store, numbers, Decision(Operator("ana"), "Repaired.", lambda: now))
    return [number async for number, was_queued in results if was_queued]


async def describe_alerts(store, now):
    snapshot = await store.read(lambda tx: take_snapshot(tx, Policy(), now))
    return {alert.about: alert.detail for alert in snapshot.alerts if alert.name == "mail_held"}


async def states(store):
    return [state for (state,) in await rows(store, "SELECT state FROM outbox ORDER BY no")]


def warnings(lines):
    return [line for line in lines if (line["event"], line["log_level"]) == ("mail_not_sent", "warning")]


@pytest.mark.parametrize("notice", ["ticket.opened", "registration.approved"], ids=["a bug", "wrong variables"])
async def test_a_failure_to_render_blames_no_server_and_claims_no_delivery(relay, monkeypatch, notice):
    if notice == "ticket.opened":
        break_rendering(monkeypatch)
    await relay.stage(notice=notice)
    with capture_logs() as lines:
        await relay.sender().run_once()
    [warning] = warnings(lines)
    alerts = await describe_alerts(relay.store, BEGIN)
    assert "could not be rendered" in warning["reason"]
    assert "pmp outbox rerender" in warning["next_step"]
    assert alerts == {"refused": f"{warning['reason']} {warning['next_step']}"}
    assert "Robin" not in str(lines)


async def test_rejected_recipients_are_logged_with_the_code_but_without_the_address(relay):
    await relay.stage(4)
    relay.server.results = [Accepted("250 OK"), *[Refused(554, "5.7.1 <p1@example.org>: Relay access denied")] * 3]
    with capture_logs() as lines:
        await relay.sender().run_once()
    assert [warning["reason"] for warning in warnings(lines)] == [
        "The mail server rejected the email with 554 5.7.1."
    ] * 3
    assert "example.org" not in str(lines)


async def test_a_rejected_recipient_is_shown_and_can_be_retried_at_once_however_often(relay):
    async def list_shown():
        snapshot = await relay.store.read(lambda tx: take_snapshot(tx, Policy(), relay.now))
        assert not [alert.name for alert in snapshot.alerts if "mail" in alert.name or "bounce" in alert.name]
        return [reply[:9] for reply in snapshot.status.recheck_replies]

    await relay.stage(2)
    relay.server.results = [Accepted("250 OK"), *[Refused(554, "5.7.1 Relay access denied")] * 5]
    sender, decision = relay.sender(), Decision(Operator("ana"), "Repaired.", lambda: relay.now)
    for _ in range(5):
        with capture_logs() as lines:
            await sender.run_once()
        assert "pmp outbox retry" in warnings(lines)[0]["next_step"]
        assert await list_shown() == ["554 5.7.1"]
        assert await retry_emails_now(relay.store, decision) == 1
    await sender.run_once()
    assert (await states(relay.store), await list_shown()) == (["sent", "sent"], [])
    assert await retry_emails_now(relay.store, decision) == 0


async def test_only_an_email_that_may_have_arrived_is_held_and_a_flood_does_not_hide_it(relay):
    await relay.stage(100, "registration.approved")
    relay.server.results = [Unknown("no answer")] * 2
    email = OutgoingMessage("mail", "ticket.opened", "robin@example.org", FACTS, key="unconfirmed")
    await relay.store.write(lambda tx: outbox.stage_all(tx, [email], BEGIN))
    sender = relay.sender()
    with capture_logs() as lines:
        for _ in range(3):
            await sender.run_once()
    *refused, held = warnings(lines)
    assert 0 < len(refused) < 100
    assert (held["state"], "may already have been delivered" in held["reason"]) == ("held", True)
    assert "may already have been delivered" in (await describe_alerts(relay.store, BEGIN))["held"]


async def test_a_sent_email_causes_no_warning(relay):
    await relay.stage()
    with capture_logs() as lines:
        await relay.sender().run_once()
    assert (warnings(lines), await describe_alerts(relay.store, BEGIN)) == ([], {})


async def test_after_the_repair_emails_are_sent_unless_they_are_too_late(relay, monkeypatch):
    await relay.stage()
    with monkeypatch.context() as patch:
        break_rendering(patch)
        await relay.sender().run_once()
        relay.now += timedelta(days=15)
        await relay.stage(2)
        await relay.sender().run_once()
    assert await rerender(relay.store, relay.now) == [1, (await rows(relay.store, "SELECT max(no) FROM outbox"))[0][0]]
    await relay.sender().run_once()
    assert (await states(relay.store), relay.server.recipients) == (["refused", "sent"], ["p1@example.org"])
    assert "missed its deadline" in (await describe_alerts(relay.store, relay.now))["refused"]
    assert await rerender(relay.store, relay.now) == []


EARLIER_EMAILS = [
    ("held", 0, "not sent: TypeError, see the log"),
    ("refused", 0, "not sent: number is missing"),
    ("held", 2, "not sent: KeyError, see the log"),  # The error was raised while sending.
    ("unknown", 0, "not sent: KeyError, see the log"),
    ("held", 0, "may have been sent before the database was restored"),
    ("refused", 0, "not sent: it is too late for this email"),
    ("refused", 0, "554 5.6.0 Content rejected"),
    ("discarded", 0, "not sent: TypeError, see the log"),
]


@pytest.mark.parametrize("is_migrated", [True, False], ids=["before the upgrade", "during the upgrade"])
async def test_the_unrendered_emails_of_release_0_10_are_told_from_the_others(relay, is_migrated):
    await relay.stage(len(EARLIER_EMAILS))
    for number, (state, unknowns, reply) in enumerate(EARLIER_EMAILS, start=1):
        await change(
            relay.store,
            f"UPDATE outbox SET state = '{state}', unknowns = {unknowns}, reply = '{reply}' WHERE no = {number}",
        )
    if is_migrated:
        [script] = [script for name, script in migrations("sqlite") if name.startswith("0601")]
        await change(relay.store, *split_script(script))
    alerts = await describe_alerts(relay.store, BEGIN)
    assert ("could not be rendered" in alerts["held"]) is not is_migrated
    assert all(cause in alerts["refused"] for cause in ("could not be rendered", "deadline", "554 5.6.0"))
    assert await rerender(relay.store, BEGIN) == [1, 2]
    assert await states(relay.store) == ["due", "due", *(state for state, _, _ in EARLIER_EMAILS[2:])]


@pytest.mark.parametrize(("is_reviewed", "state"), [(False, "sent"), (True, "discarded")])
async def test_a_reminder_is_checked_again_after_the_repair(store, monkeypatch, is_reviewed, state):
    await know_drugs(store)
    await open_account(store, "DR-1", dea="AS1234563")
    practice, monday = Practice(HandlerBench(store, example_programme())), date(2026, 6, 15)
    await practice.treat("ROBIN", due_on=monday)
    await practice.run_jobs(monday, "review_due")
    with monkeypatch.context() as patch:
        break_rendering(patch)
        await practice.deliver(monday)
    if is_reviewed:
        await practice.review("ROBIN")
    [number] = await rerender(store, practice.bench.now)
    await practice.deliver(monday, 12)
    assert await rows(store, f"SELECT state FROM outbox WHERE no = {number}") == [(state,)]

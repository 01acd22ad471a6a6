"""The answer to "Does the site keep up?" names what waits and for how long, and never calls the unknown good."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from handlers.operations.status_snapshot import take_snapshot
from handlers.program.policy import Policy
from messages.envelope import Envelope
from store.messaging import deferred, inbox, outbox
from store.messaging.mail_order import build_waiting_outcome
from store.messaging.outbox import OutgoingMessage, SendingOutcome
from store.operations import paused
from store.operations.audit import Operator
from store.operations.unprocessed import SenderBacklog
from store.reviews import projection_progress
from tests.helpers.running import QUEUES, runs_well
from workers.broker.queue_depths import Depth
from workers.operator_tools.places import BrokerCounts, assess, needs_broker_counts

NOW = datetime(2026, 3, 2, 15, tzinfo=UTC)
MINUTE = timedelta(minutes=1)
EARLIER = NOW - 9 * MINUTE
NOT_ASKED = BrokerCounts()
UNSENT = "Sending is behind: 1 email waiting for up to 9 min"
UNREACHABLE = "the mail server cannot be reached"


async def snapshot_of(store, sampled_at=NOW):
    await store.write(lambda tx: runs_well(tx, sampled_at))
    return await store.read(lambda tx: take_snapshot(tx, Policy(), NOW))


async def answer(store):
    return ". ".join(assess(await snapshot_of(store), NOT_ASKED).sentences)


def pause(store, component):
    return store.write(lambda tx: paused.pause(tx, component, operator=Operator("ana"), reason="Test.", now=NOW))


def broker_with(tickets, consumers):
    return BrokerCounts([Depth(name, tickets if name == "pmp.ticket" else 0, consumers) for name in QUEUES])


@pytest.mark.parametrize(
    ("count", "wait_seconds", "is_paused", "expected"),
    [
        (10_407, 60, False, "Up to date"),
        (10_407, 61, False, "pmp.ticket is behind: 10,407 messages waiting for up to 2 min"),
        (1, 5, True, "pmp.ticket is paused: 1 message waiting for up to 5 s"),
        (0, 0, True, "Up to date, except for 1 paused component"),
    ],
)
async def test_a_sampled_queue(store, count, wait_seconds, is_paused, expected):
    await store.write(lambda tx: runs_well(tx, NOW, {"pmp.ticket": (count, wait_seconds)}))
    if is_paused:
        await pause(store, "pmp.ticket")
    snapshot = await store.read(lambda tx: take_snapshot(tx, Policy(), NOW))
    found = assess(snapshot, NOT_ASKED)
    assert (found.sentences, found.stages[0].count, needs_broker_counts(snapshot)) == ([expected], count, False)


async def test_without_fresh_samples_only_rabbitmq_can_say_what_waits(store):
    snapshot = await snapshot_of(store, EARLIER)
    assert needs_broker_counts(snapshot)
    for broker, sentence, count in [
        (NOT_ASKED, "Unknown: no worker has measured the queues for 9 min", "unknown"),
        (broker_with(0, 1), "Unknown: no worker has measured the queues for 9 min", "unknown"),
        (broker_with(7, 1), "pmp.ticket is behind: 7 messages waiting for up to 9 min", "7+"),
        (broker_with(7, 0), "All queues are without a worker: 7 messages waiting for up to 9 min", "7"),
        (broker_with(None, 1), "pmp.ticket is missing", "unknown"),
    ]:
        found = assess(snapshot, broker)
        assert (found.sentences[0], found.stages[0].format_count()) == (sentence, count)


async def test_no_worker_is_blamed_for_leaving_its_queue_while_nothing_can_be_saved(store):
    snapshot = replace(await snapshot_of(store, NOW - MINUTE), is_halted=True)
    assert (
        assess(snapshot, broker_with(7, 0)).sentences[1] == "pmp.ticket is behind: 7 messages waiting for up to 1 min"
    )


@pytest.mark.parametrize("is_resuming", [True, False])
async def test_silent_processes_are_blamed_unless_a_standby_has_just_returned(store, is_resuming):
    mail = OutgoingMessage("mail", "ticket.opened", "bo@example.org", {}, key="1")
    await store.write(lambda tx: outbox.stage_all(tx, [mail], EARLIER))
    snapshot = replace(await snapshot_of(store, EARLIER), is_resuming=is_resuming)
    text = ". ".join(assess(snapshot, broker_with(7, 0)).sentences)
    assert ("7 messages" in text, UNSENT in text) == (True, True)
    assert ("without a worker" in text, "No relay" in text) == (not is_resuming, not is_resuming)


async def test_a_known_outage_outweighs_fresh_samples(store):
    snapshot = await snapshot_of(store)
    unreachable = assess(snapshot, BrokerCounts(is_unreachable=True))
    halted = assess(replace(snapshot, is_halted=True), NOT_ASKED)
    assert (unreachable.stages[0].count, halted.stages[0].count) == (None, None)
    assert unreachable.sentences[0].startswith("RabbitMQ cannot be reached")
    assert halted.sentences[0].startswith("All work has stopped")


@pytest.mark.parametrize(
    ("state", "due_at", "reply", "expected"),
    [
        ("due", NOW + MINUTE, None, "Up to date"),
        ("due", NOW + MINUTE, "delayed: limit of 5 emails", "Up to date"),
        ("due", NOW - 2 * MINUTE, "delayed: limit of 5 emails", "Sending is behind: 1 email waiting for up to 2 min"),
        ("due", NOW + MINUTE, "451 4.3.0 Try later", f"{UNSENT}. The mail server is returning error 451"),
        ("due", NOW, "misconfigured: 535 bo@example.org", f"{UNSENT}. The mail server is returning error 535"),
        ("due", NOW, UNREACHABLE, f"{UNSENT}. The last attempt failed, because {UNREACHABLE}"),
        ("due", NOW, "released by an operator", UNSENT),
        ("held", NOW, "Connection lost", "Up to date, except for 1 unsent in the outbox"),
    ],
)
async def test_an_email_is_behind_unless_it_is_meant_for_later(store, state, due_at, reply, expected):
    async def stage(tx):
        await outbox.stage_all(tx, [OutgoingMessage("mail", "ticket.opened", "bo@example.org", {}, key="1")], EARLIER)
        (mail,) = await outbox.lease(tx, "mail", now=EARLIER, leased_until=NOW, leased_by="relay", limit=1)
        await outbox.settle_all(tx, [SendingOutcome(mail.no, state, 1, due_at, reply)], "relay", EARLIER)

    await store.write(stage)
    assert await answer(store) == expected


@pytest.mark.parametrize(
    ("code", "due_at", "expected"),
    [
        ("ticket_unknown", NOW, "Up to date"),
        ("handler_failed", NOW, "Up to date, except for 1 failed message"),
        ("handler_failed", NOW - 2 * MINUTE, "Retries are behind: 1 message waiting for up to 9 min"),
    ],
)
async def test_a_deferred_message_is_behind_only_when_its_retry_is_overdue(store, code, due_at, expected):
    async def defer(tx):
        envelope = Envelope("m1", "ticket.answered", "portal", b"{}")
        (seq,) = (await inbox.claim_all(tx, [envelope], EARLIER)).values()
        await deferred.put(
            tx, seq=seq, envelope=envelope, code=code, text="", attempts=1, now=EARLIER, due_at=due_at, gives_up_at=NOW
        )

    await store.write(defer)
    assert await answer(store) == expected


async def test_the_projection_is_behind_until_it_has_read_a_submission(store):
    envelope = Envelope("m1", "dispensation.file_submitted", "gateway", b"")
    (seq,) = (await store.write(lambda tx: inbox.claim_all(tx, [envelope], EARLIER))).values()
    assert await answer(store) == "The projection is behind: 1 submission waiting for up to 9 min"
    await store.write(lambda tx: projection_progress.mark_read(tx, seq, late=()))
    assert await answer(store) == "Up to date"
    await store.write(projection_progress.start_rebuild)
    assert await answer(store) == "Patient data is being rebuilt"


async def test_the_backlog_adds_up_its_senders_and_shares_its_queues_pause(store):
    backlog = (SenderBacklog("pmp.files", "a", 3, 1, EARLIER), SenderBacklog("pmp.files", "b", 2, 1, NOW))
    for state in ("behind", "paused"):
        snapshot = await snapshot_of(store)
        found = assess(replace(snapshot, status=replace(snapshot.status, backlog=backlog)), NOT_ASKED)
        assert found.sentences == [f"The backlog is {state}: 5 submissions waiting for up to 9 min"]
        await pause(store, "pmp.files")


@pytest.mark.parametrize(
    ("reply", "expected"),
    [("Connection refused", "Sending is behind: 2 emails waiting for up to 9 min"), ("retrying: 550", "Up to date")],
)
async def test_an_email_in_line_shares_the_state_of_the_first_also_during_an_attempt(store, reply, expected):
    async def fail_first(tx):
        mails = [OutgoingMessage("mail", "ticket.opened", "bo@example.org", {}, key=key) for key in "12"]
        await outbox.stage_all(tx, mails, EARLIER)
        first, second = await lease(tx, EARLIER)
        outcomes = [
            SendingOutcome(first.no, "due", 0, NOW + MINUTE, reply),
            build_waiting_outcome(second, NOW + MINUTE),
        ]
        await outbox.settle_all(tx, outcomes, "relay", NOW)

    def lease(tx, now):
        return outbox.lease(tx, "mail", now=now, leased_until=now + MINUTE, leased_by="relay", limit=2)

    await store.write(fail_first)
    assert await answer(store) == expected
    await store.write(lambda tx: lease(tx, NOW + MINUTE))
    assert await answer(store) == expected


async def test_the_alert_and_the_answer_both_leave_out_an_email_for_later(store):
    mail = OutgoingMessage("mail", "ticket.opened", "bo@example.org", {}, key="1")
    mails = [mail, replace(mail, key="2", due_at=NOW + MINUTE)]
    await store.write(lambda tx: outbox.stage_all(tx, mails, NOW - 11 * MINUTE))
    found = assess(await snapshot_of(store), NOT_ASKED)
    assert found.sentences == ["Sending is behind: 1 email waiting for up to 11 min"]
    assert found.alerts[0].text.startswith("Emails are not being sent: 1 pending")


@pytest.mark.parametrize(("last_count", "expected"), [(0, "0"), (7, "unknown")])
async def test_a_queue_that_had_messages_and_may_not_have_answered_is_not_empty(store, last_count, expected):
    await store.write(lambda tx: runs_well(tx, EARLIER, {"pmp.ticket": (last_count, 0)}))
    for is_paused in (False, True):
        snapshot = await store.read(lambda tx: take_snapshot(tx, Policy(), NOW))
        (tickets,) = (queue for queue in assess(snapshot, broker_with(0, 0)).queues if queue.name == "pmp.ticket")
        assert (tickets.format_count(), tickets.state == "stopped") == (expected, not is_paused)
        await pause(store, "pmp.ticket")


async def test_nobody_is_told_to_start_a_worker_while_rabbitmq_is_unreachable(store):
    snapshot = await snapshot_of(store, EARLIER)
    assert "Start a worker" in assess(snapshot, NOT_ASKED).alerts[0].detail
    _, unread = assess(snapshot, BrokerCounts(is_unreachable=True)).alerts
    assert (unread.name, unread.detail.startswith("RabbitMQ")) == ("nobody_consumes", True)

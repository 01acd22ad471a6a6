"""A mail server that throttles or refuses the whole site costs no email, and what is urgent leaves first."""

import asyncio
from datetime import timedelta

import pytest

from handlers.operations import status_snapshot
from handlers.program.policy import Policy
from notifier.smtp import SmtpSettings, SmtpTransport
from notifier.transport import Refused, Temporary
from store.messaging import outbox
from store.messaging.outbox import OutgoingMessage
from store.operations.audit import Operator
from tests.helpers.databases import sqlite_store
from tests.helpers.mail_sink import TOO_FAST, MailSink, Say
from tests.helpers.site import Counted, until
from tests.unit.workers.relay.bench import BEGIN, FACTS, RelayBench
from workers.relay import _batch_sender, mail
from workers.relay.throttling import Throttle

RESET = {"name": "Robin", "link": "/reset/1", "minutes_valid": 20}
ANA = Operator("ana")


@pytest.fixture
async def bench(tmp_path, monkeypatch):
    monkeypatch.setattr(mail, "_SLEEP_MAX_SECONDS", 0.0)  # only the bench's clock ends a rest
    async with sqlite_store(tmp_path / "pmp.db") as store:
        yield RelayBench(store, Counted(tmp_path / "pmp.db"))


@pytest.fixture
async def sink(bench):
    async with MailSink() as sink, SmtpTransport(SmtpSettings(sink.host, sink.port)) as bench.server:
        sink.clock = lambda: (bench.now - BEGIN) / timedelta(seconds=1)
        yield sink


async def run(bench, sender, rounds, seconds):
    for _ in range(rounds):
        if "due" in bench.states():
            await sender.run_once()
            bench.now += timedelta(seconds=seconds)


async def stage(bench, notice="account.password_reset", facts=RESET, to="robin@example.org", **more):
    await bench.store.write(
        lambda tx: outbox.stage_all(tx, [OutgoingMessage("mail", notice, to, facts, **more)], bench.now)
    )


def results(bench):
    return {row[:2] for row in bench.rows()}


@pytest.mark.long
async def test_a_limit_of_connections_costs_no_attempt(bench, sink, monkeypatch):
    async def work_until_overloaded():
        if sink.mails:  # The relay sends its first email alone.
            await until(lambda: sink.throttled, "one email is too many")
        await asyncio.sleep(sink.seconds_each)

    monkeypatch.setattr(MailSink, "work_on_mail", staticmethod(work_until_overloaded))
    sink.at_once, sink.seconds_each = 3, 0.03
    await bench.stage(30)
    await run(bench, bench.sender(), 10, 2)
    assert (results(bench), len(sink.mails)) == ({("sent", 1)}, 30)
    assert sink.throttled


@pytest.mark.long
@pytest.mark.parametrize("reply", [TOO_FAST, "450 4.7.0 Slow down"])
async def test_a_limit_of_the_rate_costs_no_attempt(bench, sink, reply):
    sink.rate, sink.too_fast = (14, 1), reply
    await bench.stage(42)
    await run(bench, bench.sender(), 6, 1)
    assert (results(bench), len(sink.mails)) == ({("sent", 1)}, 42)
    assert sink.throttled


def test_rests_end_soon_after_the_server_takes_mail_again_and_get_fewer():
    pace, rests = Throttle(16), []
    now = BEGIN
    for _ in range(2):
        opens_at, number = now + timedelta(seconds=60), 0
        while now < opens_at:
            pace.begin_backoff(now)
            now, pace.rests_until, number = pace.rests_until, None, number + 1
        assert now - opens_at < timedelta(seconds=8)
        pace.record_acceptance()
        rests.append(number)
    assert rests[1] < 10 < rests[0]


@pytest.mark.long
@pytest.mark.parametrize(
    ("step", "reply"),
    [
        ("content", "554 5.2.0 STOREDRV.Submission.Exception:SubmissionQuotaExceededException"),
        ("content", "554 5.2.252 SendAsDenied"),
        ("content", "554 Message rejected: Email address is not verified."),
        ("data", "550 5.4.5 Daily user sending limit exceeded"),
        ("rcpt", "554 5.7.1 Relay access denied"),
        ("rcpt", "550 Not today"),
        ("rcpt", "550 5.1.1 Too many recipients this hour"),
    ],
)
async def test_a_refusal_of_the_site_refuses_no_mail_and_needs_a_person_now(bench, sink, step, reply):
    sink.fail(step, Say(reply), times=None)
    await bench.stage(5)
    sender = bench.sender()
    await sender.run_once()
    seen = await bench.store.read(lambda tx: status_snapshot.take_snapshot(tx, Policy(), bench.now))
    assert [(one.name, one.urgency) for one in seen.alerts if "mail" in one.name] == [("mail_stands_still", "now")]
    await run(bench, sender, 3, 100)
    assert results(bench) == {("due", 0)}
    sink.repair()
    await run(bench, sender, 2, 100)
    assert (results(bench), len(sink.mails)) == ({("sent", 1)}, 5)


@pytest.mark.long
@pytest.mark.parametrize(
    ("reply", "accepted_again", "state"),
    [
        ("554 5.7.1 Message content rejected", 0, "refused"),
        ("554 5.7.1 Daily quota exceeded", 4, "due"),
        ("550 5.4.5 Daily user sending limit exceeded", 0, "due"),
    ],
)
async def test_emails_that_alone_stay_rejected_are_refused_but_not_for_a_quota(
    bench, sink, reply, accepted_again, state
):
    """A rolling quota accepts an email now and then, also one that it has rejected before."""

    def reject(numbers):
        sink.repair()
        for number in numbers:
            sink.fail("content", Say(reply), times=None, recipient=f"p{number}@")

    count, sender = 3 + accepted_again, bench.sender()
    reject(range(count))
    await bench.stage(count)
    await run(bench, sender, 3, 100)
    assert results(bench) == {("due", 0)}
    for round_number in range(1, 5):
        reject(range(max(3, count - round_number)))
        await stage(bench, "ticket.opened", FACTS, f"other{round_number}@example.org")
        await run(bench, sender, 8, 40)
    assert bench.states() == [state] * 3 + ["sent"] * (accepted_again + 4)


async def test_the_first_mails_of_a_row_are_due_again(bench):
    bench.server.results = [Refused(554, "5.7.1 Relay access denied")] * 6
    sender = bench.sender()
    for number in range(1, 5):
        await bench.stage(number)
        await sender.run_once()
    assert bench.states() == ["refused"] * 4
    await bench.stage(5)
    await sender.run_once()
    assert results(bench) == {("due", 0)}
    bench.now += timedelta(seconds=61)
    assert await bench.sender("restarted").run_once() == 1
    assert results(bench) == {("due", 0)}


@pytest.mark.long
@pytest.mark.parametrize(
    ("reply", "bad"), [("550 5.1.1 User unknown", 5), ("550 No such user", 5), ("554 5.7.1 No", 1)]
)
async def test_bad_addresses_are_refused_and_block_nobody(bench, sink, reply, bad):
    for number in range(bad):
        sink.fail("rcpt", Say(reply), times=None, recipient=f"p{number}@")
    await bench.stage(8)
    await run(bench, bench.sender(), 6, 30)
    assert bench.states() == ["refused"] * bad + ["sent"] * (8 - bad)


@pytest.mark.parametrize(
    "seconds_each", [0, 2 * _batch_sender._URGENT_POLL_SECONDS], ids=["fast server", "slow server"]
)
async def test_an_urgent_mail_that_alone_is_turned_away_blocks_nobody(bench, sink, seconds_each):
    sink.seconds_each = seconds_each
    sink.fail("rcpt", Say("450 4.2.0 Later"), times=3)
    sink.fail("rcpt", Say("450 4.2.0 Later"), times=None, recipient="robin@")
    await bench.stage(3)
    sender = bench.sender()
    await run(bench, sender, 1, 2)
    await stage(bench)
    # The relay may end a batch early to try the urgent email again, but every batch sends at least one ordinary email.
    await run(bench, sender, 3, 2)
    assert bench.states() == ["sent"] * 3 + ["due"]


async def test_retries_are_spread(bench):
    await bench.stage(10)
    await stage(bench, due_at=BEGIN + timedelta(minutes=5))
    bench.server.results = [Temporary(450, "4.1.2 Domain not found")] * 10
    await bench.sender().run_once()
    times = {row[2] for row in bench.rows()[:10]}
    assert len(times) == 10
    assert "2026-11-24T15:01:00" < min(times) < max(times) < "2026-11-24T15:01:30"
    bench.now += timedelta(seconds=90)
    await bench.sender().run_once()
    assert bench.states() == ["sent"] * 10 + ["due"]


@pytest.mark.long
async def test_a_reset_link_overtakes_600_mails(bench, sink):
    sink.rate = (10, 60)
    await bench.stage(600)
    sender = bench.sender()
    await run(bench, sender, 1, 30)
    await stage(bench)
    await run(bench, sender, 2, 30)
    assert [one.recipient for one in sink.mails].index("robin@example.org") == 10


async def test_a_reset_link_overtakes_mails_that_are_leased_already(bench, monkeypatch):
    stopped, stop = [], mail.Batch.stop
    monkeypatch.setattr(mail.Batch, "stop", lambda batch: stopped.append(stop(batch)))
    await bench.stage(40)
    bench.server.gate, sender = asyncio.Event(), bench.sender()
    running = asyncio.create_task(sender.run_once())
    await until(lambda: len(bench.server.recipients) == 16, "all connections are taken")
    await stage(bench)
    await until(lambda: bool(stopped), "the relay has seen it")
    bench.server.gate.set()
    await running
    await sender.run_once()
    assert bench.server.recipients.index("robin@example.org") == 16


@pytest.mark.parametrize(
    ("notice", "facts", "minutes"),
    [
        ("account.password_reset", RESET, 20),
        ("account.password_reset", RESET | {"minutes_valid": 5}, 5),
        ("account.email_change_confirm", {"link": "/confirm-address/1"}, 24 * 60),
        ("registration.email_verification", {"link": "/verify/1", "expires_at_text": "Thursday"}, 48 * 60),
    ],
)
async def test_an_expired_link_is_not_sent(bench, notice, facts, minutes):
    await stage(bench, notice, facts)
    bench.now += timedelta(seconds=1)
    await stage(bench, notice, facts)
    bench.now = BEGIN + timedelta(minutes=minutes)
    await bench.sender().run_once()
    assert bench.states() == ["discarded", "sent"]

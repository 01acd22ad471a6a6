"""Slow or missing mail servers: each email is sent by one relay, and its result is stored soon."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import timedelta
from pathlib import Path

import pytest

from messages.errors import MailerMisconfigured, StoreAway
from notifier.render import Mail
from notifier.smtp import SmtpSettings, SmtpTransport
from notifier.transport import BeforeFinal, SendResult, ServerMisconfigured, Temporary, Transport
from store.contract import Store, format_db_timestamp
from store.engines.sqlite import SqliteStore
from store.messaging import outbox
from store.messaging.outbox import OutgoingMessage
from tests.helpers.clock import Clock
from tests.helpers.databases import Fault, FaultyStore, sqlite_store
from tests.helpers.mail_server import MailServer
from tests.helpers.mail_sink import MailSink, Stall
from tests.helpers.people import example_renderer
from tests.helpers.servers import patience_ends
from tests.helpers.site import Counted, until
from tests.unit.workers.relay.bench import BEGIN, FACTS
from workers.relay import mail
from workers.relay.mail import MailSender

LEASE_SECONDS = 0.06
"""So that a relay renews its leases soon. How much of one has passed says the test's own clock, however busy the machine is."""


@pytest.fixture
def clock() -> Clock:
    return Clock(BEGIN)


@pytest.fixture(autouse=True)
def _no_batch_runs_out_of_time(monkeypatch: pytest.MonkeyPatch) -> None:
    """Unlike a lease, this limit is on the machine's clock."""
    monkeypatch.setattr(mail, "_BATCH_SECONDS", 3600.0)


def relay(
    store: Store, transport: Transport, clock: Clock, name: str = "one", lease_seconds: float = LEASE_SECONDS
) -> MailSender:
    return MailSender(store, example_renderer(), transport, clock, name, lease_seconds)


async def leases_pass(number: int, store: SqliteStore, clock: Clock, second: MailSender) -> None:
    """Let the time of several leases pass. A second relay looks for work and finds none."""
    lease, sooner = timedelta(seconds=LEASE_SECONDS), "SELECT count(*) FROM outbox WHERE leased_until < ?"
    for _ in range(3 * number):
        clock.now += lease / 3
        ends = format_db_timestamp(clock.now + lease)
        await until(lambda ends=ends: Counted(store.path).number(sooner, ends) == 0, "leases are renewed")  # type: ignore[misc]
        assert await second.run_once() == 0


@pytest.fixture
async def store(tmp_path: Path) -> AsyncIterator[SqliteStore]:
    async with sqlite_store(tmp_path / "pmp.db") as store:
        yield store


async def stage(store: SqliteStore, number: int) -> None:
    """Store so many emails."""
    staged = [OutgoingMessage("mail", "ticket.opened", f"p{n}@example.org", FACTS, key=f"k{n}") for n in range(number)]
    await store.write(lambda tx: outbox.stage_all(tx, staged, BEGIN))


def states(store: SqliteStore) -> dict[str, int]:
    return dict(Counted(store.path).rows("SELECT state, count(*) FROM outbox GROUP BY state"))


@dataclass
class SlowMailServer(MailServer):
    """A server with two connections. It answers when the gate opens."""

    places: asyncio.Semaphore = field(default_factory=lambda: asyncio.Semaphore(2))

    async def send(self, mail: Mail, before_final: BeforeFinal) -> SendResult:
        async with self.places:
            return await MailServer.send(self, mail, before_final)


@pytest.mark.long
async def test_sending_may_take_longer_than_a_lease(store: SqliteStore, clock: Clock) -> None:
    """A second relay finds nothing to send."""
    await stage(store, 20)
    slow, quick = SlowMailServer(gate=asyncio.Event()), MailServer()
    assert slow.gate is not None
    async with sqlite_store(store.path) as other:
        running = asyncio.create_task(relay(store, slow, clock).run_once())
        await until(lambda: len(slow.recipients) == 2, "both connections are taken")
        await leases_pass(10, store, clock, relay(other, quick, clock, "two"))
        assert states(store) == {"handed_over": 2, "claimed": 18}
        slow.gate.set()
        assert await running == 20
    assert states(store) == {"sent": 20}
    assert (len(set(slow.recipients)), len(slow.recipients), quick.recipients) == (20, 20, [])


async def test_a_silent_mail_server_does_not_cause_a_second_copy(store: SqliteStore, clock: Clock) -> None:
    """With a real connection."""
    await stage(store, 6)
    async with MailSink() as sink:
        settings = SmtpSettings(sink.host, sink.port, connections=2)
        sink.fail("content", Stall(keep=True), recipient="p3@")
        async with SmtpTransport(settings) as one, SmtpTransport(settings) as two, sqlite_store(store.path) as other:
            running = asyncio.create_task(relay(store, one, clock).run_once())
            second = relay(other, two, clock, "two")
            await until(lambda: states(store) == {"handed_over": 1, "sent": 5}, "all others are told")
            await until(lambda: len(sink.mails) == 6, "the server has the unanswered email")
            await leases_pass(3, store, clock, second)
            await patience_ends(running, limit_seconds=settings.final_seconds)
            await running
            await second.run_once()
    assert states(store) == {"sent": 6}
    assert len(sink.mails) == 7  # the unanswered one, once more
    assert len({one.message_id for one in sink.mails}) == 6


async def test_results_are_stored_at_once(store: SqliteStore, clock: Clock) -> None:
    """If the process is killed, only emails without an answer may be sent twice."""
    await stage(store, 50)

    gate = asyncio.Event()

    class OneSilent(SlowMailServer):
        async def send(self, mail: Mail, before_final: BeforeFinal) -> SendResult:
            sent = await super().send(mail, before_final)
            if mail.recipient == "p0@example.org":
                await gate.wait()
            return sent

    running = asyncio.create_task(relay(store, OneSilent(), clock).run_once())
    await until(lambda: states(store) == {"handed_over": 1, "sent": 49}, "all others are told")
    gate.set()
    await running
    assert states(store) == {"sent": 50}


async def test_after_some_seconds_the_rest_is_due_again(
    store: SqliteStore, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    """So urgent emails do not wait behind hundreds."""
    monkeypatch.setattr(mail, "_BATCH_SECONDS", 0.0)
    monkeypatch.setattr(mail, "_IN_WORK_MAX", 1)
    await stage(store, 3)
    before = Counted(store.path).rows("SELECT no, state, due_at, attempts, leased_by FROM outbox ORDER BY no")
    assert await relay(store, MailServer(), clock).run_once() == 3
    assert Counted(store.path).rows("SELECT no, state, due_at, attempts, leased_by FROM outbox ORDER BY no") == before


async def test_a_missing_server_is_not_tried_for_each_mail(store: SqliteStore, clock: Clock) -> None:
    """This does not count as an attempt."""
    await stage(store, 100)
    server = MailServer([Temporary(None, "no connection")] * 100)
    await relay(store, server, clock).run_once()
    assert states(store) == {"due": 100}
    assert 100 - len(server.results) < 50
    assert Counted(store.path).number("SELECT sum(attempts) FROM outbox") == 0


async def test_a_wrong_login_is_not_tried_for_each_mail(store: SqliteStore, clock: Clock) -> None:
    await stage(store, 100)
    server = MailServer([ServerMisconfigured("535")] * 100)
    with pytest.raises(MailerMisconfigured):
        await relay(store, server, clock).run_once()
    assert states(store) == {"due": 100}
    assert len(server.results) == 99


async def test_a_result_is_stored_when_the_store_is_back(store: SqliteStore, clock: Clock) -> None:
    """The email is sent once."""
    await stage(store, 1)
    server = MailServer()
    faulty = FaultyStore(store, [None, None, None, Fault(StoreAway("away")), Fault(StoreAway("away"))])
    one = relay(faulty, server, clock, lease_seconds=120)  # not renewed meanwhile: that would be one write more
    with pytest.raises(StoreAway):
        await one.run_once()
    assert states(store) == {"handed_over": 1}
    clock.now += timedelta(hours=1)
    with suppress(StoreAway):
        await one.run_once()
    await one.run_once()
    assert states(store) == {"sent": 1}
    assert len(server.recipients) == 1


async def test_a_stopped_relay_stores_its_results(store: SqliteStore, clock: Clock) -> None:
    """Emails that were not begun are due again. Those without an answer are unknown."""
    await stage(store, 10)
    slow = SlowMailServer(gate=asyncio.Event())
    running = asyncio.create_task(relay(store, slow, clock).run_once())
    await until(lambda: len(slow.recipients) == 2, "both connections are taken")
    running.cancel()
    with pytest.raises(asyncio.CancelledError):
        await running
    assert states(store)["handed_over"] == 2
    assert set(states(store)) <= {"handed_over", "claimed", "due"}

"""Each result of sending an email is stored correctly. Two relays never send the same email."""

import asyncio
import sqlite3
from collections.abc import AsyncIterator
from contextlib import closing
from datetime import timedelta
from pathlib import Path

import pytest
from pydantic import JsonValue

from messages.errors import MailerMisconfigured, StoreAway
from notifier.render import Mail
from notifier.transport import Accepted, BeforeFinal, Refused, SendResult, ServerMisconfigured, Temporary, Unknown
from store.messaging import outbox
from store.messaging.outbox import OutgoingMessage
from store.operations.audit import Operator
from tests.helpers.databases import Fault, FaultyStore, sqlite_store
from tests.helpers.site import Counted
from tests.unit.workers.relay.bench import BEGIN, FACTS, RelayBench


@pytest.fixture
async def bench(tmp_path: Path) -> AsyncIterator[RelayBench]:
    async with sqlite_store(tmp_path / "pmp.db") as store:
        yield RelayBench(store, Counted(tmp_path / "pmp.db"))


@pytest.mark.parametrize(
    ("result", "state", "attempts", "later"),
    [
        (Accepted("250 queued"), "sent", 1, timedelta()),
        (Refused(550, "no such user"), "refused", 1, timedelta()),
        (Temporary(450, "busy"), "due", 1, timedelta(minutes=1)),
        (Temporary(None, "no connection"), "due", 0, timedelta(seconds=10)),
        (Unknown("no answer"), "unknown", 0, timedelta()),
    ],
)
async def test_each_result_is_stored(
    bench: RelayBench, result: SendResult, state: str, attempts: int, later: timedelta
) -> None:
    """A refusal is final, a temporary one is tried again. If the server is away, this does not count as an attempt."""
    await bench.stage()
    bench.server.results = [result]
    assert await bench.sender().run_once() == 1
    due_at = f"{BEGIN + later:%Y-%m-%dT%H:%M:%S.%fZ}"
    assert bench.rows() == [(state, attempts, due_at)]


async def test_a_wrong_login_pauses_sending(bench: RelayBench) -> None:
    """The email is due again, and has lost no attempt."""
    await bench.stage()
    bench.server.results = [ServerMisconfigured("535")]
    with pytest.raises(MailerMisconfigured):
        await bench.sender().run_once()
    assert [row[:2] for row in bench.rows()] == [("due", 0)]


async def test_a_failing_template_stops_only_its_own_mail(bench: RelayBench, tmp_path: Path) -> None:
    """The email is refused with file and line. An operator can release it."""
    subject = tmp_path / "ticket" / "opened" / "subject.txt"
    subject.parent.mkdir(parents=True)
    subject.write_text("Ticket {{ 1 // (number|last|int - 1) }}")
    sender = bench.sender(templates=tmp_path)
    sender.renderer.check()
    await bench.stage()
    other = OutgoingMessage("mail", "ticket.opened", "other@example.org", FACTS | {"number": "T2"}, key="other")
    await bench.store.write(lambda tx: outbox.stage_all(tx, [other], bench.now))
    await sender.run_once()
    assert bench.states() == ["refused", "sent"]
    ((reply,), _) = bench.counted.rows("SELECT reply FROM outbox ORDER BY no")
    assert reply == f"not sent: {subject}, line 1: the template could not be rendered: ZeroDivisionError"


@pytest.mark.long
async def test_a_mail_is_given_up_after_its_deadline(bench: RelayBench) -> None:
    await bench.stage()
    bench.server.results = [Temporary(450, "busy")] * 100
    while bench.states() == ["due"]:
        await bench.sender().run_once()
        bench.now += timedelta(hours=4)
        assert bench.now < BEGIN + timedelta(days=5)
    assert bench.states() == ["refused"]


async def test_a_mail_is_given_up_if_the_server_is_away_until_its_deadline(bench: RelayBench) -> None:
    """An old reminder is not sent when the server works again. An operator can release it."""
    await bench.stage()
    bench.server.results = [Temporary(None, "no connection")] * 2
    await bench.sender().run_once()
    assert bench.states() == ["due"]
    bench.now += timedelta(days=30)
    await bench.sender().run_once()
    assert bench.states() == ["refused"]


async def test_a_late_mail_is_sent_only_if_an_operator_releases_it(bench: RelayBench) -> None:
    """No sender ran until the deadline. The email is refused without an attempt."""
    await bench.stage()
    bench.now += timedelta(days=15)
    await bench.sender().run_once()
    assert (bench.states(), bench.server.recipients) == (["refused"], [])
    operator = Operator("ana")
    assert await bench.store.write(lambda tx: outbox.release(tx, 1, operator=operator, reason="Useful.", now=bench.now))
    await bench.sender().run_once()
    assert (bench.states(), len(bench.server.recipients)) == (["sent"], 1)


async def test_an_unknown_mail_is_sent_once_more_with_the_same_message_id(bench: RelayBench) -> None:
    """If the result is unknown again, an operator decides."""
    await bench.stage()
    bench.server.results = [Unknown("cut"), Unknown("cut")]
    for _ in range(5):
        await bench.sender().run_once()
    assert bench.states() == ["held"]
    assert len(bench.server.message_ids) == 2
    assert len(set(bench.server.message_ids)) == 1


async def test_a_dead_relays_mails_are_free_after_the_lease(bench: RelayBench) -> None:
    await bench.stage(3)
    until = BEGIN + timedelta(seconds=120)
    await bench.store.write(
        lambda tx: outbox.lease(tx, "mail", now=BEGIN, leased_until=until, leased_by="dead", limit=9)
    )
    bench.now = until - timedelta(seconds=1)
    assert await bench.sender().run_once() == 0
    bench.now = until
    assert await bench.sender().run_once() == 3
    assert bench.states() == ["sent"] * 3


async def test_a_relay_without_the_lease_sends_nothing(bench: RelayBench) -> None:
    await bench.stage()
    slow = bench.sender("slow")
    leased = await bench.store.write(
        lambda tx: outbox.lease(tx, "mail", now=BEGIN, leased_until=BEGIN, leased_by="slow", limit=9)
    )
    assert await bench.sender("quick").run_once() == 1
    await slow._send_all(leased)
    assert len(bench.server.recipients) == 1
    assert bench.states() == ["sent"]


async def test_two_relays_at_once_send_each_mail_once(bench: RelayBench) -> None:
    await bench.stage(100)
    async with sqlite_store(bench.store.path) as other:
        one, two = bench.sender("one"), bench.sender("two", FaultyStore(other))
        for _ in range(3):
            await asyncio.gather(one.run_once(), two.run_once(), two.run_once())
    assert bench.states() == ["sent"] * 100
    assert sorted(bench.server.recipients) == sorted(f"p{n}@example.org" for n in range(100))


async def test_nothing_is_sent_while_the_store_is_away(bench: RelayBench) -> None:
    """After the lease the email is sent once."""
    await bench.stage(2)
    with pytest.raises(StoreAway):
        await bench.sender(store=FaultyStore(bench.store, [None, None, Fault(StoreAway("away"))])).run_once()
    assert len(bench.server.recipients) <= 1
    bench.now += timedelta(seconds=120)
    await bench.sender().run_once()
    assert bench.states() == ["sent"] * 2
    assert sorted(bench.server.recipients) == ["p0@example.org", "p1@example.org"]


async def test_a_damaged_row_is_refused_and_the_others_are_sent(bench: RelayBench) -> None:
    await bench.stage(3)
    with closing(sqlite3.connect(bench.store.path)) as connection, connection:
        connection.execute("UPDATE outbox SET facts = '{' WHERE key = 'k1'")
    assert await bench.sender().run_once() == 3
    assert bench.states() == ["sent", "refused", "sent"]
    assert await bench.sender().run_once() == 0


async def test_after_a_bug_a_mail_is_tried_once_more_and_then_held(bench: RelayBench) -> None:
    """Nobody knows whether it was sent. The others are sent."""
    await bench.stage(2)
    sent = bench.server.send

    async def send(mail: Mail, before_final: BeforeFinal) -> SendResult:
        if mail.recipient.startswith("p0"):
            raise KeyError(mail.recipient)
        return await sent(mail, before_final)

    bench.server.send = send  # type: ignore[method-assign]
    for _ in range(4):
        await bench.sender().run_once()
    assert bench.states() == ["held", "sent"]


@pytest.mark.parametrize("notice", ["no.such_notice", "registration.approved"])
async def test_a_mail_with_wrong_facts_is_refused(bench: RelayBench, notice: str) -> None:
    """Or without a template. The others are sent."""
    await bench.stage(1, notice)
    await bench.store.write(
        lambda tx: outbox.stage_all(
            tx, [OutgoingMessage("mail", "ticket.opened", "a@example.org", FACTS, key="x")], BEGIN
        )
    )
    assert await bench.sender().run_once() == 2
    assert bench.states() == ["refused", "sent"]


async def test_several_reminders_to_one_person_become_one_mail(bench: RelayBench) -> None:
    """The reminders of others and urgent emails stay apart. Each row has its own result."""
    sam, jo = "sam@example.org", "jo@example.org"
    password: dict[str, JsonValue] = {"name": "Sam", "expires_on": "2026-12-01", "days_left": 7}
    staged = [
        OutgoingMessage("mail", "account.password_expiring", sam, password, key="k1"),
        OutgoingMessage("mail", "account.password_expiring", jo, password, key="k2"),
        OutgoingMessage("mail", "account.locked", sam, {"name": "Sam", "minutes": 10}, key="k3"),
        OutgoingMessage("mail", "review.alert_digest", sam, {"name": "Sam", "alert_count": 1}, key="k4"),
    ]
    await bench.store.write(lambda tx: outbox.stage_all(tx, staged, bench.now))
    assert await bench.sender().run_once() == 4
    assert sorted(bench.server.subjects) == [
        "Change your password before December 1", "You have 2 SPMP tasks to complete",
        "Your account has been locked for 10 minutes",
    ]  # fmt: skip
    assert bench.states() == ["sent"] * 4


async def test_a_reminder_that_cannot_be_rendered_does_not_stop_the_others(bench: RelayBench) -> None:
    """The others are sent alone."""
    staged = [
        OutgoingMessage("mail", "review.alert_digest", "sam@example.org", {"name": "Sam", "alert_count": 1}, key="k1"),
        OutgoingMessage("mail", "review.alert_digest", "sam@example.org", {"name": "Sam"}, key="k2"),
    ]
    await bench.store.write(lambda tx: outbox.stage_all(tx, staged, bench.now))
    await bench.sender().run_once()
    assert bench.server.subjects == ["1 new clinical alert to review"]
    assert bench.states() == ["sent", "refused"]

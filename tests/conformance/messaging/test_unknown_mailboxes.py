"""A mailbox that does not exist is routine, unless the server says so about everybody."""

import asyncio
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest

from handlers.operations.bounces import apply_bounce
from handlers.operations.digest import addresses_marked, mails_not_left
from handlers.program.policy import Policy
from notifier.smtp import SmtpSettings, SmtpTransport
from store.engines.sqlite import SqliteStore
from store.messaging import bounces, outbox
from store.messaging.bounces import Bounce
from store.messaging.outbox import OutgoingMessage
from store.operations import follow_ups
from store.operations.audit import Operator
from tests.helpers.mail_sink import MailSink, Say
from tests.helpers.mail_site import UNKNOWN, MailSite, people

pytestmark = pytest.mark.concurrent

MICROSOFT = "550 5.4.1 Recipient address rejected: Access denied. AS(201806281)"
TYPO = "robin@exmaple.example"
DAY = timedelta(days=1)


@pytest.fixture
def site(store):
    return MailSite(store)


@pytest.mark.parametrize("reply", [UNKNOWN, MICROSOFT, "556 5.1.10 Null MX"])
async def test_an_unknown_mailbox_is_suppressed_without_an_alert_and_its_email_can_be_released(site, reply):
    site.server.replies[TYPO] = reply
    await site.send(TYPO, "bo@example.org")
    await site.send(TYPO)
    assert (await site.suppressed(), await site.alerts()) == ({TYPO}, set())
    assert await site.states() == {"refused": 2, "sent": 1}
    assert await site.store.read(outbox.count_undecided) == []

    site.server.replies.clear()
    await site.store.write(lambda tx: bounces.restore(tx, TYPO, site.now))
    for number in await site.store.read(lambda tx: outbox.list_numbers(tx, ["refused"])):
        await site.store.write(
            lambda tx, number=number: outbox.release(tx, number, operator=Operator("ana"), reason="Fixed", now=site.now)
        )
    await site.send()
    assert await site.states() == {"sent": 3}


@pytest.mark.parametrize(
    "reply", ["550 5.7.1 Policy", "550 5.1.1 Sender blocked", "550 Relay not permitted", "552 Too large"]
)
async def test_a_rejection_of_the_sender_or_content_needs_an_operator_and_is_in_one_daily_email(site, reply):
    site.now = datetime(2026, 11, 24, 8, 0, tzinfo=UTC)  # This is 3:00 AM, before the day's email.
    site.server.replies[TYPO] = reply
    await site.send(TYPO)
    assert (await site.suppressed(), await site.alerts()) == (set(), {"mail_held"})
    site.now += timedelta(hours=4)
    counts = []
    for _ in range(3):
        counts.append(await site.count_tasks(mails_not_left))
        site.now += DAY
    assert counts == [0, 1, 0]


async def test_a_full_mailbox_gets_a_strike_as_from_a_bounce(site):
    site.server.replies[TYPO] = "552 5.2.2 Mailbox full"
    for strike in range(1, 6):
        await site.send(TYPO)
        assert (await site.suppressed(), await site.alerts()) == ({TYPO} if strike == 5 else set(), set())
        site.now += DAY


async def test_administrators_are_told_once_and_a_finished_task_stays_finished(site):
    site.server.replies[TYPO] = UNKNOWN
    await site.send(TYPO)
    reset = {"name": "Robin", "link": "/reset/1", "minutes_valid": 20}
    emailed = []
    for _ in range(4):
        site.now += DAY
        emailed.append(await site.count_tasks(addresses_marked) + await site.count_tasks(mails_not_left))
        await site.send(TYPO, notice="account.password_reset", facts=reset)  # An urgent email is still tried.
    assert emailed == [1, 0, 0, 0]
    assert await site.count_tasks(addresses_marked, in_portal=True) == 1

    await site.store.write(
        lambda tx: follow_ups.record(tx, "addresses-marked", "(others)", site.now.isoformat(), by="a", now=site.now)
    )
    site.now += 400 * DAY
    assert await site.count_tasks(addresses_marked, in_portal=True) == 0


async def test_an_address_that_an_account_has_replaced_is_no_task(site):
    await site.bounce("5.1.1", TYPO)
    assert await site.count_tasks(addresses_marked, in_portal=True) == 1
    await site.send(TYPO, notice="account.email_changed", facts={"name": "Robin", "changed_on": "2026-11-24"})
    assert await site.count_tasks(addresses_marked, in_portal=True) == 0


@pytest.mark.long
@pytest.mark.parametrize("reply", [UNKNOWN, MICROSOFT])
async def test_a_server_that_rejects_everybody_costs_no_email_and_no_address(site, reply):
    async with MailSink() as sink, SmtpTransport(SmtpSettings(sink.host, sink.port)) as site.server:
        sink.fail("rcpt", Say(reply), times=None)
        await site.send(*people(9))
        for _ in range(3):  # Even after two days, nobody is suppressed.
            assert "bounces_for_site" in await site.alerts()
            assert (await site.suppressed(), await site.states()) == (set(), {"due": 9})
            site.now += timedelta(hours=20)
            await site.send()
        assert await site.suppressed() == set()
        sink.repair()
        site.now += timedelta(hours=6)
        await site.send()
    assert (await site.states(), len(sink.mails)) == ({"sent": 9}, 9)
    site.now += DAY
    assert await site.alerts() == set()


@pytest.mark.parametrize(("gone", "others", "is_wave"), [(5, 0, False), (6, 0, True), (6, 300, True), (6, 301, False)])
async def test_a_wave_takes_more_than_five_unknown_mailboxes_and_two_percent_of_the_emails(site, gone, others, is_wave):
    async def bounce(tx):
        await outbox.stage_all(
            tx, [OutgoingMessage("mail", "ticket.opened", to, {}) for to in people(others)], site.now
        )
        for address in people(gone, "hospital.example"):
            await apply_bounce(tx, Bounce(address, "permanent", site.now, 1, "5.1.1"), Policy(), site.now)

    await site.store.write(bounce)
    assert len(await site.suppressed()) == (0 if is_wave else gone)
    assert await site.alerts() == ({"bounces_for_site"} if is_wave else set())


@pytest.mark.long
async def test_a_wave_of_outdated_addresses_ends_by_itself(site):
    outdated = people(6, "closed.example")
    site.server.replies = dict.fromkeys(outdated, UNKNOWN)
    await site.send(*outdated)
    suppressed_counts = []
    for _ in range(3):
        await site.send(*people(25))
        site.now += timedelta(hours=20)
        await site.send()
        suppressed_counts.append(len(await site.suppressed()))
    assert suppressed_counts == [0, 0, 6]
    site.now += DAY
    assert (await site.alerts(), await site.states()) == (set(), {"sent": 75, "refused": 6})


async def test_simultaneous_bounces_are_counted_together(site):
    async def bounce(tx, address):
        await apply_bounce(tx, Bounce(address, "permanent", site.now, 0, "5.1.1"), Policy(), site.now)
        if not isinstance(site.store, SqliteStore):  # SQLite has one writer.
            await asyncio.sleep(0.05)  # The transactions overlap unless they wait for each other.

    await asyncio.gather(*(site.store.write(partial(bounce, address=address)) for address in people(6)))
    assert (await site.suppressed(), await site.alerts()) == (set(), {"bounces_for_site"})

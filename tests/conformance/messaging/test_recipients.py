"""Limits for emails to one recipient, on both stores. No email is lost."""

from datetime import UTC, datetime, timedelta

import pytest

from store.contract import Store
from store.messaging import bounces, outbox
from store.messaging.bounces import Bounce
from store.messaging.outbox import LeasedMessage, OutgoingMessage, SendingOutcome
from store.messaging.recipients import RecipientRules, lease_mails
from tests.helpers.mail_site import MailSite

NOW = datetime(2026, 6, 15, 15, 0, tzinfo=UTC)
THREE = RecipientRules(per_hour=3, urgent=frozenset({"ticket.critical"}))
BO, ANA = "bo@example.org", "ana@example.org"


def at(minutes: float) -> datetime:
    """Return the moment so many minutes after NOW."""
    return NOW + timedelta(minutes=minutes)


async def stage(store: Store, number: int, to: str = BO, *, name: str = "ticket.opened") -> None:
    """Store so many emails to one recipient. They are due since NOW."""
    staged = [OutgoingMessage("mail", name, to, {}) for _ in range(number)]
    await store.write(lambda tx: outbox.stage_all(tx, staged, NOW))


async def lease(
    store: Store, minutes: float, rules: RecipientRules = THREE, by: str = "one", most: int = 400
) -> list[LeasedMessage]:
    """Return the emails that a relay may send now."""
    now = at(minutes)
    return await store.write(
        lambda tx: lease_mails(tx, rules, now=now, leased_until=now + timedelta(minutes=2), leased_by=by, limit=most)
    )


async def send(store: Store, minutes: float, rules: RecipientRules = THREE) -> list[str]:
    """Send what is due. Return the recipients in order."""
    leased = await lease(store, minutes, rules)
    sent = [SendingOutcome(one.no, "sent", 1, at(minutes), "250 queued") for one in leased]
    await store.write(lambda tx: outbox.settle_all(tx, sent, "one", at(minutes)))
    return [one.destination for one in leased]


async def rows(store: Store) -> list[tuple[str, str, str]]:
    """Return state, due time and reply of each email, oldest first."""
    found = await store.read(lambda tx: outbox.list_messages(tx, channel="mail", limit=1000))
    return [(row["state"], row["due_at"][11:16], row["reply"] or "") for row in reversed(found)]


async def mark(store: Store, address: str = BO, minutes: float = 0) -> bool:
    """Store a permanent bounce of the address."""
    return await store.write(lambda tx: bounces.suppress(tx, Bounce(address, "permanent", at(minutes), 1, "5.1.1")))


async def test_many_reports_delay_no_other_notice(store: Store) -> None:
    """The limit counts each notice for itself."""
    await stage(store, 5, name="submission.status_report")
    assert await send(store, 0) == [BO] * 3
    await stage(store, 1, name="administrators.digest")
    assert await send(store, 1) == [BO]


async def test_mails_over_the_hourly_limit_are_delayed(store: Store) -> None:
    """They are sent after an hour, in their order. Emails to others are sent at once."""
    await stage(store, 8)
    await stage(store, 1, ANA)
    assert await send(store, 0) == [BO, BO, BO, ANA]
    assert [row[:2] for row in await rows(store)][3:8] == [("due", "16:00")] * 3 + [("due", "17:00")] * 2
    assert await send(store, 59.9) == []
    assert await send(store, 60.1) == [BO] * 3
    assert await send(store, 90) == []
    assert await send(store, 120.2) == [BO] * 2
    assert {row[0] for row in await rows(store)} == {"sent"}


async def test_notices_that_leave_as_one_email_count_once(store: Store) -> None:
    rules = RecipientRules(per_hour=3, combined=frozenset({"submission.overdue"}))
    for minutes, sent_count in enumerate([5, 5, 5, 0]):
        await stage(store, 5, name="submission.overdue")
        assert len(await send(store, minutes, rules)) == sent_count


@pytest.mark.parametrize(("name", "delayed_count"), [("submission.overdue", 0), ("ticket.answered", 1)])
async def test_the_relay_limits_ticket_updates_but_sends_a_whole_list(store: Store, name, delayed_count) -> None:
    await stage(store, 31, name=name)
    await MailSite(store, now=NOW).send()
    assert sum("per hour" in reply for _, _, reply in await rows(store)) == delayed_count


async def test_the_hour_slides(store: Store) -> None:
    """The limit holds for any sixty minutes. Upper and lower case are the same recipient."""
    for minutes in (50, 55, 58):
        await stage(store, 1)
        assert await send(store, minutes) == [BO]
    await stage(store, 1, BO.upper())
    assert await send(store, 61) == []
    assert (await rows(store))[-1][:2] == ("due", "16:50")
    assert await send(store, 110.1) == [BO.upper()]


@pytest.mark.parametrize("combined", [frozenset(), frozenset({"ticket.opened"})])
async def test_an_international_address_blocks_no_email(store: Store, combined: frozenset[str]) -> None:
    """Python and the databases disagree about the lowercase form of some of these."""
    addresses = ["Émile@example.org", "Ángel@example.org", "ángel@example.org", "strauß@example.org", BO]
    for address in addresses:
        await stage(store, 1, address)
    assert await send(store, 0, RecipientRules(combined=combined)) == addresses


async def test_two_relays_together_keep_the_limit(store: Store) -> None:
    await stage(store, 5)
    assert len(await lease(store, 0, by="other", most=2)) == 2
    assert len(await lease(store, 0.1)) == 1


async def test_an_urgent_notice_is_not_delayed(store: Store) -> None:
    """It is sent even if the limit is reached or the address is marked."""
    await stage(store, 4)
    await mark(store, ANA)
    await stage(store, 1, name="ticket.critical")
    await stage(store, 1, ANA, name="ticket.critical")
    assert await send(store, 1) == [BO, BO, BO, BO, ANA]


async def test_many_mails_to_one_recipient_do_not_delay_the_others(store: Store) -> None:
    await stage(store, 30)
    await stage(store, 1, ANA)
    assert await send(store, 0) == [BO, BO, BO, ANA]
    await stage(store, 12)
    await stage(store, 1, ANA)
    assert [one.destination for one in await lease(store, 1, most=4)] == [ANA]


async def test_a_marked_address_gets_no_mail(store: Store) -> None:
    """Its emails are refused with the reason, also later ones."""
    await stage(store, 2, "Bo@Example.org")
    await stage(store, 1, ANA)
    assert await mark(store)
    assert await send(store, 1) == [ANA]
    assert [row[0] for row in await rows(store)] == ["refused", "refused", "sent"]
    assert "bounced" in (await rows(store))[0][2]


async def test_a_restored_address_gets_mail_again(store: Store) -> None:
    """Refused emails stay refused. An older bounce does not mark the address again."""
    await mark(store)
    await stage(store, 1)
    assert await send(store, 1) == []
    assert await store.write(lambda tx: bounces.restore(tx, BO, at(10)))
    assert not await store.write(lambda tx: bounces.restore(tx, BO, at(11)))
    await stage(store, 1)
    assert await send(store, 12) == [BO]
    assert not await mark(store, minutes=9)
    assert await store.read(bounces.count_suppressed) == 0
    assert await mark(store, minutes=13)
    assert await store.read(bounces.count_suppressed) == 1

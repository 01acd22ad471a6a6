"""Urgent emails are leased first, and alerts that are no longer true are not leased."""

from datetime import timedelta

import pytest

from store.messaging import outbox
from store.messaging.outbox import OutgoingMessage, SendingOutcome
from store.messaging.recipients import RecipientRules, lease_mails
from store.operations.audit import Operator
from tests.conformance.examples import NOW, later

RULES = RecipientRules(urgent=frozenset({"account.locked", "administrators.need"}))


async def lease(store, most=9, at=NOW):
    until = at + timedelta(minutes=2)
    return await store.write(
        lambda tx: lease_mails(tx, RULES, now=at, leased_until=until, leased_by="relay", limit=most)
    )


async def stage(store, *names, at=NOW):
    mails = [OutgoingMessage("mail", name, f"p{place}@example.org", {}) for place, name in enumerate(names)]
    await store.write(lambda tx: outbox.stage_all(tx, mails, at))


async def settle(store, mail, state, due_at=NOW):
    outcome = SendingOutcome(mail.no, state, mail.attempts + 1, due_at, "451 Later")
    await store.write(lambda tx: outbox.settle_all(tx, [outcome], "relay", NOW))


async def tell(store, state, dedup_key=1, need="part_fails"):
    mail = OutgoingMessage(
        "mail",
        "administrators.need",
        "ops@example.org",
        {"state": state},
        key=f"administrators.need:{need}:{state}:{dedup_key}",
    )
    await store.write(lambda tx: outbox.stage_all(tx, [mail], NOW))


async def states(store):
    return [row["state"] for row in reversed(await store.read(outbox.list_messages))]


async def test_a_lease_takes_its_limit_and_the_urgent_mails_first(store):
    await stage(store, "ticket.opened", "ticket.opened", "ticket.opened")
    await stage(store, "account.locked", "account.locked", at=later(1))
    assert [await store.read(lambda tx, at=at: outbox.is_any_due(tx, RULES.urgent, at)) for at in (NOW, later(1))] == [
        False,
        True,
    ]
    assert [one.name for one in await lease(store, 1, later(1))] == ["account.locked"]
    assert [one.name for one in await lease(store, 2, later(1))] == ["ticket.opened", "account.locked"]


async def test_an_attempt_is_taken_back_unless_an_operator_decided(store):
    await stage(store, "ticket.opened", "ticket.opened")
    mails, operator = await lease(store), Operator("ana")
    for one in mails:
        await settle(store, one, "refused")
    await store.write(lambda tx: outbox.discard(tx, mails[1].no, operator=operator, reason="Wrong.", now=NOW))
    await store.write(
        lambda tx: outbox.undo_attempts(tx, [SendingOutcome(one.no, "due", 0, later(60), "554") for one in mails])
    )
    assert await lease(store) == []
    assert [(one.no, one.attempts) for one in await lease(store, at=later(60))] == [(mails[0].no, 0)]


@pytest.mark.parametrize("result", ["due", "refused"])
async def test_solved_is_not_sent_without_its_alert(store, result):
    await tell(store, "now")
    await settle(store, *await lease(store), result, later(600))
    await tell(store, "over")
    assert [await lease(store), await lease(store, at=later(600))] == [[], []]
    assert await states(store) == ["discarded" if result == "due" else result, "discarded"]


async def test_solved_waits_for_an_alert_that_is_on_its_way(store):
    await tell(store, "now")
    (alert,) = await lease(store)
    await tell(store, "over")
    assert await lease(store) == []
    await settle(store, alert, "sent")
    assert [one.facts for one in await lease(store, at=later(60))] == [{"state": "over"}]


async def test_of_one_need_only_the_newest_mail_is_sent(store):
    await tell(store, "now")
    await settle(store, *await lease(store), "sent")
    await tell(store, "now", need="sweep_missed")
    for state, dedup_key in (("over", 1), ("now", 2), ("over", 2)):
        await tell(store, state, dedup_key)
    await lease(store)
    assert await states(store) == ["sent", "claimed", "discarded", "discarded", "claimed"]
    discarded = [row for row in await store.read(outbox.list_messages) if row["state"] == "discarded"]
    assert ["newer email" in row["reply"] for row in discarded] == [True, True]

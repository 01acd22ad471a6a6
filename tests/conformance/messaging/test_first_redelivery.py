"""After one crash, messages still share a transaction. After two, each runs alone."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import timedelta

import pytest

from messages.account import AccountReinstated, AccountSuspended
from messages.codec import encode
from store.messaging import inbox
from store.operations import message_history
from tests.helpers import people
from tests.helpers.databases import rows
from tests.helpers.late_messages import ADMINISTRATOR, START, LateMessageOffice
from tests.helpers.site import example_ticket
from workers.broker.delivery_buffer import Delivered
from workers.broker.topology import DELIVERY_LIMIT
from workers.consumer.quarantine import Quarantine, to_deliveries

ABOUT_DOCTOR = {"account_id": "doctor", "administrator": ADMINISTRATOR, "reason": "The board has decided."}
SUSPEND, REINSTATE = AccountSuspended(ground="other", **ABOUT_DOCTOR), AccountReinstated(**ABOUT_DOCTOR)


class Crash(BaseException):
    pass


@pytest.fixture
def office(store):
    with ThreadPoolExecutor(1) as threads:
        yield LateMessageOffice(store, threads)


def build_deliveries(messages, count, *, is_redelivered=True):
    batch = []
    for message_id, message in messages.items():
        body, content_type = encode(message)
        properties = {"message_id": message_id, "user_id": "portal", "content_type": content_type}
        if count is not None:
            properties["headers"] = {"x-delivery-count": count}
        batch.append(Delivered(0, is_redelivered, message.kind, properties, body))
    return [replace(one, envelope=replace(one.envelope, sent_at=START)) for one in to_deliveries(batch)]


async def deliver(office, messages, count, **options):
    """Return how many transactions have stored outcomes."""
    commits = []
    await Quarantine(replace(office.processor, count=commits.append)).process(
        build_deliveries(messages, count, **options)
    )
    return len(commits)


async def trace(office, message_id):
    (story,) = await office.store.read(lambda tx: message_history.trace(tx, message_id))
    return [attempt.outcome for attempt in story.attempts]


def tickets(names):
    return {name: example_ticket(name) for name in names}


@pytest.mark.parametrize(("count", "commits"), [(1, 1), (2, 3), (0, 3), (None, 3), ("1", 3), (DELIVERY_LIMIT, 3)])
async def test_only_a_first_redelivery_is_shared_and_the_order_and_the_trace_remain(office, count, commits):
    assert await deliver(office, tickets("c"), 2, is_redelivered=False) == 1
    assert await deliver(office, tickets("cba"), count) == commits
    assert await rows(office.store, "SELECT ticket_id FROM tickets ORDER BY no") == [("c",), ("b",), ("a",)]
    assert [await trace(office, name) for name in "cb"] == [["done"], ["redelivered", "done"]]


async def test_a_shared_attempt_deletes_the_counter_of_another_copy(office):
    (delivery,) = build_deliveries(tickets("a"), 1)
    await office.store.write(lambda tx: inbox.set_attempts(tx, delivery.envelope, 1))
    await deliver(office, tickets("ab"), 1)
    assert await rows(office.store, "SELECT * FROM attempts") == []


async def test_shared_decisions_keep_their_order_but_undo_no_later_withdrawal(office):
    await people.open_account(office.store, "doctor")
    office.now += timedelta(minutes=1)
    assert await deliver(office, {"a": SUSPEND, "b": REINSTATE}, 1) == 1
    assert await rows(office.store, "SELECT state FROM accounts") == [("active",)]
    await office.accept(SUSPEND)
    assert await deliver(office, {"c": REINSTATE, "d": REINSTATE}, 1) == 1
    assert [(await office.reply(name)).code for name in "cd"] == ["superseded"] * 2
    assert await rows(office.store, "SELECT state FROM accounts") == [("suspended",)]


async def test_three_poison_messages_leave_their_neighbors_within_the_delivery_limit(office, monkeypatch):
    prepare = type(office.processor).prepare

    async def crash_at_capitals(processor, attempt):
        for envelope in attempt.envelopes:
            is_new = await office.store.read(lambda tx, key=envelope.key: inbox.find_message(tx, *key)) is None
            if envelope.message_id.isupper() and is_new:
                raise Crash
        return await prepare(processor, attempt)

    monkeypatch.setattr(type(office.processor), "prepare", crash_at_capitals)
    for count in range(DELIVERY_LIMIT):
        with pytest.raises(Crash):
            await deliver(office, tickets("aXbYZc"), count, is_redelivered=count > 0)
    await deliver(office, tickets("aXbYZc"), DELIVERY_LIMIT)
    assert await rows(office.store, "SELECT message_id FROM dead_letters ORDER BY no") == [("X",), ("Y",), ("Z",)]
    assert await rows(office.store, "SELECT ticket_id FROM tickets ORDER BY no") == [("a",), ("b",), ("c",)]

"""A quick request overtakes the office's reports, and each message is acknowledged only after its own commit."""

import asyncio
import time
from collections import defaultdict
from unittest.mock import AsyncMock, Mock

import pytest

from messages.answer_sealing import make_key, public_part
from messages.codec import encode
from messages.errors import BrokerAway, StoreAway
from messages.list import ListRequested
from tests.helpers.contexts import quick_vault
from tests.helpers.site import until
from workers.broker.delivery_buffer import Delivered, DeliveryBuffer
from workers.consumer import queue_consumer
from workers.consumer.queue_consumer import ConsumerSettings, QueueConsumer
from workers.consumer.slow_requests import is_slow_request

VAULT = quick_vault()


def request_list(name, *, is_sealed=True):
    body, _ = encode(ListRequested(list=name, administrator="a@example.org", answer_key=public_part(make_key())))
    headers = {"sealed_with": VAULT.sealing_key.key_id} if is_sealed else {}
    body = VAULT.sealing_key.seal_bytes(body) if is_sealed else body
    return Delivered(1, False, "list.requested", {"message_id": "m1", "headers": headers}, body)


@pytest.mark.parametrize(
    ("delivered", "is_slow"),
    [
        (request_list("today"), True),
        (request_list("today", is_sealed=False), True),
        (request_list("terms"), False),
        (request_list("today")._replace(body=b"damaged"), False),
        (Delivered(1, False, "history.user_audited", {}, b""), True),
        (Delivered(1, False, "history.requested", {"type": "history.activity_requested"}, b""), True),
        (Delivered(1, False, "history.requested", {}, b""), False),
    ],
)
def test_which_requests_are_slow(delivered, is_slow):
    assert is_slow_request(delivered, VAULT) is is_slow


class Worker:
    """A consumer with a simulated channel. A message's routing key says whether it is slow."""

    def __init__(self):
        self.running, self.committed, self.acknowledged = set(), [], []
        self.may_end = defaultdict(asyncio.Event)
        self.failing = set()
        settings = ConsumerSettings("pmp.history", is_slow=lambda delivery: delivery.routing_key == "slow")
        self.consumer = QueueConsumer("amqp://nobody", settings, self._handle, AsyncMock(machine="app1:1"))
        self.buffer = DeliveryBuffer(1000)
        channel = AsyncMock(close_callbacks=set())
        channel.get_underlay_channel.return_value = AsyncMock(basic_ack=self._acknowledge)
        connection = Mock(close_callbacks=set(), channel=AsyncMock(return_value=channel))
        self.close = lambda: [on_close() for on_close in connection.close_callbacks]
        self.consuming = asyncio.create_task(self.consumer._consume(connection, self.buffer))

    def deliver(self, *routing_keys, is_redelivered=False):
        for routing_key in routing_keys:
            self.buffer.take(Delivered(self.buffer.taken + 1, is_redelivered, routing_key, {}, b"{}"))

    async def _handle(self, batch):
        tags = {delivery.tag for delivery in batch}
        if tags & self.failing:
            raise StoreAway("The database is down.")
        self.running |= tags
        if batch[0].routing_key == "slow":
            await self.may_end[batch[0].tag].wait()
        self.running -= tags
        self.committed += sorted(tags)

    async def _acknowledge(self, tag, *, multiple):
        self.acknowledged += range(1, tag + 1) if multiple else [tag]
        assert set(self.acknowledged) <= set(self.committed)


async def test_two_slow_messages_run_beside_the_quick_ones_and_a_stop_waits_for_all():
    worker = Worker()
    worker.deliver("slow", "quick", "slow", "slow", "quick")
    await until(lambda: (worker.acknowledged, worker.running) == ([2, 5], {1, 3}), "the quick ones are answered")
    assert not worker.consumer._lanes.is_idle
    worker.consumer.stop()
    for tag in (3, 4, 1):
        assert not worker.consuming.done()
        worker.may_end[tag].set()
        await until(lambda tag=tag: worker.acknowledged[-1] == tag, "it is acknowledged")
    await worker.consuming
    assert worker.consumer._lanes.is_idle


async def test_every_batch_that_an_outage_interrupted_is_committed_before_the_next_connection():
    worker = Worker()
    worker.failing = {1, 2, 4}
    worker.deliver("slow", "slow", "quick")
    await until(lambda: worker.acknowledged == [3], "the quick one is answered")
    worker.deliver("quick")
    await until(lambda: worker.consumer._lanes._main_lane.uncommitted_batch, "the outage is noticed")
    worker.close()
    with pytest.raises(BrokerAway):
        await worker.consuming
    worker.failing = set()
    for tag in (1, 2):
        worker.may_end[tag].set()
    assert await worker.consumer._lanes.commit_interrupted_batches(asyncio.Event())
    assert (sorted(worker.committed), worker.acknowledged) == ([1, 2, 3, 4], [3])


async def test_a_careful_consumer_keeps_its_subscription_until_the_redeliveries_end(monkeypatch):
    monkeypatch.setattr(queue_consumer, "_CAREFUL_SECONDS", 0.02)
    worker = Worker()
    worker.consumer._carefulness.is_on = True
    ends_at = time.monotonic() + 0.08
    while time.monotonic() < ends_at:
        worker.deliver("quick", is_redelivered=True)
        await asyncio.sleep(0)
    assert worker.consumer._carefulness.is_on
    await worker.consuming
    assert (worker.consumer._carefulness.is_on, len(worker.acknowledged)) == (False, worker.buffer.taken)

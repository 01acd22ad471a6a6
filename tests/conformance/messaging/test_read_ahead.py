"""A program that uses the released read-ahead cache still gives each message its own outcome."""

import gzip
import json
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from handlers.program.publishers import Publishers
from messages.codec import Limits, decode
from store.dispensing import publishers
from tests.helpers.databases import rows
from tests.helpers.records import NOW, PROGRAMME, record
from workers._legacy import ReadAhead
from workers.broker.delivery_buffer import Delivered, DeliveryBuffer
from workers.consumer import processor
from workers.consumer.attempt import Attempt

pytestmark = pytest.mark.concurrent

KIND = "dispensation.record_submitted"


def sent(name, body=None, *, sender="gateway", redelivered=False, **properties):
    body = body or json.dumps(record(name)).encode()
    return Delivered(0, redelivered, KIND, {"message_id": name, "user_id": sender} | properties, body)


class Worker:
    def __init__(self, store, threads):
        programme = replace(PROGRAMME, publishers=Publishers({"gateway": [KIND]}))
        self.store, self.waiting, self.decoded = store, [], []
        self._processor = processor.Processor(store, programme, lambda: NOW, threads, Limits())
        self._ahead = ReadAhead(lambda: self.waiting)

    def decode(self, envelope, limits, **options):
        self.decoded.append(envelope.message_id)
        return decode(envelope, limits, **options)

    async def process(self, batch, waiting=()):
        """Return the ids of the messages that were decoded meanwhile."""
        self.waiting, self.decoded = waiting, []
        with self._ahead.batch(batch) as envelopes:
            self.cached = [envelope.message_id for envelope in envelopes if self._ahead.message_of(envelope)]
            await self._processor.process(Attempt(envelopes, NOW))
            self._ahead.read(self._processor._decode)
        return self.decoded

    async def stored(self):
        found = await rows(self.store, "SELECT prescription_number FROM dispensations ORDER BY seq")
        return [number for (number,) in found]


@pytest.fixture
async def worker(open_store, monkeypatch):
    with ThreadPoolExecutor(1) as threads:
        made = Worker(await open_store(), threads)
        monkeypatch.setattr(processor, "decode", made.decode)
        yield made


async def test_a_waiting_message_is_cached_and_takes_effect_in_its_own_batch(worker):
    later = [sent("3"), sent("bad", b"{"), sent("4")]
    assert await worker.process([sent("1"), sent("2")], later) == ["1", "2", "3", "bad", "4"]
    assert await worker.stored() == ["1", "2"]

    await worker.process(later)
    assert worker.cached == ["3", "4"]
    assert await worker.stored() == ["1", "2", "3", "4"]
    assert await rows(worker.store, "SELECT code FROM dead_letters") == [("not_json",)]


async def test_what_may_be_harmful_is_not_read_ahead(worker):
    later = [
        sent("again", redelivered=True),
        sent("large", b" " * 5000),
        sent("packed", gzip.compress(b"{}"), content_encoding="gzip"),
        sent("foreign", sender="stranger"),
    ]
    assert await worker.process([sent("1"), sent("2")], later) == ["1", "2"]


async def test_another_delivery_with_the_same_id_and_tag_keeps_its_own_content(worker):
    await worker.process([sent("1"), sent("2")], [sent("3")])
    await worker.process([sent("3", json.dumps(record("other")).encode())])
    assert await worker.stored() == ["1", "2", "other"]


async def test_a_sender_who_was_removed_meanwhile_is_refused(worker, monkeypatch):
    added = {"pharmacy"}

    async def active_among(tx, asked):
        return added & asked

    monkeypatch.setattr(publishers, "select_active", active_among)
    later = [sent("3", sender="pharmacy")]
    assert "3" in await worker.process([sent("1", sender="pharmacy"), sent("2")], later)
    added.clear()
    await worker.process(later)
    assert await worker.stored() == ["1", "2"]


def test_peeking_takes_nothing_and_leaves_out_bodies_on_the_disk():
    buffer = DeliveryBuffer(held_bytes_max=0)
    for tag, body in enumerate([b"a", b"b" * 5000, b"c", b"d"]):
        buffer.take(Delivered(tag, False, KIND, {}, body))
    assert ([one.body for one in buffer.peek(3)], buffer.qsize()) == ([b"a", b"c"], 4)
    buffer.close()

"""Process the messages in the journal again, after a database was restored from a backup.

Each message runs at the time when it was sent. So a pharmacy's report is not late, and a password is not older than its owner
thinks. The inbox recognises what the backup already has.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from itertools import groupby
from typing import Final

import aio_pika
from aio_pika.exceptions import PublishError

from messages.envelope import Envelope
from store.messaging import inbox
from workers.broker.connection import connected, kind_of, to_envelope
from workers.broker.delivery_buffer import Delivered
from workers.broker.topology import JOURNAL
from workers.consuming.processor import Processor
from workers.consuming.quarantine import Delivery, Quarantine
from workers.consuming.queue_consumer import ConsumerSettings, QueueConsumer
from workers.runtime.service_loop import Failures

END: Final = "journal.end"
"""The type of a message that marks the end. A stream itself never ends."""
_KEPT = timedelta(days=8)
"""The journal has no older message."""


@dataclass(slots=True)
class Replay:
    """Reads the journal up to its present end.

    Args:
        processor: processes the messages that are new to the store.
        amqp_url: the broker with the journal.
        machine: the name of this process.
        is_careful: run each message alone, because one of them may have ended the last replay.
    """

    processor: Processor
    amqp_url: str
    machine: str
    is_careful: bool = False
    read: int = 0
    new: int = 0
    _at: datetime = field(init=False)
    """The time at which the present messages run."""
    _place: dict[str, datetime | str | int] = field(default_factory=dict)
    """Where the stream is read. After a lost connection, this is behind the last batch."""
    _end: str = ""
    _quarantine: Quarantine = field(init=False)
    _consumer: QueueConsumer = field(init=False)

    def __post_init__(self) -> None:
        self._at = self.processor.clock()
        self._quarantine = Quarantine(replace(self.processor, clock=lambda: self._at))

    async def run(self, since: datetime | None) -> bool:
        """Process everything since a moment, or the whole journal. Return False if there is no journal.

        Raises:
            BrokerAway: RabbitMQ does not answer.
        """
        self._end = f"{self.machine} {self.processor.clock().isoformat()}"
        self._place["x-stream-offset"] = since or "first"
        async with connected(self.amqp_url, 10.0) as connection, connection.channel(on_return_raises=True) as channel:
            end = aio_pika.Message(b"", type=END, message_id=self._end, delivery_mode=aio_pika.DeliveryMode.PERSISTENT)
            try:
                await channel.default_exchange.publish(end, JOURNAL)
            except PublishError:
                return False
        settings = ConsumerSettings(
            JOURNAL,
            arguments=self._place,
            watch_seconds=86_400,  # RabbitMQ counts no consumers of a stream
            body_bytes_max=lambda said, key: self.processor.limits.body_bytes_max(kind_of(said, key)),
        )
        failures = Failures(self.processor.store, self.processor.clock, self.machine)
        self._consumer = QueueConsumer(self.amqp_url, settings, self._handle, failures)
        await self._consumer.run()
        return True

    async def _handle(self, batch: Sequence[Delivered]) -> None:
        envelopes = [to_envelope(one) for one in batch]
        if any((one.kind, one.message_id) == (END, self._end) for one in envelopes):
            self._consumer.stop()
        sent = [one for one in envelopes if one.kind != END]
        new = await self.processor.store.read(lambda tx: inbox.unknown(tx, sent))
        for _, minute in groupby(new, lambda one: one.sent_at and one.sent_at.replace(second=0)):
            group = list(minute)
            self._at = self._time_of(group[-1])
            await self._quarantine.process([Delivery(one, self.is_careful) for one in group])
        self.read += len(sent)
        self.new += len(new)
        self._place["x-stream-offset"] = batch[-1].properties["headers"]["x-stream-offset"] + 1

    def _time_of(self, envelope: Envelope) -> datetime:
        """Return when a message was sent. Without a time it runs with the one before it. Nobody can choose a time far away."""
        now = self.processor.clock()
        return self._at if envelope.sent_at is None else min(max(envelope.sent_at, now - _KEPT), now)

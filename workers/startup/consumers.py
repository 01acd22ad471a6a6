"""Build the RabbitMQ consumers of a worker.

Interactive consumers handle messages for which a user waits. Bulk consumers handle pharmacies' files and imports. Submissions
are queued fairly by sender: they are first moved to a backlog table, from which each sender gets a batch in rotation.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, nullcontext
from dataclasses import dataclass, field, replace
from itertools import groupby
from typing import Any

from messages.message import families
from store.messaging.dead_letters import Reason
from workers.backlog.intake import Intake
from workers.backlog.report_consumer import ReportConsumer
from workers.backlog.sender_batches import LEASE_SECONDS, SenderBatches
from workers.broker.connection import get_kind, to_envelope
from workers.broker.delivery_buffer import Delivered
from workers.broker.topology import DEAD, FILES, LOGINS, SHARED_QUEUES, UNROUTED, find_queue, map_family_queues
from workers.consumer.attempt import Attempt, Dead
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Quarantine, to_deliveries
from workers.consumer.queue_consumer import ConsumerSettings, QueueConsumer
from workers.consumer.slow_requests import QUEUES_WITH_SLOW_REQUESTS, is_slow_request
from workers.infrastructure.process import Watchdog
from workers.infrastructure.service_loop import FailureTracker, WakeSignal
from workers.settings import Settings

RECORDS_QUEUE = "pmp.dispensation"
"""The queue of dispensation messages, as opposed to whole files."""
_IMPORTS = "pmp.import"
BULK_QUEUES = (FILES, _IMPORTS)
_STORED_AT_ONCE_BYTES = 4 * 1024 * 1024
"""Files go into the backlog in larger batches than they are processed in, so that the queue is emptied first."""
_SLOW_QUEUES = frozenset({FILES, LOGINS, "pmp.account", "pmp.registration", "pmp.history"})
_SLOW_PREFETCH = 16
"""The prefetch count for files, passwords and patient reports. A transaction takes half of it, which is eight messages.
A password takes 0.1 s to hash, on a busy machine 1 s. With so few, replies come soon, and no batch reaches the time limit."""
_SLOW_BYTES = 8 * 1024 * 1024
"""A file may have 15 MiB. Above this limit further bodies wait on the disk."""
_DEAD_LETTER_PREFETCH = 50
"""Dead letters are rare, but may be large, so their batches are small."""
_REMOVAL_TEXTS = {
    "expired": "The message expired in its queue before it was processed. Senders must not set the property expiration.",
    "maxlen": "RabbitMQ removed the message because its queue was full. Check the queue's policy with `pmp doctor`.",
    "rejected": "A client other than a worker took the message from its queue, and rejected it.",
}
"""RabbitMQ's reasons for moving a message to the queue of dead letters, other than the delivery limit."""


def _explain_dead(delivered: Delivered) -> Dead:
    """Return why RabbitMQ gave up on a message. Only the first entry of ``x-death`` counts, because it is the newest.

    The others can come from the sender's own delay queue.
    """
    match (delivered.properties.get("headers") or {}).get("x-death"):
        case [{"reason": str(reason)}, *_] if reason in _REMOVAL_TEXTS:
            return Dead(Reason("removed_from_queue", _REMOVAL_TEXTS[reason]), origin="broker")
    text = "The worker stopped too many times while processing this message."
    return Dead(Reason("delivery_limit", text), origin="broker")


def _explain_unrouted(delivered: Delivered) -> Dead:
    """Return why no queue got a message. If one should have, the site is at fault, and an operator can replay the message."""
    queue = find_queue(delivered.routing_key)
    if queue == UNROUTED:
        text = "No queue accepts this message type. Check the type property and the routing key."
        return Dead(Reason("unknown_kind", text, field="type", is_senders_mistake=True), origin="unrouted")
    return Dead(Reason("not_routed", f"The queue {queue} or one of its bindings was missing."), origin="unrouted")


@dataclass(slots=True)
class ConsumerBuilder:
    """Builds consumers that share a processor."""

    settings: Settings
    processor: Processor
    watchdog: Watchdog
    large_job: AbstractAsyncContextManager[None] = field(default_factory=nullcontext)
    """A lock that is held for each large file and each batch of an import."""
    machine: str | None = None
    """The name under which failures are stored, if it is not this process's own."""
    backlog_signal: WakeSignal | None = None
    """Is sent while the backlog has messages."""
    _quarantine: Quarantine = field(init=False)
    """Wraps the processor, and isolates a message that may have crashed a worker."""
    _failures: FailureTracker = field(init=False)

    def __post_init__(self) -> None:
        self._quarantine = Quarantine(self.processor, limit=self.watchdog.limit)
        self._failures = FailureTracker(
            self.processor.store, self.processor.clock, self.machine or self.settings.machine
        )

    def interactive(self, wake_backlog: Callable[[], None]) -> list[QueueConsumer]:
        """Return the consumers of all queues except the bulk queues, including those for dead letters and unrouted messages."""
        # A family is the first word of a message type, such as ``ticket``. Each has one or more queues.
        all_queues = {queue for family in families() for queue in map_family_queues(family)}
        queues = all_queues - {RECORDS_QUEUE, *BULK_QUEUES}
        return [
            *(self._build_consumer(self._build_settings(queue), self._process) for queue in sorted(queues)),
            self.build_submission_consumer(RECORDS_QUEUE, turns=None, wake_backlog=wake_backlog),
            self._build_dead_letter_consumer(DEAD, _explain_dead),
            self._build_dead_letter_consumer(UNROUTED, _explain_unrouted),
        ]

    def bulk(self) -> list[QueueConsumer]:
        """Return the consumers of files and imports. The former also processes its backlog."""

        async def process_import(batch: Sequence[Delivered]) -> None:
            async with self.large_job:
                await self._process(batch)

        return [
            self.build_submission_consumer(FILES, self.turns(FILES)),
            self._build_consumer(self._build_settings(_IMPORTS), process_import),
        ]

    def turns(self, queue: str) -> SenderBatches:
        """Return the object that processes a queue's backlog, one sender's batch at a time."""
        lease_seconds = min(self.settings.lease_seconds, LEASE_SECONDS)
        return SenderBatches(
            self._quarantine,
            queue,
            messages_max=self._build_settings(queue).batch_max,
            lease_seconds=lease_seconds,
            large_job=self.large_job,
            due_signal=self.backlog_signal,
        )

    def build_submission_consumer(
        self, queue: str, turns: SenderBatches | None, wake_backlog: Callable[[], None] = lambda: None
    ) -> ReportConsumer:
        """Return the consumer of a queue of pharmacy submissions.

        With ``turns``, it also processes the queue's backlog. Without, it calls ``wake_backlog`` so that another worker does.
        """
        consumer_settings = self._build_settings(queue)
        if queue == FILES:
            consumer_settings = replace(consumer_settings, batch_bytes=_STORED_AT_ONCE_BYTES)
        intake = Intake(self.processor, queue, process=self._quarantine.process, wake=wake_backlog)
        return ReportConsumer(
            self.settings.amqp_url.get_secret_value(), consumer_settings, intake, turns, self._failures
        )

    def _build_dead_letter_consumer(self, queue: str, explain: Callable[[Delivered], Dead]) -> QueueConsumer:
        """Return a consumer that stores every message as a dead letter, with the reason that ``explain`` gives."""

        async def store(batch: Sequence[Delivered]) -> None:
            for dead, deliveries in groupby(batch, explain):
                envelopes = [to_envelope(delivered) for delivered in deliveries]
                # With ``is_counted``, any stored count of the message's earlier attempts is deleted with this outcome.
                attempt = Attempt(envelopes, received_at=self.processor.clock(), is_counted=True)
                await self.processor.store_decision(attempt, dead)

        return self._build_consumer(replace(self._build_settings(queue), prefetch=_DEAD_LETTER_PREFETCH), store)

    def _process(self, batch: Sequence[Delivered]) -> Awaitable[None]:
        return self._quarantine.process(to_deliveries(batch))

    def _build_consumer(
        self, consumer_settings: ConsumerSettings, handle: Callable[[Sequence[Delivered]], Awaitable[None]]
    ) -> QueueConsumer:
        return QueueConsumer(self.settings.amqp_url.get_secret_value(), consumer_settings, handle, self._failures)

    def _build_settings(self, queue: str) -> ConsumerSettings:
        consumer_settings = ConsumerSettings(
            queue,
            self.settings.prefetch,
            body_bytes_max=self._find_body_limit,
            is_ordered=queue not in SHARED_QUEUES,
            is_sampled=True,
            is_slow=self._is_slow if queue in QUEUES_WITH_SLOW_REQUESTS else None,
        )
        if queue in _SLOW_QUEUES:
            return replace(consumer_settings, prefetch=_SLOW_PREFETCH, held_bytes=_SLOW_BYTES)
        return consumer_settings

    def _is_slow(self, delivered: Delivered) -> bool:
        return is_slow_request(delivered, self.processor.programme.vault)

    def _find_body_limit(self, properties: Mapping[str, Any], routing_key: str) -> int:
        return self.processor.limits.body_bytes_max(get_kind(properties, routing_key))

"""Find the queues that are bound to the events, and report those whose events have waited too long.

RabbitMQ does not tell the age of a quorum queue's oldest message. But if a queue holds 150 events, and only 149 that match its
patterns were published in the last hour, at least one is older. That holds whether its reader is gone, hangs or is too slow.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta

from handlers.operations.alert_keys import AlertKey
from messages.errors import PmpError
from store.messaging import outbox
from workers.broker.event_patterns import matches_event
from workers.broker.management import Management
from workers.broker.queue_depths import Depth
from workers.broker.topology import EVENTS
from workers.infrastructure.service_loop import FailureTracker

_WAIT_MAX = timedelta(hours=1)
"""This outlasts a portal's deployment or restart."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Subscriber(Depth):
    """A queue that is bound to the events. A count is None if RabbitMQ did not give it."""

    patterns: tuple[str, ...]

    def is_late(self, recent_counts: Mapping[str, int]) -> bool:
        """Return whether it holds more events than it has recently got. ``recent_counts`` has all recent events, by name."""
        received = sum(
            count
            for kind, count in recent_counts.items()
            if any(matches_event(pattern, kind) for pattern in self.patterns)
        )
        return (self.depth or 0) > received


async def list_subscribers(management: Management) -> Sequence[Subscriber]:
    """Return the subscribers by name. Raises the errors of ``Management.ask``."""
    patterns = defaultdict[str, list[str]](list)
    for binding in await management.list_queue_bindings():
        if binding.exchange == EVENTS:
            patterns[binding.queue].append(binding.routing_key)
    queues = await management.queues() if patterns else ()
    return [
        Subscriber(
            queue.name,
            # A stream keeps the events that were read, so its length does not say how many are waiting.
            depth=queue.messages if queue.is_counted and queue.type != "stream" else None,
            consumers=queue.consumers,
            patterns=tuple(sorted(patterns[queue.name])),
        )
        for queue in sorted(queues, key=lambda queue: queue.name)
        if queue.name in patterns
    ]


async def try_listing_subscribers(management: Management | None) -> Sequence[Subscriber] | None:
    """Return the subscribers, or None if they are unknown because the management API is not configured or has failed."""
    try:
        return None if management is None else await list_subscribers(management)
    except PmpError:
        return None


async def check_subscribers(management: Management, failures: FailureTracker) -> int:
    """Report the subscribers that are late. Return 0, so that the service loop sleeps."""
    component = AlertKey("events_unread", machine=failures.machine).text
    subscribers = await try_listing_subscribers(management)
    if subscribers is None:
        await failures.keep(component)
        return 0
    names = ""
    if any(subscriber.depth for subscriber in subscribers):
        # The events are counted after the queues, so that one that is published in between cannot look old.
        recent_counts = await failures.store.read(lambda tx: outbox.count_events(tx, failures.clock() - _WAIT_MAX))
        names = ", ".join(subscriber.name for subscriber in subscribers if subscriber.is_late(recent_counts))
    await failures.report(component, f"Events have waited for over an hour in {names}" if names else None)
    return 0

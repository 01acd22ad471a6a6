"""Pause the replies to a queue that is full, so that they do not crowd out the replies to other queues."""

from collections import defaultdict
from collections.abc import Callable, Collection, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

import structlog

from store.messaging.outbox import Channel, LeasedMessage

log = structlog.get_logger("pmp.sending")

_PAUSE_SECONDS_FIRST = 1.0
_PAUSE_SECONDS_MAX = 60.0  # When a queue has room again, its replies arrive within a minute.


class _Destination(NamedTuple):
    channel: Channel
    name: str


class _Pause(NamedTuple):
    seconds: float
    until: datetime


class QueuePauses:
    """The destinations that were full at their last message. A pause doubles for as long as the queue accepts nothing."""

    def __init__(self, clock: Callable[[], datetime]) -> None:
        self._clock = clock
        self._pauses: dict[_Destination, _Pause] = {}

    def list_paused(self, channel: Channel, now: datetime) -> list[str]:
        """Return the destinations for which nothing may be leased now."""
        return [
            destination.name
            for destination, pause in self._pauses.items()
            if destination.channel == channel and now < pause.until
        ]

    def update(self, published: Sequence[LeasedMessage], *, without_room: Collection[int]) -> None:
        """Begin or end the pause of each destination of a batch. ``without_room`` has the rows that met a full queue."""
        was_full: dict[_Destination, list[bool]] = defaultdict(list)
        for message in published:
            was_full[_Destination(message.channel, message.destination)].append(message.no in without_room)
        for destination, results in was_full.items():
            previous_pause = self._pauses.pop(destination, None)
            if not any(results):
                continue
            if previous_pause and all(results):
                seconds = min(previous_pause.seconds * 2, _PAUSE_SECONDS_MAX)
            else:
                seconds = _PAUSE_SECONDS_FIRST
            self._pauses[destination] = _Pause(seconds, self._clock() + timedelta(seconds=seconds))
            log.warning("queue_is_full", role="publish")

"""What every consumer has: its limits, its controls for stopping and pausing, and the state that the health checks read."""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from workers.broker.delivery_buffer import BodyBytesMax, Delivered
from workers.consumer.stalls import Progress


@dataclass(frozen=True, slots=True)
class ConsumerSettings:
    """The limits of one consumer."""

    queue: str
    prefetch: int = 500
    """The maximum number of unacknowledged messages. With 100 to 500, the next batch is ready in time."""
    held_bytes: int = 2 * 1024 * 1024
    """The memory for unacknowledged bodies. Additional bodies wait on disk. This is enough for two batches."""
    body_bytes_max: BodyBytesMax | None = None
    """Returns the size limit for a message. Of a larger body, only the size, the digest and the beginning are kept."""
    batch_bytes: int = 1024 * 1024
    """A batch is full at this many uncompressed bytes, so a large file gets its own transaction."""
    watch_seconds: float = 30.0
    """How often to ask the broker whether it still knows this consumer."""
    reconnect_seconds: float = 1.0
    """The pause before a new connection."""
    arguments: Mapping[str, Any] = field(default_factory=dict)
    """The arguments of ``basic.consume``, such as the offset in a stream."""
    refusals_max: int | None = None
    """A CLI command gives up after this many consecutive connection failures, or after one failed delivery. A service uses None
    and never gives up."""
    is_ordered: bool = False
    """Whether only one worker at a time reads the queue (``workers.consumer.single_reader``)."""
    is_sampled: bool = False
    """Whether the consumer tracks the queue's watermark. A stream has none."""
    is_slow: Callable[[Delivered], bool] | None = None
    """Selects the messages that later ones may overtake. It must not raise an error."""

    @property
    def batch_max(self) -> int:
        """Return the maximum batch size. It is half the prefetch, so that the next batch can arrive during a commit."""
        return max(1, self.prefetch // 2)


class Consumer(ABC):
    """Takes the messages of one queue until ``stop``."""

    def __init__(self, queue: str) -> None:
        self._queue = queue
        self._stopping = asyncio.Event()
        self._halted = asyncio.Event()
        """Set while this consumer must take nothing: the process stops, or an operator has paused the queue."""
        self.consuming = asyncio.Event()
        """Set while the broker knows this consumer, or while it stands by for another worker."""
        self.deliveries = Progress()
        """The progress of the queue in the broker. The check for stalled queues reads it."""
        self.turns = Progress()
        """The progress of the queue's backlog in the store, if it has one."""
        self.other_readers = 0
        """How many other consumers the queue had at the last check. A standby leaves out the reader, too."""
        self.is_ordered = False
        """Whether only one worker at a time reads the queue."""
        self.is_standing_by = False
        """Whether this consumer waits for another worker to stop reading."""

    @property
    def queue(self) -> str:
        """Return the name of the queue."""
        return self._queue

    @abstractmethod
    async def run(self) -> None:
        """Work until stopped."""

    def stop(self) -> None:
        """Accept no more messages. ``run`` returns when the current ones are finished."""
        self._stopping.set()
        self._halted.set()

    @property
    def is_paused(self) -> bool:
        """Return whether an operator has paused the queue."""
        return self._halted.is_set() and not self._stopping.is_set()

    def pause(self, *, is_paused: bool) -> None:
        """Pause or resume. Messages that were already delivered are still processed, and the others wait in the broker."""
        if is_paused:
            self._halted.set()
        elif not self._stopping.is_set():
            self._halted.clear()


async def until_consuming(consumers: Iterable[Consumer]) -> None:
    """Return when each consumer has begun, unless it is paused."""
    for consumer in consumers:
        if not consumer.is_paused:
            await consumer.consuming.wait()

"""Apply operators' pauses. A *part* is a component that can be paused: a queue, or a service such as sending email."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Final

from store.contract import Store
from store.operations import paused
from workers.consumer.queue_consumer import Consumer

POLL_SECONDS: Final = 5.0
"""How often each process polls the store for pauses."""


@dataclass(slots=True)
class Pauses:
    """Pauses the consumers of this process, and knows the names of all paused parts."""

    store: Store
    consumers: Sequence[Consumer]
    parts: frozenset[str] = frozenset()

    async def run_once(self) -> int:
        """Read the pauses from the store and apply them. Return 0, so that the service loop sleeps."""
        self.parts = frozenset(pause.part for pause in await self.store.read(paused.pauses))
        for consumer in self.consumers:
            consumer.pause(is_paused=consumer.queue in self.parts)
        return 0

    def unless_paused(self, part: str, run_once: Callable[[], Awaitable[int]]) -> Callable[[], Awaitable[int]]:
        """Return a function that does its work only while the part is not paused."""

        async def run() -> int:
            return 0 if part in self.parts else await run_once()

        return run

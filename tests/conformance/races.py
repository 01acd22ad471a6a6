"""Send a message that races with another transaction."""

from collections.abc import Callable

from handlers.outcomes import Outcome
from messages.message import Message
from store.contract import Conflict
from tests.unit.handlers.bench import HandlerBench


async def settled(bench: HandlerBench, message: Callable[[], Message]) -> Outcome:
    """Handle a message, and again after each conflict, as the main path does."""
    for _ in range(10):
        try:
            return await bench.send(message())
        except Conflict:
            continue
    raise AssertionError("the race never ends")

"""Let a sweep read outside the write lock, and cut what it wants to write into steps of bounded size."""

from __future__ import annotations

from collections.abc import AsyncIterator
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Final

from handlers.context import Context, Programme
from handlers.sweeps import Change, IntervalSweep, ReadingContext, Sweep, pages_of
from store.contract import Store
from store.engines.reading import NeedsWriter, Reading
from store.messaging.outbox import OutgoingMessage

_MESSAGES_MAX: Final = 200
_CHANGES_MAX: Final = 20
"""Either takes some milliseconds. Smaller steps would spend most of their time on the commit."""


@dataclass(slots=True)
class Step:
    """What one transaction writes. ``now`` is the time that its changes see."""

    now: datetime
    messages: list[OutgoingMessage] = field(default_factory=list)
    changes: list[Change] = field(default_factory=list)
    is_last: bool = False

    async def apply(self, context: Context) -> AsyncIterator[None]:
        """Make the changes and send the messages. This has the form of a sweep's function."""
        context.now = self.now
        context.outgoing += self.messages
        for one in self.changes:
            await one(context)
        yield


async def steps_of(
    sweep: Sweep | IntervalSweep, store: Store, programme: Programme, now: datetime
) -> AsyncIterator[Step]:
    """Run a sweep and yield its steps. It reads on when a step is written, so its memory does not grow with its notices.

    Another run may repeat any step but the last. So a message without a key waits for the last one.
    """
    context = ReadingContext(tx=Reading(store), programme=programme, now=now)
    keyed, unkeyed = list[OutgoingMessage](), list[OutgoingMessage]()
    try:
        async for page in pages_of(sweep, context):
            for one in page:
                (unkeyed if one.key is None else keyed).append(one)
            while len(keyed) > _MESSAGES_MAX:
                yield Step(context.now, messages=keyed[:_MESSAGES_MAX])
                del keyed[:_MESSAGES_MAX]
            while len(context.changes) > _CHANGES_MAX:
                yield Step(context.now, changes=context.changes[:_CHANGES_MAX])
                del context.changes[:_CHANGES_MAX]
    except NeedsWriter:
        yield Step(now, changes=[_in_one_piece(sweep)], is_last=True)
    else:
        yield Step(context.now, keyed + unkeyed, context.changes, is_last=True)


def _in_one_piece(sweep: Sweep | IntervalSweep) -> Change:
    """Return a sweep that writes to ``context.tx`` as one change. Programs written for earlier releases have such sweeps."""

    async def run(context: Context) -> None:
        async for page in pages_of(sweep, replace(context, outgoing=[])):
            context.outgoing += page

    return run

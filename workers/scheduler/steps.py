"""Run a scheduled job's (sweep's) reads outside the write transaction, and split its writes into steps of bounded size."""

from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final

from handlers.context import Context, ProgramSettings
from handlers.sweeps import Change, IntervalSweep, ReadingContext, Sweep, run_in_pages
from store.contract import Store
from store.engines.reading import SnapshotPerQuery
from store.engines.server import identify_server, require_server
from store.messaging.outbox import OutgoingMessage

_MESSAGES_MAX: Final = 200
_CHANGES_MAX: Final = 20
"""Either takes some milliseconds. Smaller steps would spend most of their time on the commit."""


@dataclass(slots=True)
class Step:
    """What one transaction writes: emails and events for the outbox, and functions that change rows."""

    now: datetime
    """The current time, as the changes see it."""
    messages: list[OutgoingMessage] = field(default_factory=list)
    changes: list[Change] = field(default_factory=list)
    is_last: bool = False
    server: str | None = None
    """The database server on which the sweep began to read. None if the step does its own reading."""
    error: Exception | None = None
    """In the last step, why the sweep skipped someone while it was reading."""

    async def apply(self, context: Context) -> AsyncIterator[None]:
        """Make the changes and send the messages. This is a generator, so that it can stand in for a sweep's function."""
        if self.server is not None:
            await require_server(context.tx, self.server)
        context.now = self.now
        context.outgoing += self.messages
        for apply_change in self.changes:
            await apply_change(context)
        yield


async def plan_steps(
    sweep: Sweep | IntervalSweep, store: Store, programme: ProgramSettings, now: datetime
) -> AsyncIterator[Step]:
    """Run a sweep and yield its steps. It continues after each step is written, so that its memory use stays bounded.

    Another run may repeat any step but the last. So a message without a deduplication key waits for the last step.
    """
    # Each query gets its own read-only snapshot. The sweep adds its writes to ``context.changes``, as functions to run later.
    context = ReadingContext(tx=SnapshotPerQuery(store), programme=programme, now=now)
    server = await store.read(identify_server)
    keyed: list[OutgoingMessage] = []
    unkeyed: list[OutgoingMessage] = []
    # A page is a list of the emails and events that the sweep wants to send.
    async for page in run_in_pages(sweep, context):
        keyed += [message for message in page if message.key is not None]
        unkeyed += [message for message in page if message.key is None]
        while len(keyed) > _MESSAGES_MAX:
            yield Step(context.now, messages=keyed[:_MESSAGES_MAX], server=server)
            del keyed[:_MESSAGES_MAX]
        while len(context.changes) > _CHANGES_MAX:
            yield Step(context.now, changes=context.changes[:_CHANGES_MAX], server=server)
            del context.changes[:_CHANGES_MAX]
    yield Step(context.now, keyed + unkeyed, context.changes, is_last=True, server=server, error=context.error)

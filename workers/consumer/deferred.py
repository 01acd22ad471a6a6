"""Process deferred messages when they are due. They wait in the store for a retry, a prerequisite or an operator's replay."""

from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager, nullcontext
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from messages.dispensation import DispensationRecordsSubmitted
from messages.errors import Transient
from messages.message import kinds
from store.messaging import deferred
from store.messaging.deferred import ALL_KINDS, Deferred, KindFilter
from workers.broker.topology import FILES, find_queue
from workers.consumer.attempt import Attempt
from workers.consumer.processor import Processor
from workers.consumer.time_outs import process_or_record_timeout
from workers.infrastructure.lease_renewal import keep_lease

_MESSAGES_MAX = 50
"""One call processes at most this many messages, so that the service loop notices a shutdown."""


def select_bulk_kinds(*, is_wanted: bool) -> KindFilter:
    """Select the files, lists of records and imports, or all other messages.

    The former are retried in a worker's bulk process, because only that one can be ended at the time limit without harm.
    """
    listed = {kind for kind in kinds() if find_queue(kind) == FILES or kind.startswith("import.")}
    return KindFilter({*listed, DispensationRecordsSubmitted.kind}, is_wanted)


@dataclass(slots=True)
class DeferredProcessor:
    """Processes due messages. It leases one at a time, so a message that crashes the process costs no other an attempt."""

    processor: Processor
    lease_seconds: float
    limit: Callable[[], AbstractContextManager[None]] = nullcontext
    """The time limit of one attempt (``workers.infrastructure.process.Watchdog``)."""
    kinds: KindFilter = field(default=ALL_KINDS, kw_only=True)
    large_job: AbstractAsyncContextManager[None] = field(default_factory=nullcontext, kw_only=True)
    """Entered for each message, before its lease and its time limit begin."""
    messages_max: int = field(default=_MESSAGES_MAX, kw_only=True)
    _leased: Deferred | None = None
    """The message that a store outage interrupted. Its attempt continues when the store is available again."""

    async def run_once(self) -> int:
        """Process what is due, and return the number of messages.

        Raises:
            StoreAway: the attempt continues with the next call. After any other error the attempt is lost.
        """
        for processed in range(self.messages_max):
            async with self.large_job:
                if not await self._process_next():
                    return processed
        return self.messages_max

    async def _process_next(self) -> bool:
        message = self._leased or await self._lease()
        self._leased = None
        if message is None:
            return False
        store = self.processor.store
        try:
            async with keep_lease(
                store, self.lease_seconds, lambda tx: deferred.renew(tx, message, self._lease_ends_at())
            ):
                with self.limit():
                    await self._process(message)
        except Transient:
            self._leased = message
            raise
        return True

    def _lease_ends_at(self) -> datetime:
        return self.processor.clock() + timedelta(seconds=self.lease_seconds)

    async def _process(self, message: Deferred) -> None:
        # ``handed_in_at`` is when the message was first received, and ``number`` counts its attempts, including this one.
        attempt = Attempt(
            [message.envelope], received_at=message.handed_in_at, number=message.attempts, deferred=message
        )
        # A database timeout is stored as a failure of this message, and is not raised as an outage.
        await process_or_record_timeout(self.processor, attempt)

    async def _lease(self) -> Deferred | None:
        now = self.processor.clock()
        until = now + timedelta(seconds=self.lease_seconds)
        due = await self.processor.store.write(
            lambda tx: deferred.lease(tx, now=now, leased_until=until, limit=1, kinds=self.kinds)
        )
        return due[0] if due else None

"""Determine up to when a reply includes all submitted records, and whether the reader must be warned (rule 90)."""

from datetime import datetime
from typing import NamedTuple

from store.contract import Transaction
from store.operations.clocks import is_from_future
from store.operations.waiting import USUAL_WAIT_MAX, waiting_since


class Completeness(NamedTuple):
    """How up to date the data in a reply is."""

    complete_to: datetime
    """Records that were received at or after this time may be missing."""
    is_doubtful: bool
    """Whether the reader must be warned about that."""

    @property
    def missing_from(self) -> datetime | None:
        """Return ``complete_to`` if the reader must be warned, and otherwise None."""
        return self.complete_to if self.is_doubtful else None


async def assess_completeness(tx: Transaction, unsearched_from: datetime | None, now: datetime) -> Completeness:
    """Check what is waiting in the backlog and in RabbitMQ. ``unsearched_from`` is set if a search skipped accepted records."""
    waiting = await waiting_since(tx)
    complete_to = min(timestamp for timestamp in (now, unsearched_from, waiting.since) if timestamp is not None)
    is_wait_unknown = waiting.since is not None and is_from_future(waiting.since, now)  # A clock was wrong.
    is_wait_long = now - complete_to > USUAL_WAIT_MAX
    is_doubtful = unsearched_from is not None or bool(waiting.paused_queues) or is_wait_unknown or is_wait_long
    return Completeness(complete_to, is_doubtful)

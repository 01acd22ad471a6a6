"""Where the messages of an attempt come from: the broker, the table of deferred messages, or the backlog.

A source claims its messages in the inbox, and removes its own rows in the same transaction.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from messages.envelope import Envelope, Key
from store.contract import Store, Transaction
from store.messaging import backlog, deferred, inbox
from store.messaging.backlog import Turn
from store.messaging.deferred import Deferred
from store.messaging.inbox import Claimed
from store.operations import attempt_log
from store.operations.overview import RETRIED


class Source:
    """The broker's first delivery, of which the store knows nothing. The other sources say how they differ from it."""

    lost_attempts = 0
    """How often the process ended during an attempt that the message had to itself."""
    is_first_outcome = True
    """Whether the inbox has no outcome yet. Then the message may skip it, or wait behind earlier ones."""
    follows_failure = True
    """Whether the earlier attempts failed. Otherwise the sender has been told that the message waits."""
    gives_up_at: datetime | None = None
    waits_for: str | None = None
    is_ordered = False

    def received_at_of(self, _key: Key) -> datetime | None:
        """Return when a message arrived, unless all of the attempt arrived together."""
        return None

    async def is_from_before_upgrade(self, _store: Store) -> bool:
        """Tell whether a release without today's sealing of secrets accepted the message."""
        return False

    async def claim(self, tx: Transaction, envelopes: Sequence[Envelope], now: datetime) -> Claimed | None:
        """Reserve the messages in the inbox. Return None if another process has them now."""
        return await inbox.claim_all(tx, envelopes, now) if envelopes else Claimed({})

    async def end_attempt(self, tx: Transaction, key: Key) -> None:
        """Record that the attempt has an outcome, if its beginning was recorded."""

    async def finish(self, tx: Transaction, envelopes: Sequence[Envelope]) -> None:
        """Delete what the source has stored about the messages."""


@dataclass
class Redelivery(Source):
    """A delivery whose attempts the store counts."""

    lost_attempts: int

    async def end_attempt(self, tx: Transaction, key: Key) -> None:
        """Implement ``Source.end_attempt``."""
        await attempt_log.end(tx, key)

    async def finish(self, tx: Transaction, envelopes: Sequence[Envelope]) -> None:
        """Implement ``Source.finish``."""
        for envelope in envelopes:
            await inbox.forget_attempts(tx, envelope)


class BacklogTurn(Redelivery):
    """Messages that waited in the backlog."""

    def __init__(self, turn: Turn) -> None:
        # As in the broker, the first attempt does not count: it was shared with other messages.
        super().__init__(lost_attempts=max(turn.attempts - 2, 0))
        self._turn = turn

    def received_at_of(self, key: Key) -> datetime:
        """Implement ``Source.received_at_of``."""
        return self._turn.messages[key].received_at

    async def claim(self, tx: Transaction, envelopes: Sequence[Envelope], now: datetime) -> Claimed:
        """Implement ``Source.claim``."""
        claimed = await inbox.claim_all(tx, envelopes, now)
        await backlog.hand_over(tx, self._turn, [envelope.key for envelope in envelopes], claimed)
        return claimed


class DeferredRow(Redelivery):
    """A message that waited for a prerequisite, a retry or an operator's replay."""

    is_first_outcome = False

    def __init__(self, row: Deferred) -> None:
        super().__init__(row.lost_attempts)
        self._row, self.follows_failure = row, row.code in RETRIED
        self.gives_up_at, self.waits_for, self.is_ordered = row.gives_up_at, row.waits_for, row.is_ordered

    async def is_from_before_upgrade(self, store: Store) -> bool:
        """Implement ``Source.is_from_before_upgrade``."""
        return self._row.seq <= await store.read(inbox.last_before_upgrade)

    async def claim(self, tx: Transaction, _envelopes: Sequence[Envelope], now: datetime) -> Claimed | None:
        """Implement ``Source.claim``."""
        if not await deferred.lock(tx, self._row):
            return None
        await inbox.settle(tx, self._row.seq, "done", None, now)
        claimed = Claimed({self._row.envelope.key: self._row.seq})
        claimed.anyone_waits = True
        return claimed

    async def finish(self, tx: Transaction, _envelopes: Sequence[Envelope]) -> None:
        """Implement ``Source.finish``."""
        await deferred.remove(tx, self._row)

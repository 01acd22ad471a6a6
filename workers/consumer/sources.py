"""Where the messages of an attempt come from: the broker, the table of deferred messages, the backlog table, or the journal.

A source *claims* its messages by entering them in the inbox, the table that detects duplicates. It removes its own rows in the
same transaction, so a message is never in both places or in neither.

Each class says what it changes. These are all the differences in how a message is then treated:

=================  ============  ==================  ================================================================
Source             ``is_late``   Crashes counted     Other differences
=================  ============  ==================  ================================================================
FirstDelivery      no            no
FirstRedelivery    yes           no
Redelivery         yes           yes
BacklogTurn        yes           yes                 Each message has its own time of receipt.
DeferredRow        yes           yes                 Not ``is_first_outcome``. The row says what it has waited for.
Recovery           no            no                  ``is_overtaken``, and its sender's authorizations hold again.
JournalCopy        yes           yes                 ``is_overtaken`` if its place in the journal says so.
=================  ============  ==================  ================================================================
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import override

from messages.envelope import Envelope, Key
from store.contract import Store, Transaction
from store.dispensing import dispensers, publishers
from store.dispensing.early_changes import apply_early_changes
from store.messaging import backlog, deferred, inbox, receipts
from store.messaging.backlog import SenderBatch
from store.messaging.decisions import JournalPlace
from store.messaging.deferred import Deferred
from store.messaging.inbox import Claimed
from store.operations import attempt_log
from store.operations.overview import RETRIED


class Source:
    """The defaults, which suit a message that the store knows nothing about. The subclasses override what differs."""

    lost_attempts = 0
    """How often the process crashed while it was processing this message alone."""
    is_first_outcome = True
    """Whether the inbox has no outcome yet. Then the message may skip it, or wait behind earlier ones."""
    follows_failure = True
    """Whether the earlier attempts failed. Otherwise the sender has been told that the message waits."""
    gives_up_at: datetime | None = None
    """When a deferred message becomes a dead letter."""
    waits_for: str | None = None
    """The prerequisite that a deferred message waits for."""
    is_ordered = False
    """Whether later messages with the same prerequisite must wait behind this one."""
    is_late = False
    """Whether later decisions can supersede the message. The recovery of lost commits checks that by itself."""
    is_overtaken = False
    """Whether later messages can have lower inbox numbers, because a recovery has brought this one back."""

    def received_at_of(self, _key: Key) -> datetime | None:
        """Return when a message arrived, or None if all messages of the attempt arrived together."""
        return None

    async def is_from_before_upgrade(self, _store: Store) -> bool:
        """Return whether the message was received by an earlier release, which encrypted secrets differently."""
        return False

    async def claim(self, tx: Transaction, envelopes: Sequence[Envelope], now: datetime) -> Claimed | None:
        """Enter the messages in the inbox, and return the sequence numbers of the new ones. None if another process has them."""
        return await inbox.claim_all(tx, envelopes, now) if envelopes else Claimed({})

    async def end_attempt(self, tx: Transaction, key: Key) -> None:
        """Record that the attempt has an outcome, if its beginning was recorded."""

    async def finish(self, tx: Transaction, envelopes: Sequence[Envelope]) -> None:
        """Delete what the source has stored about the messages."""


class FirstDelivery(Source):
    """New messages from the broker."""


class FirstRedelivery(Source):
    """Messages that were delivered once before. They share an attempt, which is not counted."""

    is_late = True

    @override
    async def claim(self, tx: Transaction, envelopes: Sequence[Envelope], now: datetime) -> Claimed | None:
        """Enter the messages in the inbox, and log the earlier delivery of those that it left without an outcome."""
        claimed = await super().claim(tx, envelopes, now)
        await attempt_log.add_redeliveries(tx, claimed or (), now)
        return claimed

    @override
    async def finish(self, tx: Transaction, envelopes: Sequence[Envelope]) -> None:
        """Delete any attempt counters. Another copy of a message may have left one."""
        if await inbox.has_counted_attempts(tx):
            await _delete_attempt_counters(tx, envelopes)


@dataclass
class Redelivery(Source):
    """A redelivered message, whose attempts are counted in the store."""

    lost_attempts: int
    is_late = True

    @override
    async def end_attempt(self, tx: Transaction, key: Key) -> None:
        """Close the attempt in the log that operators see."""
        await attempt_log.end(tx, key)

    @override
    async def finish(self, tx: Transaction, envelopes: Sequence[Envelope]) -> None:
        """Delete the attempt counters."""
        await _delete_attempt_counters(tx, envelopes)


class BacklogTurn(Redelivery):
    """A leased batch (a ``SenderBatch``) of one sender's messages from the backlog."""

    def __init__(self, turn: SenderBatch) -> None:
        # ``attempts`` includes the present one, which is not lost. As in the broker, the first one does not count either,
        # because it was shared with other messages.
        super().__init__(lost_attempts=max(turn.attempts - 2, 0))
        self._turn = turn

    @override
    def received_at_of(self, key: Key) -> datetime:
        """Return the time of receipt that the backlog has stored."""
        return self._turn.messages[key].received_at

    @override
    async def claim(self, tx: Transaction, envelopes: Sequence[Envelope], now: datetime) -> Claimed:
        """Move the messages from the backlog to the inbox."""
        claimed = await inbox.claim_all(tx, envelopes, now)
        await backlog.move_to_inbox(tx, self._turn, [envelope.key for envelope in envelopes], claimed)
        return claimed


class DeferredRow(Redelivery):
    """A message that waited for a prerequisite, a retry or an operator's replay."""

    is_first_outcome = False

    def __init__(self, row: Deferred) -> None:
        super().__init__(row.lost_attempts)
        self._row = row
        self.follows_failure = row.code in RETRIED
        self.gives_up_at = row.gives_up_at
        self.waits_for = row.waits_for
        self.is_ordered = row.is_ordered

    @override
    async def is_from_before_upgrade(self, store: Store) -> bool:
        """Compare the message's sequence number with the last one before the upgrade."""
        return self._row.seq <= await store.read(inbox.last_before_upgrade)

    @override
    async def claim(self, tx: Transaction, _envelopes: Sequence[Envelope], now: datetime) -> Claimed | None:
        """Lock the deferred row, and reset the existing inbox row to the state of a newly claimed one."""
        if not await deferred.lock(tx, self._row):
            return None
        # A new row also starts as "done" without a reply. Any other outcome is stored later in the same transaction.
        await inbox.settle(tx, self._row.seq, state="done", answer=None, now=now)
        claimed = Claimed({self._row.envelope.key: self._row.seq})
        claimed.anyone_waits = True  # Other deferred messages may be waiting behind this one.
        return claimed

    @override
    async def finish(self, tx: Transaction, _envelopes: Sequence[Envelope]) -> None:
        """Delete the deferred row, unless this attempt has deferred the message again."""
        await deferred.remove(tx, self._row)


@dataclass(slots=True)
class _FormerAuthorizations:
    """Lets senders report for dispensers as they could when their message arrived. That must end before the commit."""

    _granted: set[tuple[str, str]] = field(default_factory=set)
    """Each sender and dispenser whose authorization had ended."""

    async def grant(self, tx: Transaction, senders: Collection[str], dispenser_numbers: Collection[str]) -> None:
        registered = await dispensers.load_by_number(tx, dispenser_numbers) if dispenser_numbers else None
        self._granted = {
            (sender, dispenser.dispenser)
            for sender in senders
            for dispenser in (registered or {}).values()
            if sender not in dispenser.submitters
        }
        for sender, dispenser in self._granted:
            await publishers.allow(tx, sender, dispenser)

    async def revoke(self, tx: Transaction) -> None:
        for sender, dispenser in self._granted:
            await publishers.disallow(tx, sender, [dispenser])


@dataclass
class Recovery(Source):
    """A message from the journal, whose first outcome a database failover has lost."""

    arrived_at: datetime
    recovered_at: datetime
    accepted_for: Collection[str] = ()
    """The numbers of the dispensers for which its sender was allowed to report when it arrived."""
    _claimed: Mapping[Key, int] = field(default_factory=dict, init=False)
    _authorizations: _FormerAuthorizations = field(default_factory=_FormerAuthorizations, init=False)
    is_overtaken = True

    @override
    async def claim(self, tx: Transaction, envelopes: Sequence[Envelope], now: datetime) -> Claimed:
        """Enter the messages in the inbox, with their original place in the order of receipt (rule 49)."""
        claimed = await inbox.claim_all(tx, envelopes, now)
        for seq in claimed.values():
            await receipts.store_recovery(tx, seq, arrived_at=self.arrived_at, recovered_at=self.recovered_at)
        self._claimed = claimed
        await self._authorizations.grant(tx, [sender for sender, _message_id in claimed], self.accepted_for)
        return claimed

    @override
    async def finish(self, tx: Transaction, _envelopes: Sequence[Envelope]) -> None:
        """End the authorizations again, and apply the later changes that could not find the recovered records."""
        await self._authorizations.revoke(tx)
        for seq in self._claimed.values():
            await apply_early_changes(tx, seq, now=self.recovered_at)


class JournalCopy(Recovery):
    """A message from the journal of which no change record tells. Its decisions are checked like those of a redelivery."""

    is_late = True

    def __init__(self, arrived_at: datetime, recovered_at: datetime, place: JournalPlace, lost_attempts: int) -> None:
        super().__init__(arrived_at, recovered_at)
        self.is_overtaken = place.is_overtaken
        self.lost_attempts = lost_attempts

    @override
    async def end_attempt(self, tx: Transaction, key: Key) -> None:
        """Close the attempt, which is logged after an interrupted recovery."""
        await attempt_log.end(tx, key)

    @override
    async def finish(self, tx: Transaction, envelopes: Sequence[Envelope]) -> None:
        """Apply any later changes to the recovered records, and delete the attempt counters."""
        if self.is_overtaken:
            await super().finish(tx, envelopes)
        await _delete_attempt_counters(tx, envelopes)


async def _delete_attempt_counters(tx: Transaction, envelopes: Sequence[Envelope]) -> None:
    for envelope in envelopes:
        await inbox.delete_attempts(tx, envelope)

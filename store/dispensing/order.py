"""Decide in which order the messages about one dispensation record take effect (rule 49).

Messages are ordered by the time at which the sender created the transaction. A sender's clock can be wrong, so that time is
capped at the time of receipt, which is never allowed to run backward. Ties are decided by the order of receipt.

For example, a record that is dated 5 PM arrives at 2 PM, and its void, dated 3 PM, arrives at 3 PM. The record's time is
capped at 2 PM, so the void takes effect after it.

A ``Receipt`` says how a message reached us:

* ``place`` is its position in the order in which workers took messages from the broker. No clock is involved.
* ``taken_at`` is our clock's time when a worker took it, and ``arrived_at`` is when it reached the broker.
* ``made_at`` is the time in its header. It is set only if that time was ahead of our clock, so that an earlier one was stored.
"""

from bisect import insort
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import pairwise
from typing import Final, NamedTuple

from store.contract import Transaction, parse_timestamp
from store.dispensing.extracts import is_imported
from store.messaging import receipts
from store.messaging.receipts import Receipt

_JITTER: Final = timedelta(seconds=10)
"""Processes read the clock before they get the write lock, so it may appear to run backward by this much."""
_CLOCK_SKEW_MAX: Final = timedelta(minutes=5)
"""Two correct clocks may differ by this much."""
_PROMPT_DELIVERY: Final = timedelta(seconds=2)
"""A message that arrives within this time was sent as soon as it was created."""


class MessageStamp(NamedTuple):
    """Identifies a message about a record."""

    at: str
    """The stored time at which the sender created the transaction."""
    seq: int
    """The message's sequence number in the inbox, the table of received messages."""


@dataclass(slots=True)
class _Message:
    """A message with its receipt, while it is being sorted."""

    stamp: MessageStamp
    receipt: Receipt
    estimated_arrival: datetime
    """The receipt's time of arrival, adjusted for whole seconds and for the order in the queue."""
    effective_at: datetime
    """The time by which the message is ordered. It starts as the sender's time, and is then capped."""
    is_change: bool
    """Whether the message only revises or voids the record."""
    clock_resets: int = 0
    """How often our clock was set back before the message was received."""

    @property
    def receipt_order(self) -> tuple[int, datetime, tuple[int, int]]:
        """The sort key for the order of receipt."""
        return self.clock_resets, self.estimated_arrival, self.receipt.place


@dataclass(frozen=True, slots=True)
class MessageOrder:
    """Orders the messages whose receipts it has loaded. Without a receipt, a message has only its time and number."""

    receipts: Mapping[int, Receipt]
    """The receipt of each message, by sequence number."""

    @classmethod
    async def among(cls, tx: Transaction, seqs: Collection[int]) -> MessageOrder:
        """Load the receipts of these messages."""
        return cls(await receipts.load_receipts(tx, seqs))

    def sort_by_effect(
        self, messages: Collection[MessageStamp], changes: Collection[MessageStamp] = ()
    ) -> list[MessageStamp]:
        """Return the messages in the order in which they take effect. ``changes`` are those that only revise or void.

        Messages without a receipt come first, in the order of their times.
        """
        without_receipt = {stamp for stamp in messages if not self._has_receipt(stamp)}
        received = self._sort_by_receipt(set(messages) - without_receipt, changes)
        _cap_at_arrival(received)
        ordered: list[_Message] = []
        for message in received:
            _tie_with_seemingly_newer(message, ordered)
            ordered.sort(key=_get_effective_time)  # A tie may have changed the times of earlier messages.
            insort(ordered, message, key=_get_effective_time)
        return [*sorted(without_receipt), *(message.stamp for message in ordered)]

    def surely_follows(self, message: MessageStamp, last: MessageStamp) -> bool:
        """Return whether a message takes effect after a record's ``last`` message, whatever came before that."""
        if not (self._has_receipt(message) and self._has_receipt(last)):
            return last <= message
        receipt = self.receipts[message.seq]
        last_receipt = self.receipts[last.seq]
        if receipt.place < last_receipt.place:
            return False
        # How far the last message's time is capped depends on the receipts before it, so this case is uncertain.
        if last_receipt.made_at and last_receipt.made_at > (receipt.made_at or parse_timestamp(message.at)):
            return False
        return self.sort_by_effect([last, message])[-1] == message

    def place_transaction_void(self, void: MessageStamp, transaction: MessageStamp) -> MessageStamp | None:
        """Return the time and sequence number under which the void of a whole transaction takes effect.

        A void cannot precede the transaction that it names. If it has the same time or was received later, it therefore
        directly follows that transaction. Return None if the void is older, which means that the sender has used the
        transaction's number again.
        """
        both = [void, transaction]
        changes = [void]
        if self.sort_by_effect(both, changes)[-1] == void:
            return void
        have_receipts = all(map(self._has_receipt, both))
        is_received_later = have_receipts and self._sort_by_receipt(both, changes)[-1].stamp == void
        if is_received_later or void.at == transaction.at:
            return MessageStamp(transaction.at, max(void.seq, transaction.seq))
        return None

    def _has_receipt(self, stamp: MessageStamp) -> bool:
        """Return whether a message can be ordered by receipt. Imported data, and messages no longer in the inbox, cannot."""
        return stamp.seq in self.receipts and bool(stamp.at) and not is_imported(stamp.at)

    def _sort_by_receipt(self, messages: Iterable[MessageStamp], changes: Collection[MessageStamp]) -> list[_Message]:
        """Return the messages in the order in which they were received, even if our clock was set back in between."""
        taken = sorted(messages, key=lambda stamp: (self.receipts[stamp.seq].place, stamp.at))
        received = [self._build_message(stamp, is_change=stamp in changes) for stamp in taken]
        _count_clock_resets(received)
        _keep_order_of_queues(received)
        return sorted(received, key=lambda message: message.receipt_order)

    def _build_message(self, stamp: MessageStamp, *, is_change: bool) -> _Message:
        receipt = self.receipts[stamp.seq]
        senders_time = receipt.made_at or parse_timestamp(stamp.at)
        return _Message(stamp, receipt, _estimate_arrival(receipt, is_change=is_change), senders_time, is_change)


def _count_clock_resets(taken: Sequence[_Message]) -> None:
    """Set ``clock_resets`` of messages that are in the order in which workers took them."""
    for previous, message in pairwise(taken):
        was_set_back = message.receipt.taken_at < previous.receipt.taken_at - _JITTER
        message.clock_resets = previous.clock_resets + was_set_back


def _keep_order_of_queues(taken: Sequence[_Message]) -> None:
    """Delay the arrival of a backdated message, so that it does not overtake one that was ahead of it in its queue."""
    ahead_by_route: dict[tuple[str, str], _Message] = {}
    for message in taken:
        if route := message.receipt.route:
            ahead = ahead_by_route.get(route)
            if ahead is not None and ahead.clock_resets == message.clock_resets:
                message.estimated_arrival = max(message.estimated_arrival, ahead.estimated_arrival)
            ahead_by_route[route] = message


def _cap_at_arrival(received: Sequence[_Message]) -> None:
    """Cap each sender's time at the latest arrival so far, so that the cap never runs backward."""
    if not received:
        return
    cap = received[0].receipt.arrived_at
    for message in received:
        cap = max(cap, message.estimated_arrival)
        message.effective_at = min(message.effective_at, cap)


def _tie_with_seemingly_newer(message: _Message, earlier_messages: Iterable[_Message]) -> None:
    """Give two messages the same time if only a quirk of clocks makes the earlier one look newer.

    A tie leaves the two in the order of receipt.
    """
    for earlier in earlier_messages:
        if _is_from_future(earlier, message):
            earlier.effective_at = message.effective_at
        elif _may_be_in_same_second(earlier, message):
            message.effective_at = earlier.effective_at


def _estimate_arrival(receipt: Receipt, *, is_change: bool) -> datetime:
    """Return the time of arrival. The broker's timestamps have whole seconds, and within a second a change follows its record."""
    # A place is an inbox number and a backlog position, which is 0 unless the message waited in a backlog.
    _inbox_seq, backlog_position = receipt.place
    if is_change and not receipt.arrived_at.microsecond and backlog_position:
        return min(receipt.arrived_at.replace(microsecond=999_999), receipt.taken_at)
    return receipt.arrived_at


def _get_effective_time(message: _Message) -> datetime:
    return message.effective_at


def _is_from_future(earlier: _Message, message: _Message) -> bool:
    """Return whether our clock was set back, and the earlier message's time had not come yet when this one was received.

    If both senders name times that our clock had not reached, it is our clock that is behind, and their times count.
    """
    now = message.receipt.taken_at
    if earlier.clock_resets == message.clock_resets or earlier.effective_at <= max(now, message.effective_at):
        return False
    earlier_has_senders_time = earlier.effective_at < earlier.receipt.arrived_at - _CLOCK_SKEW_MAX
    is_our_clock_behind = earlier_has_senders_time and message.effective_at > now + _CLOCK_SKEW_MAX
    return not is_our_clock_behind


def _may_be_in_same_second(earlier: _Message, message: _Message) -> bool:
    """Return whether the message only appears older because headers have whole seconds, while our clock has fractions."""
    start_of_second = earlier.effective_at.replace(microsecond=0)
    is_in_same_second = start_of_second <= message.effective_at < earlier.effective_at
    is_truncated = is_in_same_second and not parse_timestamp(message.stamp.at).microsecond
    return is_truncated and (message.is_change or message.receipt.arrived_at - message.effective_at < _PROMPT_DELIVERY)

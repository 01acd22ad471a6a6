"""Work out when submissions have reached the broker, so that our own delay does not count against a pharmacy.

Only the sender's timestamp shows how long a message has waited, so that is checked against the queue's *checkpoint*: the last
time at which the queue was found empty. For example, the queue was last empty at 11:40 PM, and a file with the timestamp
11:50 PM is read at 12:30 AM. It counts as received on the earlier day. With the timestamp 9:00 PM, it would not.
"""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from messages.envelope import Envelope, Key
from store.contract import Transaction
from store.messaging import receipts
from store.operations import unprocessed
from workers.backlog._kinds import BULK_KINDS, RECORD_KINDS
from workers.broker.topology import find_queue
from workers.consumer.processor import Processor

_CLOCK_SKEW_MAX = timedelta(minutes=5)
_TIMESTAMP_TOLERANCE = timedelta(seconds=2)
"""A timestamp has whole seconds, so a younger one does not show that its message waited."""
_WAIT_MAX_WITHOUT_CHECKPOINT = timedelta(days=1)


@dataclass(slots=True)
class Backdating:
    """Computes a message's two times. The receipt matters only by its day, and the arrival to the second."""

    processor: Processor
    queue: str
    read_own_checkpoint: Callable[[], datetime | None]
    """Returns this process's checkpoint, which can be a minute ahead of the stored one."""

    async def compute_receipt_times(self, envelopes: Sequence[Envelope], now: datetime) -> list[datetime]:
        """Return when each message counts as received, for reporting deadlines (rule 40).

        That is ``now``, unless the message has waited in the broker since an earlier day. Its timestamp is trusted only if the
        queue has not been empty since then.
        """
        policy = self.processor.programme.policy
        midnight = policy.day_begins(policy.local_date(now))
        claimed_times = [
            envelope.sent_at if envelope.sent_at is not None and envelope.sent_at < midnight else now
            for envelope in envelopes
        ]
        if min(claimed_times) == now:
            return [now] * len(envelopes)
        checkpoints = await self.processor.store.read(unprocessed.load_watermarks)
        last_empty_at = checkpoints.get(self.queue, now)
        if last_empty_at >= midnight:
            return [now] * len(envelopes)
        earliest_plausible = last_empty_at - _CLOCK_SKEW_MAX
        return [max(sent_at, last_empty_at) if sent_at >= earliest_plausible else now for sent_at in claimed_times]

    async def compute_arrival_times(self, envelopes: Sequence[Envelope], now: datetime) -> dict[Key, datetime]:
        """Return when each file or list reached the broker, for those that have waited there.

        This time caps the time by which versions of a record are ordered (rule 49). It is the message's timestamp, unless the
        queue was empty later than that, or an earlier message of the same sender arrived later.
        """
        sent_times = {
            envelope.key: envelope.sent_at
            for envelope in envelopes
            if envelope.kind in BULK_KINDS and envelope.sent_at and envelope.sent_at < now - _TIMESTAMP_TOLERANCE
        }
        if not sent_times:
            return {}
        checkpoints = await self.processor.store.read(unprocessed.load_watermarks)
        last_empty_at = self._choose_checkpoint(checkpoints.get(self.queue), now)
        last_arrivals = await self._load_last_arrivals({sender for sender, _ in sent_times}, now)
        arrival_times = {}
        for envelope in envelopes:
            sent_at = sent_times.get(envelope.key, now)
            arrived_at = sent_at if sent_at >= last_empty_at - _TIMESTAMP_TOLERANCE else now
            arrived_at = max(arrived_at, last_arrivals.get(envelope.sender, arrived_at))
            last_arrivals[envelope.sender] = arrived_at
            if arrived_at < now:
                arrival_times[envelope.key] = arrived_at
        return arrival_times

    async def _load_last_arrivals(self, senders: Collection[str], now: datetime) -> dict[str, datetime]:
        """Return when each sender's last submission arrived, which another worker may have read. Future times are ignored."""
        queue_kinds = [kind for kind in RECORD_KINDS if find_queue(kind) == self.queue]

        async def load(tx: Transaction) -> dict[str, datetime]:
            last_arrivals = {}
            for sender in senders:
                arrivals = await receipts.list_last_arrivals(tx, sender, self.queue, queue_kinds)
                if past_arrivals := [arrived_at for arrived_at in arrivals if arrived_at <= now]:
                    last_arrivals[sender] = max(past_arrivals)
            return last_arrivals

        return await self.processor.store.read(load)

    def _choose_checkpoint(self, stored: datetime | None, now: datetime) -> datetime:
        """Return the later of the stored checkpoint and this process's own. One in the future is ignored."""
        candidates = [
            empty_at for empty_at in (stored, self.read_own_checkpoint()) if empty_at is not None and empty_at <= now
        ]
        return max(candidates, default=now - _WAIT_MAX_WITHOUT_CHECKPOINT)

"""Process the messages of the journal that the database lacks, without undoing later work.

For example, a queue's binding is missing when a reinstatement is published, so only the journal gets it. The account is then
revoked. `pmp recover` replays the reinstatement, which is rejected because the revocation follows it in the journal.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import partial
from typing import Final

from handlers.context import HandlerContext
from handlers.ordering.declarations import declared
from handlers.ordering.ordering import store_past_decisions
from messages.envelope import Envelope, Key
from messages.message import has_encrypted_reply
from store.contract import Transaction
from store.messaging import inbox, receipts
from store.messaging.inbox import InboxEntry
from store.messaging.receipts import Receipt
from store.recovery.journal import RecoveryFinding
from workers.consumer.attempt import Attempt
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Quarantine
from workers.recovery._journal_reader import JournalReader, decode_if_valid
from workers.recovery._replay_findings import ReplayFindings, read_reply
from workers.recovery.journal_order import JournalOrder
from workers.recovery.subjects import is_decision, list_declared_ids

_MESSAGE_AGE_MAX: Final = timedelta(days=8)
"""The journal has no older message."""


@dataclass(slots=True)
class Replay:
    """Processes the messages of the journal that the store lacks, each at the time when it was sent.

    They follow a gap after a restored backup, or no queue got them because a binding was missing. In the second case the
    store has later work, which they must not undo. So the journal is read twice: first to place them among the stored
    messages, and then to process them.

    Requests for patient data are left out: a new search would record a release that never happened.

    Args:
        processor: processes the messages that are new to the store.
        amqp_url: the broker with the journal.
        machine: the name of this process.
        is_careful: run each message alone, because one of them may have ended the last replay.
        resumes_from: when an interrupted replay began. The findings then include its messages.
    """

    processor: Processor
    amqp_url: str
    machine: str
    is_careful: bool = False
    read: int = 0
    """How many incoming messages were read from the journal."""
    new: int = 0
    """How many of them were not in the inbox."""
    resumes_from: datetime | None = field(default=None, kw_only=True)
    _order: JournalOrder = field(default_factory=JournalOrder, init=False)
    _findings: ReplayFindings = field(default_factory=ReplayFindings, init=False)
    _last_sent_at: datetime = field(init=False)

    def __post_init__(self) -> None:
        self._last_sent_at = self.processor.clock()

    async def run(self, since: datetime | None) -> bool:
        """Process everything since the given time, or the whole journal. Return False if there is no journal.

        Raises:
            BrokerAway: RabbitMQ does not answer.
        """
        reader = JournalReader(self.processor, self.amqp_url, self.machine)
        placement = _Placement(self.processor, self._order, self._findings, self.resumes_from)

        async def place_batch(envelopes: Sequence[Envelope]) -> None:
            self.new += await placement.add(envelopes)
            self.read += len(envelopes)

        if not await reader.read_messages(since, place_batch):
            return False
        self._order.finish()
        return await reader.read_messages(since, self._replay_batch)

    async def findings(self) -> list[RecoveryFinding]:
        """Return what was decided again, what of it did not take effect, and what was left out."""
        entries = await self.processor.store.read(partial(_load_entries, keys=self._findings.replayed))
        return self._findings.describe(entries)

    async def _replay_batch(self, envelopes: Sequence[Envelope]) -> None:
        """Process the missing messages. Consecutive ones of the same time share a transaction, except for decisions."""
        group: list[Envelope] = []
        group_at = self._last_sent_at
        for envelope in envelopes:
            sent_at = self._estimate_sent_at(envelope)
            if not self._order.is_missing(envelope.key):
                continue
            if has_encrypted_reply(envelope.kind):
                self._findings.add_left_out(envelope)
                continue
            self._findings.add_replayed(envelope)
            arrived_at = self._order.choose_arrival(envelope, sent_at)
            if group and (arrived_at != group_at or self._runs_alone(envelope) or self._runs_alone(group[0])):
                await self._process(group, group_at)
                group = []
            group.append(envelope)
            group_at = arrived_at
        if group:
            await self._process(group, group_at)

    def _estimate_sent_at(self, envelope: Envelope) -> datetime:
        """Return the message's timestamp or the last one before it, limited to the period that the journal can cover."""
        if envelope.sent_at is not None:
            now = self.processor.clock()
            self._last_sent_at = min(max(envelope.sent_at, now - _MESSAGE_AGE_MAX), now)
        return self._last_sent_at

    def _runs_alone(self, envelope: Envelope) -> bool:
        return self.is_careful or is_decision(envelope.kind)

    async def _process(self, envelopes: Sequence[Envelope], arrived_at: datetime) -> None:
        first = envelopes[0]
        place = self._order.get_place(first.key)
        attempt = Attempt(envelopes, arrived_at, recovered_at=self.processor.clock(), journal_place=place)
        quarantine = Quarantine(replace(self.processor, clock=lambda: arrived_at))
        if self.is_careful:
            await quarantine.run_counted(attempt)
        else:
            await quarantine.run(attempt)
        if is_decision(first.kind):  # The next decisions must know that this one is earlier, whatever its timestamp.
            entries = await self.processor.store.read(partial(_load_entries, keys=[first.key]))
            for key, entry in entries.items():
                self._order.set_seq(key, entry.seq)


@dataclass(slots=True)
class _Placement:
    """The first reading. It enters each message in ``order``, and prepares the store for the decisions that are missing."""

    processor: Processor
    order: JournalOrder
    findings: ReplayFindings
    resumes_from: datetime | None
    _is_past_missing_decision: bool = False
    _undecided_ids: set[str] = field(default_factory=set)
    """The records that the missing decisions so far are about."""

    async def add(self, envelopes: Sequence[Envelope]) -> int:
        """Take the journal's next messages. Return how many of them the inbox lacks."""
        store = self.processor.store
        entries = await store.read(partial(_load_entries, keys=[envelope.key for envelope in envelopes]))
        seqs = [entry.seq for entry in entries.values()]
        receipts_by_seq = await store.read(partial(receipts.load_receipts, seqs=seqs))
        missing_count = 0
        for envelope in envelopes:
            if envelope.key in self.order:  # The sender has sent it again.
                continue
            entry = entries.get(envelope.key)
            if entry is None:
                self._place_missing(envelope)
                missing_count += 1
            else:
                await self._place_stored(envelope, entry, receipts_by_seq[entry.seq])
        return missing_count

    def _place_missing(self, envelope: Envelope) -> None:
        self.order.add_missing(envelope)
        if is_decision(envelope.kind):
            self._is_past_missing_decision = True
            self._undecided_ids |= self._list_record_ids(envelope)

    async def _place_stored(self, envelope: Envelope, entry: InboxEntry, receipt: Receipt) -> None:
        self.order.add_stored(envelope, entry.seq, receipt.arrived_at)
        is_from_interrupted_replay = self.resumes_from is not None and receipt.taken_at >= self.resumes_from
        if is_from_interrupted_replay:
            self.findings.add_replayed(envelope)
        may_have_decided = envelope.kind in declared and entry.state in ("done", "refused")
        if self._is_past_missing_decision and may_have_decided:
            await self._backfill_decisions(envelope, entry, receipt.arrived_at)
        is_rejected_decision = entry.state == "refused" and is_decision(envelope.kind)
        if is_rejected_decision and self._undecided_ids & self._list_record_ids(envelope):
            self.findings.add_rejected_meanwhile(envelope)

    def _list_record_ids(self, envelope: Envelope) -> set[str]:
        message = decode_if_valid(self.processor, envelope)
        return list_declared_ids(message) if message else set()

    async def _backfill_decisions(self, envelope: Envelope, entry: InboxEntry, received_at: datetime) -> None:
        """Make sure that the store knows what a later message has decided, so that no replayed message can undo it."""
        if (message := decode_if_valid(self.processor, envelope)) is None:
            return
        context = partial(
            HandlerContext,
            programme=self.processor.programme,
            now=received_at,
            message=message,
            prepared=None,
            envelope=envelope,
            seq=entry.seq,
            received_at=received_at,
        )
        await self.processor.store.write(lambda tx: store_past_decisions(context(tx=tx), read_reply(entry)))


async def _load_entries(tx: Transaction, keys: Collection[Key]) -> dict[Key, InboxEntry]:
    return {key: entry for key in keys if (entry := await inbox.find_message(tx, *key))}

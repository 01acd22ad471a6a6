"""Process the messages of the journal that the database lacks, without undoing later work.

For example, a queue's binding is missing when a reinstatement is published, so only the journal gets it. The account is then
revoked. `pmp recover` replays the reinstatement, which is rejected because the revocation follows it in the journal.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import partial
from typing import Final

from handlers.context import HandlerContext
from handlers.operations.operator_alerts import sanitize_kind
from handlers.replays.declarations import declared
from handlers.replays.ordering import SUPERSEDED, store_past_decisions
from handlers.secrets.stored_bodies import open_body
from messages.answer import Answer
from messages.codec import decode
from messages.envelope import Envelope, Key
from messages.errors import Permanent
from messages.message import Message, has_encrypted_reply
from store.contract import Transaction
from store.messaging import inbox, receipts
from store.messaging.inbox import InboxEntry
from store.recovery.journal import RecoveryFinding
from workers.consumer.attempt import Attempt
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Quarantine
from workers.recovery.journal import read_messages
from workers.recovery.journal_order import JournalOrder
from workers.recovery.subjects import is_decision, list_declared_ids

_MESSAGE_AGE_MAX: Final = timedelta(days=8)
"""The journal has no older message."""
_FINDINGS: Final = {
    "decided_again": "Messages without a change record were reprocessed, and their outcomes may differ",
    "superseded": "Some of them were not applied, because later work had decided the same matter",
    "rejected_meanwhile": "Later messages about the same records were rejected meanwhile, and may have to be sent again",
    "not_done": "Some of the reprocessed messages were rejected, failed or are still pending",
    "no_time": "Some messages had no timestamp and were processed with the time of the previous message or of the recovery",
    "not_searched": "Requests for patient data were not rerun, so they are missing from the search audit",
}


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
    _is_decision_missing: bool = field(default=False, init=False)
    """Whether the first reading has come past a decision that the store lacks."""
    _missing_records: set[str] = field(default_factory=set, init=False)
    """The records that those decisions are about."""
    _rejected_meanwhile: dict[Key, str] = field(default_factory=dict, init=False)
    """The kind of each later decision about such a record that was rejected."""
    _last_sent_at: datetime = field(init=False)
    _replayed: dict[Key, str] = field(default_factory=dict)
    """The kind of each message that was processed again."""
    _left_out: dict[Key, str] = field(default_factory=dict)
    """The kind of each request for patient data that was skipped."""
    _without_time: set[Key] = field(default_factory=set)

    def __post_init__(self) -> None:
        self._last_sent_at = self.processor.clock()

    async def run(self, since: datetime | None) -> bool:
        """Process everything since the given time, or the whole journal. Return False if there is no journal.

        Raises:
            BrokerAway: RabbitMQ does not answer.
        """
        read = partial(read_messages, self.processor, self.amqp_url, self.machine, since)
        if not await read(self._place_batch):
            return False
        self._order.finish()
        return await read(self._replay_batch)

    async def _place_batch(self, envelopes: Sequence[Envelope]) -> None:
        store = self.processor.store
        entries = await store.read(partial(_load_entries, keys=[envelope.key for envelope in envelopes]))
        receipts_by_seq = await store.read(
            partial(receipts.load_receipts, seqs=[entry.seq for entry in entries.values()])
        )
        self.read += len(envelopes)
        for envelope in envelopes:
            if envelope.key in self._order:  # The sender has sent it again.
                continue
            entry = entries.get(envelope.key)
            if entry is None:
                self.new += 1
                self._order.add_missing(envelope)
                if is_decision(envelope.kind):
                    self._is_decision_missing = True
                    self._missing_records |= self._list_records(envelope)
                continue
            receipt = receipts_by_seq[entry.seq]
            self._order.add_stored(envelope, entry.seq, receipt.arrived_at)
            if self.resumes_from and receipt.taken_at >= self.resumes_from:
                self._remember(envelope)
            if self._is_decision_missing and envelope.kind in declared and entry.state in ("done", "refused"):
                await self._store_later_decisions(envelope, entry, receipt.arrived_at)
            is_rejected_decision = entry.state == "refused" and is_decision(envelope.kind)
            if is_rejected_decision and self._missing_records & self._list_records(envelope):
                self._rejected_meanwhile[envelope.key] = sanitize_kind(envelope.kind)

    def _decode(self, envelope: Envelope) -> Message | None:
        """Return None for an invalid message, which decides nothing."""
        try:
            return decode(open_body(envelope, self.processor.programme.vault), self.processor.limits, is_stored=True)
        except Permanent:
            return None

    def _list_records(self, envelope: Envelope) -> set[str]:
        message = self._decode(envelope)
        return list_declared_ids(message) if message else set()

    async def _store_later_decisions(self, envelope: Envelope, entry: InboxEntry, received_at: datetime) -> None:
        if (message := self._decode(envelope)) is None:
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
        await self.processor.store.write(lambda tx: store_past_decisions(context(tx=tx), _read_reply(entry)))

    async def _replay_batch(self, envelopes: Sequence[Envelope]) -> None:
        """Process the missing messages. Consecutive ones of the same time share a transaction, except for decisions."""
        group: list[Envelope] = []
        group_at = self._last_sent_at
        for envelope in envelopes:
            sent_at = self._estimate_sent_at(envelope)
            if not self._order.is_missing(envelope.key):
                continue
            if has_encrypted_reply(envelope.kind):
                self._left_out[envelope.key] = sanitize_kind(envelope.kind)
                continue
            self._remember(envelope)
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

    def _remember(self, envelope: Envelope) -> None:
        self._replayed[envelope.key] = sanitize_kind(envelope.kind)
        if envelope.sent_at is None:
            self._without_time.add(envelope.key)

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

    async def findings(self) -> list[RecoveryFinding]:
        """Return what was decided again, what of it did not take effect, and what was left out."""
        entries = await self.processor.store.read(partial(_load_entries, keys=self._replayed))
        done = {key for key, entry in entries.items() if entry.state == "done"}
        superseded = {key: self._replayed[key] for key, entry in entries.items() if _is_superseded(entry)}
        others = {key: kind for key, kind in self._replayed.items() if key not in superseded}
        to_review = [key for key, kind in others.items() if is_decision(kind)]
        rejected = self._rejected_meanwhile
        findings = [
            _describe("decided_again", self._replayed.values(), _list_ids("the decisions to review", to_review)),
            _describe("superseded", superseded.values(), _list_ids("those", superseded)),
            _describe("rejected_meanwhile", rejected.values(), _list_ids("those", rejected)),
            _describe("not_done", [kind for key, kind in others.items() if key not in done]),
            _describe("no_time", [self._replayed[key] for key in self._without_time]),
            _describe("not_searched", self._left_out.values()),
        ]
        return [finding for finding in findings if finding]


async def _load_entries(tx: Transaction, keys: Collection[Key]) -> dict[Key, InboxEntry]:
    return {key: entry for key in keys if (entry := await inbox.find_message(tx, *key))}


def _read_reply(entry: InboxEntry) -> Answer | None:
    return Answer.model_validate_json(entry.answer) if entry.answer else None


def _is_superseded(entry: InboxEntry) -> bool:
    reply = _read_reply(entry) if entry.state == "refused" else None
    return reply is not None and reply.code == SUPERSEDED


def _describe(code: str, kinds: Collection[str], details: str = "") -> RecoveryFinding | None:
    counts = [f"{count:,} {kind}" for kind, count in sorted(Counter(kinds).items())]
    return RecoveryFinding(code, f"{_FINDINGS[code]}: {', '.join(counts)}.{details}") if counts else None


def _list_ids(label: str, keys: Collection[Key]) -> str:
    message_ids = [message_id for _sender, message_id in keys]
    return f" Message IDs of {label}: {', '.join(message_ids)}." if message_ids else ""

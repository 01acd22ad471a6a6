"""Recover lost commits in a database that has continued without them.

Their rows cannot be restored, because the database has given the same row numbers to later work. Instead, each lost message is
processed again, at the time when it first arrived. A message that cannot be repeated safely becomes a dead letter, so that
every lost message is in the inbox afterward, and an interrupted recovery can simply run again.

The journal is read three times: to find the lost work, to index the later work, and to repeat the lost messages.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial

import structlog

from handlers.context import Context
from handlers.secrets.stored_bodies import open_body
from messages.envelope import Envelope, Key, OriginalBody
from messages.errors import Permanent
from messages.message import has_encrypted_reply
from store.contract import Transaction
from store.messaging import inbox, outbox
from store.messaging.dead_letters import Reason
from store.operations import audit, unprocessed
from store.operations.audit import AuditEntry
from store.operations.recording import Recording
from store.recovery import changes, journal
from store.recovery.comparison import LostCommit
from store.recovery.journal import RecoveryFinding
from store.recovery.later_index import open_later_index
from workers.consumer.attempt import OUTAGE_ERRORS, Attempt, Dead, PreparedMessage
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Quarantine
from workers.infrastructure.logs import list_frames
from workers.recovery import lost_findings
from workers.recovery.change_records import ChangeRecord
from workers.recovery.journal import read_entries
from workers.recovery.later_decisions import LaterWork, Trial, run_trial
from workers.recovery.lost_commit_check import is_lost
from workers.recovery.lost_work import LostMessage, LostWork
from workers.recovery.subjects import classify
from workers.recovery.withdrawals import Withdrawal, apply_withdrawals

log = structlog.get_logger("pmp.journal")

_NOT_REPEATED = Reason(
    "lost_in_failover",
    "A database failover lost the outcome of this message. It was a request, a sign-in or a rejected message, so it was not "
    "processed again.",
    is_senders_mistake=True,  # An operator can do nothing about it, so it is stored as closed.
)


def _ask_operator(text: str) -> Reason:
    return Reason("not_reconciled", f"A database failover lost this message, and {text}")


_NUMBERED = _ask_operator(
    "the numbers in it may now refer to other records. Do not replay it. Have the action repeated, and then discard the message."
)
_FAILED = _ask_operator("it could not be processed. Replay it if it is still needed.")
_LATER_WORK_UNKNOWN = _ask_operator(
    "the journal lacks some of the later work. Replay it only if its record has not been changed since."
)


@dataclass(slots=True)
class LostCommitRecovery:
    """Processes the messages of lost commits again. No other process may be running."""

    processor: Processor
    """It must write its commits to the journal, and the journal must have all earlier ones."""
    amqp_url: str
    machine: str
    keys: Mapping[str, bytes] = field(repr=False)
    start_offset: int
    """The lost commits are at this stream offset or after it. Their messages may be earlier."""
    end_offset: int | None = None
    """The offset after the journal's last entry, or None if there is no journal."""
    read_count: int = 0
    """How many incoming messages were read from the journal."""
    missing_count: int = 0
    """How many messages of the lost commits the database lacked."""
    held_email_count: int = 0
    _work: LostWork = field(init=False)
    _later: LaterWork = field(init=False)
    _unreadable_count: int = 0
    _is_later_work_known: bool = field(init=False, default=True)
    _withdrawals: defaultdict[int, list[Withdrawal]] = field(init=False, default_factory=lambda: defaultdict(list))
    """The lost withdrawals, by the stream offset of their change record."""
    _rejected_restorations: list[str] = field(init=False, default_factory=list)
    _awaited: set[str] = field(init=False, default_factory=set)
    """The prerequisites that lost messages are waiting for."""

    async def run(self, first_lost: LostCommit, since: datetime | None) -> list[RecoveryFinding]:
        """Recover what can be recovered, and return what cannot.

        Raises:
            BrokerAway: RabbitMQ does not answer.
        """
        store = self.processor.store
        work = self._work = LostWork(await store.read(changes.tables))
        read = partial(read_entries, self.processor, self.amqp_url, self.machine, since)
        self.end_offset = await read(on_message=self._count_message, on_record=self._collect_if_lost)
        for withdrawal in work.access.withdrawn.values():
            self._withdrawals[withdrawal.offset].append(withdrawal)

        if work.messages or self._withdrawals:
            with open_later_index() as index:
                self._later = LaterWork(self.processor, work.tables, index, work.messages, first_lost.no)
                await read(on_message=self._later.add_message, on_record=self._collect_if_later)
                self._is_later_work_known = self._later.next_record_no > (await store.read(journal.head)).note_no
                await read(on_message=self._recover_if_lost, on_record=self._withdraw_access)
        for key, lost in work.messages.items():
            if has_encrypted_reply(lost.kind):
                await self._audit_request(key, lost)
        return [
            *lost_findings.describe_unknown_work(work, first_lost, self._unreadable_count),
            *await store.read(partial(lost_findings.describe_messages, work=work)),
            *lost_findings.describe_rejected_restorations(self._rejected_restorations),
        ]

    async def _count_message(self, _offset: int, _envelope: Envelope) -> None:
        self.read_count += 1

    async def _collect_if_lost(self, offset: int, box: bytes) -> None:
        if offset < self.start_offset:
            return
        record = ChangeRecord.opened(box, self.keys)
        if record is None:
            self._unreadable_count += 1
        elif await self.processor.store.read(partial(is_lost, record=record)):
            self._work.add(record, offset)

    async def _collect_if_later(self, offset: int, box: bytes) -> None:
        record = ChangeRecord.opened(box, self.keys)
        # This passes over earlier records and copies, and stops at a gap.
        is_next = record is not None and record.no == self._later.next_record_no
        if record and is_next and not await self.processor.store.read(partial(is_lost, record=record)):
            self._later.add_record(offset, record)

    async def _recover_if_lost(self, offset: int, envelope: Envelope) -> None:
        store = self.processor.store
        lost = self._work.messages.get(envelope.key)
        if lost is None or has_encrypted_reply(lost.kind):
            return
        with suppress(Permanent):
            # The inbox has the digest of the plain body.
            envelope = open_body(envelope, self.processor.programme.vault)
        if lost.digest != envelope.digest():
            return
        if not await store.read(partial(_is_stored, key=envelope.key)):
            await self._repeat(offset, envelope, lost)
        if not lost.was_pending:
            self.held_email_count += await store.write(lambda tx: journal.hold_mails_of(tx, *envelope.key))
        if prerequisite := await store.read(lambda tx: journal.find_awaited(tx, *envelope.key)):
            self._awaited.add(prerequisite)

    async def _repeat(self, offset: int, envelope: Envelope, lost: LostMessage) -> None:
        self.missing_count += 1
        if not lost.was_pending:  # Its sender has had a reply.
            envelope = replace(envelope, reply_to="")
        processor = replace(self.processor, clock=lambda: lost.received_at)
        attempt = Attempt(
            [envelope],
            received_at=lost.received_at,
            recovered_at=self.processor.clock(),
            accepted_for=self._work.accepted_for.get(envelope.key, ()),
        )
        reason = _find_reason_never_to_repeat(lost)
        if reason is _NUMBERED:
            reason = await self._warn_of_later_work(offset, processor, attempt)
        elif reason is None and classify(lost.kind) == "decision":
            reason = await self._try_decision(offset, processor, attempt)
        if reason:
            await self.processor.store_decision(attempt, Dead(reason))
        else:
            await Quarantine(processor).run(attempt)

    async def _run_trial(self, processor: Processor, attempt: Attempt) -> tuple[PreparedMessage, Trial] | None:
        """Return what repeating the message would do, or None if that fails."""
        try:
            [prepared] = await processor.prepare(attempt)
            # It arrived before the later messages that are waiting, so it gets in line only behind other lost ones.
            attempt.source.is_first_outcome = bool(prepared.message and prepared.message.prerequisite in self._awaited)
            return prepared, await run_trial(processor, self._work.tables, attempt, prepared)
        except OUTAGE_ERRORS:
            raise
        except Exception as error:  # noqa: BLE001 - a bug in one message must not block the others
            log.error(
                "trial_failed", kind=attempt.envelopes[0].kind, error=type(error).__name__, where=list_frames(error)
            )
            return None

    async def _warn_of_later_work(self, offset: int, processor: Processor, attempt: Attempt) -> Reason:
        """Return the reason for a message that a person must repeat, with any later work that the person could undo."""
        tried = await self._run_trial(processor, attempt)
        later = self._later.find_conflict(offset, tried[1]) if tried else None
        if later is None:
            return _NUMBERED
        warning = f"Repeating the action could undo later work, such as {later}, so repeat that work afterward too."
        return Reason(_NUMBERED.code, f"{_NUMBERED.text} {warning}")

    async def _try_decision(self, offset: int, processor: Processor, attempt: Attempt) -> Reason | None:
        """Return why a decision must not be repeated, or None if it undoes no later work."""
        tried = await self._run_trial(processor, attempt)
        if tried is None:
            return _FAILED
        prepared, trial = tried
        # An identifier may lead to something else by now, such as the new license of an account.
        lost_access = self._work.access
        is_same_access = all(
            each in lost_access.withdrawn or each in lost_access.decided for each in trial.access.withdrawn
        )
        if prepared.message and prepared.message.is_withdrawal and is_same_access:
            later = await processor.store.read(partial(self._find_restoration, offset=offset, trial=trial))
        elif not self._is_later_work_known:
            return _LATER_WORK_UNKNOWN
        else:
            later = self._later.find_conflict(offset, trial)
        if later is None:
            return None
        return _ask_operator(
            f"repeating it could undo {later}. Discard it, and have the action repeated if it is still needed."
        )

    async def _find_restoration(self, tx: Transaction, offset: int, trial: Trial) -> str | None:
        for withdrawal in trial.access.withdrawn.values():
            if later := await self._later.find_restoration(tx, offset, withdrawal):
                return later
        return None

    async def _withdraw_access(self, offset: int, _box: bytes) -> None:
        """Apply the withdrawals of the lost change record at this offset, in case its messages have not."""
        withdrawals = self._withdrawals.pop(offset, None)
        if withdrawals is None:
            return
        programme = self.processor.programme
        now = self.processor.clock()

        async def withdraw(tx: Transaction) -> None:
            due = [each for each in withdrawals if not await self._later.find_restoration(tx, offset, each)]
            for withdrawal in due:
                if rejected := await self._later.find_rejected_restoration(tx, withdrawal):
                    self._rejected_restorations.append(f"{withdrawal.record_id} and {rejected}")
            recording = Recording(tx, programme.audit_keys.first)
            context = Context(tx=recording, programme=programme, now=now)
            await apply_withdrawals(context, due)
            is_live = context.today >= programme.policy.first_day  # Until then, the previous system emails the users.
            await outbox.stage_all(tx, [each for each in context.outgoing if is_live or each.channel != "mail"], now)
            if recording.changes:
                entry = AuditEntry("pmp", "lost withdrawal recovered", "done", changes=recording.changes)
                await audit.append(tx, [entry], now=now, keys=programme.audit_keys)

        await self.processor.write_and_journal(withdraw)

    async def _audit_request(self, key: Key, lost: LostMessage) -> None:
        """Enter a lost request for data in the inbox, and copy its lost entry to the audit trail. This needs no body."""
        processor = self.processor
        if await processor.store.read(partial(_is_stored, key=key)):
            return
        self.missing_count += 1
        sender, message_id = key
        envelope = Envelope(message_id, lost.kind, sender, b"", whole=OriginalBody(size=0, digest=lost.digest))
        now = processor.clock()
        attempt = Attempt([envelope], received_at=lost.received_at, recovered_at=now)
        await processor.refresh_senders([envelope])

        async def store_request(tx: Transaction) -> None:
            await processor.write_outcomes(tx, attempt, [PreparedMessage(envelope, decision=Dead(_NOT_REPEATED))], now)
            if key in self._work.audit_entries:
                entry, acted_at = self._work.audit_entries[key]
                await audit.append(tx, [entry], now=acted_at, keys=processor.programme.audit_keys)

        await processor.write_and_journal(store_request)


def _find_reason_never_to_repeat(lost: LostMessage) -> Reason | None:
    treatment = classify(lost.kind)
    if treatment == "momentary":
        return _NOT_REPEATED
    if lost.state == "dead":  # An operator had yet to review it.
        return _NUMBERED if treatment == "numbered" else _FAILED
    if lost.was_rejected and (treatment, lost.state) != ("submission", "refused"):
        return _NOT_REPEATED
    return _NUMBERED if treatment == "numbered" else None


async def _is_stored(tx: Transaction, key: Key) -> bool:
    return await inbox.find_message(tx, *key) is not None or await unprocessed.is_in_backlog(tx, *key)

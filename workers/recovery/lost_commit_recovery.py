"""Recover lost commits in a database that has continued without them.

Afterward, every lost message is in the inbox, and no later work has been undone. So an interrupted recovery can simply run again.

The lost rows cannot be restored, because the database has given their numbers to later work. Instead, each lost message is
processed again, at the time when it first arrived. A message that cannot be repeated safely becomes a dead letter.

For example, a failover loses a pharmacy's file and an account's reinstatement, and the account is then revoked. The file is
processed again. The reinstatement would undo the revocation, so it becomes a dead letter for an operator.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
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
from store.recovery.later_index import LaterIndex, open_later_index
from workers.consumer.attempt import OUTAGE_ERRORS, Attempt, Dead, PreparedMessage
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Quarantine
from workers.infrastructure.logs import list_frames
from workers.recovery import lost_findings
from workers.recovery._journal_reader import JournalReader
from workers.recovery.later_decisions import LaterWork
from workers.recovery.lost_commit_check import is_lost
from workers.recovery.lost_work import LostMessage, LostWork
from workers.recovery.record_format import ChangeRecord
from workers.recovery.subjects import classify
from workers.recovery.trials import Trial, run_trial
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


@dataclass(frozen=True, slots=True)
class _Timeline:
    """The work that the failover lost, and the work that the database has done since."""

    lost: LostWork
    later: LaterWork
    is_later_work_known: bool
    """Whether the journal has the change records of all later work."""
    awaited: set[str] = field(default_factory=set)
    """The prerequisites that the messages which were repeated so far are waiting for."""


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
    _unreadable_count: int = 0
    """How many change records could not be decrypted."""

    @property
    def _reader(self) -> JournalReader:
        return JournalReader(self.processor, self.amqp_url, self.machine)

    async def run(self, first_lost: LostCommit, since: datetime | None) -> list[RecoveryFinding]:
        """Recover what can be recovered, and return what cannot.

        Args:
            first_lost: the first change record that the database lacks.
            since: the time from which the journal is read, or None to read all of it.

        Raises:
            BrokerAway: RabbitMQ does not answer.
        """
        lost_work = await self._find_lost_work(since)
        rejected_restorations: list[str] = []
        if lost_work.messages or lost_work.access.withdrawn:
            with open_later_index() as index:
                timeline = await self._index_later_work(since, lost_work, first_lost, index)
                rejected_restorations = await self._repeat_lost_work(since, timeline)
        self.missing_count += await audit_lost_requests(self.processor, lost_work)
        return [
            *lost_findings.describe_unknown_work(lost_work, first_lost, self._unreadable_count),
            *await self.processor.store.read(partial(lost_findings.describe_messages, work=lost_work)),
            *lost_findings.describe_rejected_restorations(rejected_restorations),
        ]

    async def _find_lost_work(self, since: datetime | None) -> LostWork:
        """Read the journal a first time, and return the lost work."""
        lost_work = LostWork(await self.processor.store.read(changes.tables))

        async def count_message(_offset: int, _envelope: Envelope) -> None:
            self.read_count += 1

        async def add_if_lost(offset: int, encrypted_record: bytes) -> None:
            if offset < self.start_offset:
                return
            record = ChangeRecord.opened(encrypted_record, self.keys)
            if record is None:
                self._unreadable_count += 1
            elif await self._is_lost(record):
                lost_work.add(record, offset)

        self.end_offset = await self._reader.read_entries(since, on_message=count_message, on_record=add_if_lost)
        return lost_work

    async def _index_later_work(
        self, since: datetime | None, lost_work: LostWork, first_lost: LostCommit, index: LaterIndex
    ) -> _Timeline:
        """Read the journal a second time, and collect the work since the failover in ``index``."""
        # The database has given the first lost record's number to its own first record after the failover.
        later = LaterWork(self.processor, lost_work.tables, index, lost_work.messages, next_record_no=first_lost.no)

        async def add_if_next(offset: int, encrypted_record: bytes) -> None:
            record = ChangeRecord.opened(encrypted_record, self.keys)
            # This passes over earlier records and copies, and stops at a gap.
            if record is None or record.no != later.next_record_no:
                return
            if not await self._is_lost(record):
                later.add_record(offset, record)

        await self._reader.read_entries(since, on_message=later.add_message, on_record=add_if_next)
        newest_record_no = (await self.processor.store.read(journal.head)).note_no
        return _Timeline(lost_work, later, is_later_work_known=later.next_record_no > newest_record_no)

    async def _repeat_lost_work(self, since: datetime | None, timeline: _Timeline) -> list[str]:
        """Read the journal a third time, and repeat the lost messages and withdrawals of access in its order.

        Return a description of each later attempt to restore access that may have failed because its withdrawal was lost.
        """
        withdrawals_by_offset = defaultdict[int, list[Withdrawal]](list)
        for withdrawal in timeline.lost.access.withdrawn.values():
            withdrawals_by_offset[withdrawal.offset].append(withdrawal)
        rejected_restorations: list[str] = []

        async def withdraw_if_lost(offset: int, _encrypted_record: bytes) -> None:
            if withdrawals := withdrawals_by_offset.pop(offset, None):
                rejected_restorations.extend(await self._withdraw_access(offset, timeline.later, withdrawals))

        recover_if_lost = partial(self._recover_if_lost, timeline)
        await self._reader.read_entries(since, on_message=recover_if_lost, on_record=withdraw_if_lost)
        return rejected_restorations

    async def _is_lost(self, record: ChangeRecord) -> bool:
        return await self.processor.store.read(partial(is_lost, record=record))

    async def _recover_if_lost(self, timeline: _Timeline, offset: int, envelope: Envelope) -> None:
        store = self.processor.store
        lost = timeline.lost.messages.get(envelope.key)
        if lost is None or _is_request_for_data(lost):
            return
        with suppress(Permanent):
            # The inbox has the digest of the plain body.
            envelope = open_body(envelope, self.processor.programme.vault)
        if lost.digest != envelope.digest():
            return
        if not await store.read(partial(_is_stored, key=envelope.key)):
            await self._repeat(offset, timeline, envelope, lost)
        if not lost.was_pending:
            await store.write(lambda tx: journal.hold_mails_of(tx, *envelope.key))
        if prerequisite := await store.read(lambda tx: journal.find_awaited(tx, *envelope.key)):
            timeline.awaited.add(prerequisite)

    async def _repeat(self, offset: int, timeline: _Timeline, envelope: Envelope, lost: LostMessage) -> None:
        self.missing_count += 1
        if not lost.was_pending:  # Its sender has had a reply.
            envelope = replace(envelope, reply_to="")
        attempt = Attempt(
            [envelope],
            received_at=lost.received_at,
            recovered_at=self.processor.clock(),
            accepted_for=timeline.lost.accepted_for.get(envelope.key, ()),
        )
        if reason := await self._find_reason_not_to_repeat(offset, timeline, attempt, lost):
            await self.processor.store_decision(attempt, Dead(reason))
        else:
            await Quarantine(self._build_backdated_processor(attempt)).run(attempt)

    async def _find_reason_not_to_repeat(
        self, offset: int, timeline: _Timeline, attempt: Attempt, lost: LostMessage
    ) -> Reason | None:
        """Return why the message becomes a dead letter, or None if it is repeated. ``AfterFailover`` defines the treatments."""
        treatment = classify(lost.kind)
        was_dead_letter = lost.state == "dead"  # An operator had yet to review it.
        has_opened_errors = treatment == "submission" and lost.state == "refused"
        was_rejected_for_good = lost.was_rejected and not was_dead_letter and not has_opened_errors
        if treatment == "momentary" or was_rejected_for_good:
            return _NOT_REPEATED
        if treatment == "numbered":
            return await self._warn_of_later_work(offset, timeline, attempt)
        if was_dead_letter:
            return _FAILED
        if treatment == "decision":
            return await self._try_decision(offset, timeline, attempt)
        return None

    def _build_backdated_processor(self, attempt: Attempt) -> Processor:
        """Return a processor whose clock shows the time at which the message first arrived."""
        return replace(self.processor, clock=lambda: attempt.received_at)

    async def _run_trial(self, timeline: _Timeline, attempt: Attempt) -> tuple[PreparedMessage, Trial] | None:
        """Return what repeating the message would do, or None if that fails."""
        processor = self._build_backdated_processor(attempt)
        try:
            [prepared] = await processor.prepare(attempt)
            # It arrived before the later messages that are waiting, so it gets in line only behind other lost ones.
            prerequisite = prepared.message.prerequisite if prepared.message else None
            attempt.source.is_first_outcome = prerequisite in timeline.awaited
            return prepared, await run_trial(processor, timeline.lost.tables, attempt, prepared)
        except OUTAGE_ERRORS:
            raise
        except Exception as error:  # noqa: BLE001 - a bug in one message must not block the others
            log.error(
                "trial_failed", kind=attempt.envelopes[0].kind, error=type(error).__name__, where=list_frames(error)
            )
            return None

    async def _warn_of_later_work(self, offset: int, timeline: _Timeline, attempt: Attempt) -> Reason:
        """Return the reason for a message that a person must repeat, with any later work that the person could undo."""
        tried = await self._run_trial(timeline, attempt)
        if tried is None:
            return _NUMBERED
        _, trial = tried
        conflict = timeline.later.find_conflict(offset, trial)
        if conflict is None:
            return _NUMBERED
        warning = f"Repeating the action could undo later work, such as {conflict}, so repeat that work afterward too."
        return Reason(_NUMBERED.code, f"{_NUMBERED.text} {warning}")

    async def _try_decision(self, offset: int, timeline: _Timeline, attempt: Attempt) -> Reason | None:
        """Return why a decision must not be repeated, or None if it undoes no later work."""
        tried = await self._run_trial(timeline, attempt)
        if tried is None:
            return _FAILED
        prepared, trial = tried
        # An identifier may lead to something else by now, such as the new license of an account.
        lost_access = timeline.lost.access
        is_same_access = all(
            access in lost_access.withdrawn or access in lost_access.decided for access in trial.access.withdrawn
        )
        if prepared.message and prepared.message.is_withdrawal and is_same_access:
            conflict = await self.processor.store.read(lambda tx: _find_restoration(tx, timeline.later, offset, trial))
        elif not timeline.is_later_work_known:
            return _LATER_WORK_UNKNOWN
        else:
            conflict = timeline.later.find_conflict(offset, trial)
        if conflict is None:
            return None
        return _ask_operator(
            f"repeating it could undo {conflict}. Discard it, and have the action repeated if it is still needed."
        )

    async def _withdraw_access(self, offset: int, later: LaterWork, withdrawals: Sequence[Withdrawal]) -> list[str]:
        """Apply the withdrawals of the lost change record at this offset, in case its messages have not.

        Access that later work has restored stays. Return a description of each later attempt to restore it that was rejected.
        """
        rejected_restorations: list[str] = []
        programme = self.processor.programme
        now = self.processor.clock()

        async def withdraw(tx: Transaction) -> None:
            due = [withdrawal for withdrawal in withdrawals if not await later.find_restoration(tx, offset, withdrawal)]
            for withdrawal in due:
                if rejected := await later.find_rejected_restoration(tx, withdrawal):
                    rejected_restorations.append(f"{withdrawal.record_id} and {rejected}")
            recording = Recording(tx, programme.audit_keys.first)
            context = Context(tx=recording, programme=programme, now=now)
            await apply_withdrawals(context, due)
            is_live = context.today >= programme.policy.first_day  # Until then, the previous system emails the users.
            await outbox.stage_all(tx, [sent for sent in context.outgoing if is_live or sent.channel != "mail"], now)
            if recording.changes:
                entry = AuditEntry("pmp", "lost withdrawal recovered", "done", changes=recording.changes)
                await audit.append(tx, [entry], now=now, keys=programme.audit_keys)

        await self.processor.write_and_journal(withdraw)
        return rejected_restorations


async def audit_lost_requests(processor: Processor, lost_work: LostWork) -> int:
    """Restore the audit entries of the requests for data that the database lacks. Return the number of those requests."""
    count = 0
    for key, lost in lost_work.messages.items():
        if _is_request_for_data(lost) and not await processor.store.read(partial(_is_stored, key=key)):
            await _audit_request(processor, key, lost_work)
            count += 1
    return count


async def _audit_request(processor: Processor, key: Key, lost_work: LostWork) -> None:
    """Enter a lost request for data in the inbox, and copy its lost entry to the audit trail. This needs no body."""
    lost = lost_work.messages[key]
    sender, message_id = key
    envelope = Envelope(message_id, lost.kind, sender, b"", whole=OriginalBody(size=0, digest=lost.digest))
    now = processor.clock()
    attempt = Attempt([envelope], received_at=lost.received_at, recovered_at=now)
    await processor.refresh_senders([envelope])

    async def store_request(tx: Transaction) -> None:
        await processor.write_outcomes(tx, attempt, [PreparedMessage(envelope, decision=Dead(_NOT_REPEATED))], now)
        if key in lost_work.audit_entries:
            entry, acted_at = lost_work.audit_entries[key]
            await audit.append(tx, [entry], now=acted_at, keys=processor.programme.audit_keys)

    await processor.write_and_journal(store_request)


def _is_request_for_data(lost: LostMessage) -> bool:
    """Return whether the message asked for data, such as a patient's history. Repeating it would record a false release."""
    return has_encrypted_reply(lost.kind)


async def _find_restoration(tx: Transaction, later: LaterWork, offset: int, trial: Trial) -> str | None:
    """Describe later work that has restored access which the trial withdraws, or return None."""
    for withdrawal in trial.access.withdrawn.values():
        if restoration := await later.find_restoration(tx, offset, withdrawal):
            return restoration
    return None


async def _is_stored(tx: Transaction, key: Key) -> bool:
    return await inbox.find_message(tx, *key) is not None or await unprocessed.is_in_backlog(tx, *key)

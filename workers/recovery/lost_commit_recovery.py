"""Recover lost commits in a database that has continued without them.

Their rows cannot be restored, because the database has given the same row numbers to later work. Instead, each lost message is
processed again, at the time when it first arrived. A message that cannot be repeated safely becomes a dead letter, so that
every lost message is in the inbox afterward, and an interrupted recovery can simply run again.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial

from handlers.operations.operator_alerts import sanitize_kind
from messages.envelope import Envelope, Key
from messages.message import has_encrypted_reply
from store.contract import Transaction
from store.messaging import inbox
from store.messaging.dead_letters import Reason
from store.operations import unprocessed
from store.recovery import changes, journal
from store.recovery.comparison import LostCommit
from store.recovery.journal import RecoveryFinding
from workers.consumer.attempt import Attempt, Dead
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Quarantine
from workers.recovery.change_records import ChangeRecord
from workers.recovery.journal import read_entries
from workers.recovery.later_decisions import LaterDecisions
from workers.recovery.lost_commit_check import is_lost
from workers.recovery.lost_work import LostMessage, LostWork

_MOMENTARY_KINDS = (
    "account.login_",
    "account.password_reset_requested",
    "dispensation.list_requested",
    "dispensation.uploads_delayed",
    "registration.form_checked",
    "registration.verification_requested",
    "session.",
)
"""These mattered only while someone waited. Repeating them could lock an account, or invalidate a newer link."""
_KINDS_WITH_ROW_NUMBERS = (
    "approval.followed_up",
    "dispenser.error_dismissed",
    "dispenser.errors_closed",
    "import.",
    "patient.merge",
    "patient.mix_reopened",
    "patient.rejoined",
    "patient.split",
    "patient.told_apart",
)
"""These can refer to numbers that the database assigns, which may now belong to other patients, errors or messages."""

_NOT_REPEATED = Reason(
    "lost_in_failover",
    "A database failover lost the outcome of this message. It was a request, a sign-in or a rejected message, so it was not "
    "processed again.",
    is_senders_mistake=True,  # An operator can do nothing about it, so it is stored as closed.
)
_UNCERTAIN = Reason(
    "not_reconciled",
    "A database failover lost this message, and the numbers in it may now refer to other records. Do not replay it. Have the "
    "action repeated, and then discard the message.",
)
_IDS_SHOWN = 20
"""A finding is part of an alert, which must remain readable."""


@dataclass(slots=True)
class LostCommitRecovery:
    """Processes the messages of lost commits again. No other process may be running."""

    processor: Processor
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
    _later: LaterDecisions = field(init=False)
    _unreadable_count: int = 0

    async def run(self, first_lost: LostCommit, since: datetime | None) -> list[RecoveryFinding]:
        """Recover what can be recovered, and return what cannot.

        Raises:
            BrokerAway: RabbitMQ does not answer.
        """
        self._work = LostWork(await self.processor.store.read(changes.tables))
        self._later = LaterDecisions(self.processor)
        read = partial(read_entries, self.processor, self.amqp_url, self.machine, since)
        self.end_offset = await read(on_message=self._survey_message, on_record=self._survey_record)
        if self._work.messages:
            await read(on_message=self._recover_if_lost)
        return [*self._describe_unknown_work(first_lost), *await self.processor.store.read(self._describe_messages)]

    async def _survey_message(self, offset: int, envelope: Envelope) -> None:
        self.read_count += 1
        if _is_repeatable(envelope.kind):
            await self._later.add(offset, envelope)

    async def _survey_record(self, offset: int, box: bytes) -> None:
        if offset < self.start_offset:
            return
        record = ChangeRecord.opened(box, self.keys)
        if record is None:
            self._unreadable_count += 1
        elif await self.processor.store.read(partial(is_lost, record=record)):
            self._work.add(record)

    async def _recover_if_lost(self, offset: int, envelope: Envelope) -> None:
        store = self.processor.store
        lost = self._work.messages.get(envelope.key)
        if lost is None or lost.digest != envelope.digest() or await store.read(partial(_is_stored, key=envelope.key)):
            return
        self.missing_count += 1
        if not lost.was_pending:  # Its sender has had a reply.
            envelope = replace(envelope, reply_to="")
        processor = replace(self.processor, clock=lambda: lost.received_at)
        attempt = Attempt([envelope], received_at=lost.received_at, recovered_at=self.processor.clock())
        if reason := await self._find_reason_not_to_repeat(offset, envelope, lost):
            await self.processor.store_decision(attempt, Dead(reason))
            return
        await Quarantine(processor).run(attempt)
        if not lost.was_pending:
            self.held_email_count += await store.write(lambda tx: journal.hold_mails_of(tx, *envelope.key))

    async def _find_reason_not_to_repeat(self, offset: int, envelope: Envelope, lost: LostMessage) -> Reason | None:
        if lost.was_rejected or not _is_repeatable(envelope.kind):
            return _NOT_REPEATED
        if envelope.kind.startswith(_KINDS_WITH_ROW_NUMBERS):
            return _UNCERTAIN
        if later := await self._later.find_overriding(offset, envelope):
            _sender, later_id = later
            text = (
                f"A database failover lost this message, and repeating it could undo the later message {later_id}. "
                "Discard it, unless it should take effect after that one."
            )
            return Reason(_UNCERTAIN.code, text)
        return None

    def _describe_unknown_work(self, first_lost: LostCommit) -> list[RecoveryFinding]:
        """Return findings about lost work that was no message, or of which the journal says nothing."""
        findings = []
        if first_lost.no not in self._work.record_numbers.values():
            text = (
                "The journal no longer has all lost commits. Their messages are lost unless their senders resend them."
            )
            findings.append(RecoveryFinding("gap", text))
        if self._unreadable_count:
            text = (
                f"Change records that no key in PMP_SEALING_KEYS can decrypt: {self._unreadable_count:,}. "
                "Any messages in them were not recovered."
            )
            findings.append(RecoveryFinding("unreadable_notes", text))
        if actions := self._work.operator_actions:
            text = f"These operator actions were lost, and must be repeated: {_format_counts(actions)}."
            findings.append(RecoveryFinding("operator_actions", text))
        return findings

    async def _describe_messages(self, tx: Transaction) -> list[RecoveryFinding]:
        """Return findings about the accepted messages that have not taken effect, also after an interrupted run."""
        keys_by_code: dict[str, list[Key]] = {code: [] for code in _MESSAGE_FINDINGS}
        for key, lost in self._work.messages.items():
            if code := await _classify_outcome(tx, key, lost):
                keys_by_code[code].append(key)
        return [
            RecoveryFinding(code, f"{_MESSAGE_FINDINGS[code]}: {self._list_messages(keys)}.")
            for code, keys in keys_by_code.items()
            if keys
        ]

    def _list_messages(self, keys: Collection[Key]) -> str:
        kinds = Counter(sanitize_kind(self._work.messages[key].kind) for key in keys)
        ids = [message_id for _sender, message_id in keys]
        more = f" and {len(ids) - _IDS_SHOWN:,} more" if len(ids) > _IDS_SHOWN else ""
        return f"{_format_counts(kinds)} (message IDs: {', '.join(ids[:_IDS_SHOWN])}{more})"


_MESSAGE_FINDINGS = {
    "not_reconciled": "These lost messages could not be repeated safely, and are dead letters to review",
    "not_done": "These lost messages had been accepted, but were now rejected or are still waiting",
    "no_copy": "These lost messages are no longer in the journal, so their senders must resend them",
    "not_searched": "These lost requests for data were not rerun, so they are missing from the search audit",
}


async def _classify_outcome(tx: Transaction, key: Key, lost: LostMessage) -> str | None:
    """Return the code of the finding for a lost message, or None if nothing is left to do about it."""
    if lost.was_rejected or lost.kind.startswith(_MOMENTARY_KINDS):
        return None
    entry = await inbox.find_message(tx, *key)
    if entry is None:
        return None if await unprocessed.is_in_backlog(tx, *key) else "no_copy"
    if entry.state == "dead":
        return "not_reconciled"
    if entry.state in ("done", "discarded") or lost.was_pending:
        return None
    return "not_searched" if has_encrypted_reply(lost.kind) else "not_done"


async def _is_stored(tx: Transaction, key: Key) -> bool:
    return await inbox.find_message(tx, *key) is not None or await unprocessed.is_in_backlog(tx, *key)


def _is_repeatable(kind: str) -> bool:
    # Repeating a request for patient data would record a release that never happened.
    return not has_encrypted_reply(kind) and not kind.startswith(_MOMENTARY_KINDS)


def _format_counts(counts: Mapping[str, int]) -> str:
    return ", ".join(f"{count:,} {name}" for name, count in sorted(counts.items()))

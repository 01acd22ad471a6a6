"""The main path of a message, in five steps: prepare, claim, handle, commit and reply. The caller then acknowledges it.

An *attempt* is a group of messages that share one transaction. If it fails, each message is processed alone, so that a
bad one does not block the others.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import Executor
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from typing import NamedTuple

import structlog

from handlers.context import PrepareContext, ProgramSettings
from handlers.outcomes import Refuse
from handlers.registry import handlers
from handlers.secrets.stored_bodies import open_body
from messages.codec import Limits, decode, unpacked_size
from messages.envelope import Envelope
from messages.errors import Permanent
from messages.message import Message, sealed_fields
from store.contract import Store, Transaction
from store.dispensing import publishers
from store.messaging import decisions
from store.messaging.inbox import Claimed
from workers.consumer.attempt import (
    OUTAGE_ERRORS,
    Attempt,
    Dead,
    PreparedMessage,
    Wait,
    check_poison_message,
    decide_after_failure,
    decide_after_unreadable,
)
from workers.consumer.decision_lock import DecisionGate, needs_lock, would_hold_lock_long
from workers.consumer.journaling import EncryptedChangeRecords, Journal
from workers.consumer.outcome_writer import OutcomeWriter, encrypt_dead_letter
from workers.consumer.replies import Summary, log_outcomes, send_replies
from workers.consumer.unrecorded import handle_unrecorded, split_unrecorded
from workers.infrastructure import metrics
from workers.infrastructure.failure_log import FailureLog

log = structlog.get_logger("pmp.process")

_UNPACKED_BYTES_MAX = 128 * 1024
"""Decompressing this takes under a millisecond. Larger compressed bodies are decoded in a thread."""


async def _discard_reply(envelope: Envelope, answer: str) -> None:
    """Send nothing. This is the default for a processor without a broker."""


class _Claim(NamedTuple):
    """The result of the claim step."""

    recorded: list[PreparedMessage]
    """The messages that belong in the inbox, both new ones and duplicates."""
    inbox_numbers: Claimed
    """The sequence number that the inbox gave each new message, by sender and message id."""
    unrecorded: list[PreparedMessage]
    """The messages whose reply policy lets them skip the inbox."""


@dataclass(slots=True)
class Processor:
    """Processes new, redelivered, backlogged and deferred messages against one store."""

    store: Store
    programme: ProgramSettings
    """The site's settings. Its ``publishers`` say which sender (broker user) may send which kinds of message."""
    clock: Callable[[], datetime]
    threads: Executor
    limits: Limits
    wake: Callable[[], None] = lambda: None
    """Wakes the relay after a commit that leaves it something to do."""
    send_privately: Callable[[Envelope, str], Awaitable[None]] = _discard_reply
    """Sends a reply directly, without storing it (``workers.relay.private_replies``)."""
    journal: Journal | None = None
    """The journal. It gets each commit before the messages are answered and acknowledged."""
    count: Callable[[metrics.Commit], None] = metrics.count_commit
    """Records the metrics of a commit."""
    limit_seconds: float | None = field(default=None, kw_only=True)
    """The time limit of one attempt, which a watchdog enforces."""
    failure_log: FailureLog = field(default_factory=FailureLog, kw_only=True)
    _gate: DecisionGate = field(default_factory=DecisionGate, kw_only=True)

    async def process(self, attempt: Attempt) -> None:
        """Bring each message of the attempt to a committed outcome. The caller acknowledges them when this returns.

        Raises:
            StoreAway: not all messages are committed. Call this again with the same attempt when the store is available.
            StoreUnusable: the database is damaged. The messages stay in the broker.
        """
        if dead_letter := check_poison_message(attempt, self.limit_seconds):
            await self.store_decision(attempt, dead_letter)
            return
        if would_hold_lock_long(attempt.envelopes):
            await self._process_each(attempt)
            return
        try:
            await self._run_steps(attempt)
        except OUTAGE_ERRORS:  # An outage is not the fault of any message.
            raise
        except Exception as error:  # noqa: BLE001 - a bug in one message must not block the others
            await self._isolate_failure(attempt, error)

    async def _process_each(self, attempt: Attempt) -> None:
        for envelope in attempt.envelopes:
            await self.process(replace(attempt, envelopes=[envelope]))

    async def store_decision(self, attempt: Attempt, decision: Wait | Dead) -> None:
        """Defer the messages or make them dead letters, without running a handler."""
        await self._run_steps(attempt, decision)

    async def _run_steps(self, attempt: Attempt, decision: Wait | Dead | None = None) -> None:
        """Run the five steps. With a ``decision``, every message gets that outcome instead of its handler's."""
        if decision is None:
            messages = await self.prepare(attempt)
        else:
            messages = await self._prepare_with_decision(attempt, decision)

        async def claim_and_handle(tx: Transaction, now: datetime) -> Summary:
            claim = await self._claim(tx, attempt, messages, now)
            return await self._handle(tx, attempt, claim, now)

        summary = await self._commit(attempt, claim_and_handle)
        await self._reply(summary)

    async def prepare(self, attempt: Attempt) -> list[PreparedMessage]:
        """Step 1: do the slow work before the transaction, one message at a time, so that other queues also get a thread."""
        await self.refresh_senders(attempt.envelopes)
        return [await self._prepare_message(envelope, attempt) for envelope in attempt.envelopes]

    async def _claim(
        self, tx: Transaction, attempt: Attempt, messages: Sequence[PreparedMessage], now: datetime
    ) -> _Claim | None:
        """Step 2: enter the messages in the inbox. Return None if another process has taken them over."""
        if needs_lock(attempt.envelopes):
            await decisions.lock(tx)
        recorded, unrecorded = split_unrecorded(messages, attempt.source)
        envelopes = [message.envelope for message in recorded]
        inbox_numbers = await attempt.source.claim(tx, envelopes, now)
        return None if inbox_numbers is None else _Claim(recorded, inbox_numbers, unrecorded)

    async def _handle(self, tx: Transaction, attempt: Attempt, claim: _Claim | None, now: datetime) -> Summary:
        """Step 3: run the handlers, answer duplicates and write all outcomes."""
        if claim is None:
            return Summary()
        writer = OutcomeWriter(tx, self.programme, attempt, now, anyone_waits=claim.inbox_numbers.anyone_waits)
        await writer.handle_claimed(claim.recorded, claim.inbox_numbers)
        for message in claim.unrecorded:
            await handle_unrecorded(tx, message, self.programme, now, writer.summary)
        await attempt.source.finish(tx, attempt.envelopes)  # This deletes the attempt counter or the deferred row.
        return await writer.flush()

    async def _commit(self, attempt: Attempt, write: Callable[[Transaction, datetime], Awaitable[Summary]]) -> Summary:
        """Step 4: run ``write`` in a transaction and commit it. Return when the journal has the change, too."""
        await self._journal.catch_up()  # This raises while earlier commits cannot be written to the journal.
        now = self.clock()
        started = time.monotonic()

        async def transaction(tx: Transaction) -> tuple[Summary, EncryptedChangeRecords | None]:
            summary = await write(tx, now)
            change_records = await self._journal.seal_within(tx)  # This encrypts and stores the changed rows.
            return summary, change_records

        async with self._gate.admit(attempt.envelopes):
            summary, change_records = await self.store.write(transaction)
        seconds = time.monotonic() - started
        self.count(metrics.Commit(summary.outcomes, seconds, attempt.sent_times, self.clock()))
        log_outcomes(summary)
        self.failure_log.log_rejections(summary.rejections)
        await self._journal.publish(change_records)
        return summary

    async def _reply(self, summary: Summary) -> None:
        """Step 5: wake the relay, which sends the stored replies, and send those that are never stored."""
        if summary.has_new_work:
            self.wake()
        await send_replies(summary, self.store, self.send_privately)

    async def _isolate_failure(self, attempt: Attempt, error: Exception) -> None:
        """Process each message of a failed batch alone. If a message failed alone, store it for a retry or as a dead letter."""
        if len(attempt.envelopes) > 1:
            log.warning("batch_split", messages=len(attempt.envelopes), error=type(error).__name__)
            await self._process_each(attempt)
            return
        self.failure_log.log_crash(attempt.envelopes[0], error)
        decision = decide_after_failure(error, attempt, self.clock(), self.programme.policy)
        await self.store_decision(attempt, decision)

    async def write_outcomes(
        self, tx: Transaction, attempt: Attempt, messages: Sequence[PreparedMessage], now: datetime
    ) -> Summary:
        """Run only the claim and handle steps, in the caller's transaction. A dry run uses this and then rolls back."""
        claim = await self._claim(tx, attempt, messages, now)
        return await self._handle(tx, attempt, claim, now)

    async def write_and_journal(self, transaction: Callable[[Transaction], Awaitable[None]]) -> None:
        """Commit a change that no handler makes. Return when the journal has it, so that the caller may acknowledge."""
        await self._journal.catch_up()
        await self.store.write(transaction)
        await self._journal.publish(None)

    @property
    def _journal(self) -> Journal:
        """Return the site's journal, or one that does nothing."""
        return self.journal or Journal()

    async def refresh_senders(self, envelopes: Sequence[Envelope]) -> None:
        """Look up the senders that the settings do not list, so that adding or removing one takes effect immediately."""
        authorized = self.programme.publishers
        unlisted_senders = authorized.may_be_added(envelope.sender for envelope in envelopes)
        if unlisted_senders:
            active_senders = await self.store.read(lambda tx: publishers.select_active(tx, unlisted_senders))
            # This updates the cache: of the senders that were looked up, only the active ones are authorized.
            authorized.learn(unlisted_senders, active_senders)

    async def _prepare_message(self, envelope: Envelope, attempt: Attempt) -> PreparedMessage:
        """Decode one message and run its handler's ``prepare`` function, if it has one."""
        try:
            envelope = open_body(envelope, self.programme.vault)  # A replayed dead letter is encrypted.
            is_slow = _is_slow_to_unpack(envelope)
            is_stored = attempt.deferred is not None or attempt.recovered_at is not None
            read_message = partial(self._decode, envelope, is_stored=is_stored)
            message = await self._in_thread(read_message) if is_slow else read_message()
        except Permanent as error:
            return await self._attach_decision(envelope, decide_after_unreadable(error, envelope))
        handler = handlers()[message.kind]
        if handler.prepare is None:
            return PreparedMessage(envelope, message)
        read_first = handler.read_first
        snapshot = None if read_first is None else await self.store.read(lambda tx: read_first(tx, message))
        # A sealed field is one that the sender has encrypted. Earlier releases used another format for them.
        has_secrets = bool(sealed_fields(type(message)))
        is_from_before_upgrade = has_secrets and await attempt.source.is_from_before_upgrade(self.store)
        context = PrepareContext(
            envelope=envelope,
            programme=self.programme,
            now=self.clock(),
            received_at=attempt.received_at_of(envelope),
            snapshot=snapshot,
            is_from_before_upgrade=is_from_before_upgrade,
        )
        prepared = await self._in_thread(handler.prepare, message, context)
        if isinstance(prepared, Refuse):
            return PreparedMessage(envelope, message, decision=prepared)
        return PreparedMessage(envelope, message, prepared)

    def _decode(self, envelope: Envelope, *, is_stored: bool = False) -> Message:
        """Decode a message, and check that its sender may send this kind and act for the person that it names."""
        self.programme.publishers.check(envelope)
        message = decode(envelope, self.limits, is_stored=is_stored)
        self.programme.publishers.check_person(envelope.sender, message)
        return message

    async def _prepare_with_decision(self, attempt: Attempt, decision: Wait | Dead) -> list[PreparedMessage]:
        """Prepare messages whose outcome is already decided. They are not decoded."""
        await self.refresh_senders(attempt.envelopes)
        return [await self._attach_decision(envelope, decision) for envelope in attempt.envelopes]

    async def _attach_decision(self, envelope: Envelope, decision: Wait | Dead) -> PreparedMessage:
        if isinstance(decision, Dead):  # Encrypting its body is slow work, so it precedes the transaction.
            envelope = await self._in_thread(encrypt_dead_letter, envelope, decision.reason, self.programme)
        return PreparedMessage(envelope, decision=decision)

    def _in_thread[*Arguments, Result](
        self, function: Callable[[*Arguments], Result], *arguments: *Arguments
    ) -> Awaitable[Result]:
        return asyncio.get_running_loop().run_in_executor(self.threads, function, *arguments)


def _is_slow_to_unpack(envelope: Envelope) -> bool:
    encoding = envelope.content_encoding
    return encoding != "" and unpacked_size(envelope.body, encoding) > _UNPACKED_BYTES_MAX

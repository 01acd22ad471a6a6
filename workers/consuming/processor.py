"""The main path: prepare the messages, claim them in the inbox, handle them and commit. Then the caller acknowledges them.

One transaction handles all messages of an attempt. If it fails, each message is handled alone, so a bad one does not block the
others. New, redelivered, stored and deferred messages all take this path.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from concurrent.futures import Executor
from contextlib import nullcontext
from dataclasses import dataclass, replace
from datetime import datetime
from itertools import starmap
from typing import Any, TypeVar, TypeVarTuple

import structlog
from pydantic import JsonValue

from handlers.context import HandlerContext, PrepareContext, Programme
from handlers.kept_bodies import open_body
from handlers.outcomes import Done, Refuse
from handlers.registry import handlers
from messages.codec import Limits, decode, unpacked_size
from messages.envelope import Envelope
from messages.errors import Permanent
from messages.list import ListRequested
from messages.message import Message, sealed_fields
from store.background import long_read
from store.contract import Store, Transaction
from store.dispensing import publishers
from store.messaging import backlog, deferred, inbox
from store.messaging.inbox import Claimed
from workers.consuming import read_ahead
from workers.consuming.answers import accepted
from workers.consuming.attempt import SERVICE_AWAY, Attempt, Dead, PreparedMessage, Wait, after_failure, reason_of
from workers.consuming.notes import NoteWriter, Sealed
from workers.consuming.outcome_writer import OutcomeWriter, Summary, body_to_keep
from workers.consuming.unrecorded import answer_unrecorded, is_unrecorded
from workers.runtime import metrics
from workers.runtime.logs import places

Arguments = TypeVarTuple("Arguments")
Result = TypeVar("Result")
log = structlog.get_logger("pmp.process")

_UNPACKED_BYTES_MAX = 128 * 1024  # this takes a fraction of a millisecond; larger bodies are unpacked in a thread


async def _drop(envelope: Envelope, answer: str) -> None:
    """Send no private answers, where there is no broker."""


@dataclass(slots=True)
class Processor:
    """Processes messages with one store. ``wake`` is called after each commit with new work for other services."""

    store: Store
    programme: Programme
    clock: Callable[[], datetime]
    threads: Executor
    limits: Limits
    wake: Callable[[], None] = lambda: None
    send_privately: Callable[[Envelope, str], Awaitable[None]] = _drop
    """Sends an answer that is stored nowhere (``workers.sending.private_answers``)."""
    notes: NoteWriter | None = None
    """Writes each commit to the journal, before its messages are answered and acknowledged."""

    async def process(self, attempt: Attempt) -> None:
        """Handle the messages of one attempt in one transaction. The caller acknowledges them when this returns.

        Raises:
            StoreAway: not all messages are committed. Call this again with the same attempt when the store is back.
            StoreUnusable: the database is damaged. The messages stay in the broker.
        """
        try:
            await self._commit(attempt, await self.prepare(attempt))
        except SERVICE_AWAY:
            raise
        except Exception as error:  # noqa: BLE001 - a bug in one message must not block the others
            if len(attempt.envelopes) > 1:
                log.warning("batch_split", messages=len(attempt.envelopes), error=type(error).__name__)
                for envelope in attempt.envelopes:
                    await self.process(replace(attempt, envelopes=[envelope]))
            else:
                _log_failure(attempt.envelopes[0], error)
                await self.finish(attempt, after_failure(error, attempt, self.clock(), self.programme.policy))

    async def finish(self, attempt: Attempt, decision: Wait | Dead) -> None:
        """Store the decision about the messages. No handler runs."""
        await self.learn_senders(attempt.envelopes)
        await self._commit(attempt, [await self._decided(envelope, decision) for envelope in attempt.envelopes])

    async def prepare(self, attempt: Attempt) -> list[PreparedMessage]:
        """Do the slow work before the transaction. Messages are prepared one at a time, so other queues get a thread, too."""
        await self.learn_senders(attempt.envelopes)
        return [await self._prepare_one(envelope, attempt) for envelope in attempt.envelopes]

    async def learn_senders(self, envelopes: Sequence[Envelope]) -> None:
        """Ask the store about senders that the settings do not name, so that an added or removed one counts at once."""
        known = self.programme.publishers
        if asked := known.may_be_added(envelope.sender for envelope in envelopes):
            known.learn(asked, await self.store.read(lambda tx: publishers.active_among(tx, asked)))

    async def _prepare_one(self, envelope: Envelope, attempt: Attempt) -> PreparedMessage:
        try:
            envelope = open_body(envelope, self.programme.vault)  # it is sealed if an operator replays it
            message = await self._in_thread(self._decode, envelope) if _is_large(envelope) else self._decode(envelope)
        except Permanent as error:
            return await self._decided(envelope, Dead(reason_of(error)))
        handler = handlers()[message.kind]
        if handler.prepare is None:
            return PreparedMessage(envelope, message)
        read_first = handler.read_first
        snapshot = None if read_first is None else await self.store.read(lambda tx: read_first(tx, message))
        is_earlier = await self._has_secret_from_before_upgrade(message, attempt)
        received_at = attempt.received_at_of(envelope)
        context = PrepareContext(envelope, self.programme, self.clock(), received_at, snapshot, is_earlier)
        prepared = await self._in_thread(handler.prepare, message, context)
        if isinstance(prepared, Refuse):
            return PreparedMessage(envelope, message, decision=prepared)
        return PreparedMessage(envelope, message, prepared)

    async def _has_secret_from_before_upgrade(self, message: Message, attempt: Attempt) -> bool:
        if attempt.deferred is None or not sealed_fields(type(message)):
            return False
        return attempt.deferred.seq <= await self.store.read(inbox.last_before_upgrade)

    def _decode(self, envelope: Envelope) -> Message:
        self.programme.publishers.check(envelope)
        ahead = read_ahead.current()
        message = (ahead and ahead.message_of(envelope)) or decode(envelope, self.limits)
        self.programme.publishers.check_person(envelope.sender, message)
        return message

    async def _decided(self, envelope: Envelope, decision: Wait | Dead) -> PreparedMessage:
        if isinstance(decision, Dead):
            envelope = await self._in_thread(body_to_keep, envelope, decision.reason, self.programme)
        return PreparedMessage(envelope, decision=decision)

    def _in_thread(self, function: Callable[[*Arguments], Result], *arguments: *Arguments) -> Awaitable[Result]:
        return asyncio.get_running_loop().run_in_executor(self.threads, function, *arguments)

    async def write_noted(self, unit: Callable[[Transaction], Awaitable[None]]) -> None:
        """Commit a change that no handler makes. Return when the journal has it, so that the caller may acknowledge."""
        if self.notes is not None:
            await self.notes.catch_up()
        await self.store.write(unit)
        if self.notes is not None:
            await self.notes.flush()

    async def _commit(self, attempt: Attempt, messages: Sequence[PreparedMessage]) -> None:
        if self.notes is not None:
            await self.notes.catch_up()
        now, loop, ahead = self.clock(), asyncio.get_running_loop(), read_ahead.current()

        async def unit(tx: Transaction) -> tuple[Summary, Sealed | None]:
            summary = await self.write_outcomes(tx, attempt, messages, now)
            sealed = None if self.notes is None else await self.notes.seal_within(tx)
            if ahead is not None and len(messages) > 1:
                # Any earlier, it would compete with this thread for the interpreter.
                loop.call_soon_threadsafe(ahead.read, self._decode)
            return summary, sealed

        with metrics.BATCH_SECONDS.time():
            summary, sealed = await self.store.write(unit)
        metrics.count_messages(summary.outcomes)
        if attempt.deferred is None:
            metrics.observe_waits((one.envelope.sent_at for one in messages), self.clock())
        # This writes the log after the acknowledgement, which needs several turns of the loop.
        loop.call_later(0.002, _log_outcomes, summary)
        if self.notes is not None:
            await self.notes.publish(sealed)
        if summary.has_new_work:
            self.wake()
        if summary.private_answers:  # together, so that they wait for the store only once
            await asyncio.gather(*starmap(self._answer_privately, summary.private_answers))
        for envelope, answer in summary.unrecorded_answers:
            try:
                await self.send_privately(envelope, answer)
            except Exception as error:  # noqa: BLE001 - the sender asks again
                _log_lost_answer(envelope, error)

    async def _answer_privately(
        self, context: HandlerContext[Any, Any], result: Mapping[str, JsonValue] | None
    ) -> None:
        """Send the answer, and make it if there is none yet. If this fails, the sender repeats its message and gets a new one."""
        make = handlers()[context.envelope.kind].private_answer
        try:
            if result is None and make is not None:
                reads_long = isinstance(context.message, ListRequested) and context.message.list == "today"
                with long_read() if reads_long else nullcontext():  # logins must not wait for a digest
                    result = await self.store.read(lambda tx: make(replace(context, tx=tx)))
            await self.send_privately(context.envelope, accepted(context.envelope, Done(result)))
        except Exception as error:  # noqa: BLE001 - the message is committed, so this must not look like its failure
            _log_lost_answer(context.envelope, error)

    async def write_outcomes(
        self, tx: Transaction, attempt: Attempt, messages: Sequence[PreparedMessage], now: datetime
    ) -> Summary:
        """Claim the messages, run the handlers, answer duplicates and write all outcomes."""
        recorded, unrecorded = list[PreparedMessage](), list[PreparedMessage]()
        for one in messages:
            is_plain = attempt.deferred is None and one.decision is None
            (unrecorded if is_plain and is_unrecorded(one.envelope.kind) else recorded).append(one)
        claimed = await _claim(tx, attempt, recorded, now) if recorded else Claimed({})
        if claimed is None:
            return Summary()
        if attempt.turn is not None:
            await backlog.hand_over(tx, attempt.turn, [one.key for one in attempt.envelopes], claimed)
        writer = OutcomeWriter(tx, self.programme, attempt, now, claimed.anyone_waits)
        new, duplicates = [], []
        for one in recorded:
            seq = claimed.pop(one.envelope.key, None)
            (duplicates.append(one) if seq is None else new.append((seq, one)))
        await writer.handle(new)
        for one in duplicates:
            await writer.answer_duplicate(one)
        for one in unrecorded:
            await answer_unrecorded(tx, one, self.programme, now, writer.summary)
        if attempt.is_counted:
            for envelope in attempt.envelopes:
                await inbox.forget_attempts(tx, envelope)
        if attempt.deferred is not None:
            await deferred.remove(tx, attempt.deferred)
        return await writer.finish()


async def _claim(
    tx: Transaction, attempt: Attempt, messages: Sequence[PreparedMessage], now: datetime
) -> Claimed | None:
    """Reserve the messages in the inbox. Return None if another process has the deferred message now."""
    if attempt.deferred is None:
        return await inbox.claim_all(tx, [one.envelope for one in messages], now)
    if not await deferred.lock(tx, attempt.deferred):
        return None
    await inbox.settle(tx, attempt.deferred.seq, "done", None, now)
    claimed = Claimed({attempt.deferred.envelope.key: attempt.deferred.seq})
    claimed.anyone_waits = True
    return claimed


def _is_large(envelope: Envelope) -> bool:
    encoding = envelope.content_encoding
    return encoding != "" and unpacked_size(envelope.body, encoding) > _UNPACKED_BYTES_MAX


def _log_outcomes(summary: Summary) -> None:
    for (kind, outcome), number in sorted(Counter(summary.outcomes).items()):
        log.info("settled", kind=kind, outcome=outcome, messages=number)


def _log_lost_answer(envelope: Envelope, error: Exception) -> None:
    log.warning("private_answer_lost", kind=envelope.kind, error=type(error).__name__, where=places(error))


def _log_failure(envelope: Envelope, error: Exception) -> None:
    log.error(
        "handler_failed",
        kind=envelope.kind,
        message_id=envelope.message_id,
        error=type(error).__name__,
        where=places(error),
    )

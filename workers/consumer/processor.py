"""The main path: prepare the messages, claim them in the inbox, handle them and commit. Then the caller acknowledges them.

One transaction handles all messages of an attempt. If it fails, each message is handled alone, so a bad one does not block the
others. New, redelivered, stored and deferred messages all take this path.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import Executor
from dataclasses import dataclass, replace
from datetime import datetime
from typing import TypeVar, TypeVarTuple

import structlog

from handlers.context import PrepareContext, Programme
from handlers.outcomes import Refuse
from handlers.registry import handlers
from handlers.secrets.stored_bodies import open_body
from messages.codec import Limits, decode, unpacked_size
from messages.envelope import Envelope
from messages.errors import Permanent
from messages.message import Message, sealed_fields
from store.contract import Store, Transaction
from store.dispensing import publishers
from workers.consumer import read_ahead
from workers.consumer.attempt import (
    SERVICE_AWAY,
    Attempt,
    Dead,
    PreparedMessage,
    Wait,
    after_failure,
    if_poison,
    reason_of,
)
from workers.consumer.journaling import Journal, Sealed
from workers.consumer.outcome_writer import OutcomeWriter, body_to_keep
from workers.consumer.replies import Summary, log_outcomes, send_replies
from workers.consumer.unrecorded import answer_unrecorded, split_unrecorded
from workers.infrastructure import metrics
from workers.infrastructure.logs import places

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
    """Sends an answer that is stored nowhere (``workers.relay.private_replies``)."""
    notes: Journal | None = None
    """Gets each commit, before its messages are answered and acknowledged."""
    count: Callable[[metrics.Commit], None] = metrics.count_commit

    async def process(self, attempt: Attempt) -> None:
        """Handle the messages of one attempt in one transaction. The caller acknowledges them when this returns.

        Raises:
            StoreAway: not all messages are committed. Call this again with the same attempt when the store is back.
            StoreUnusable: the database is damaged. The messages stay in the broker.
        """
        if dead := if_poison(attempt):
            await self.finish(attempt, dead)
            return
        try:
            await self._commit(attempt, await self.prepare(attempt))
        except SERVICE_AWAY:
            raise
        except Exception as error:  # noqa: BLE001 - a bug in one message must not block the others
            await self._recover(attempt, error)

    async def _commit(self, attempt: Attempt, messages: Sequence[PreparedMessage]) -> None:
        await self._journal.catch_up()
        now, began, read_on = self.clock(), time.monotonic(), read_ahead.during_commit(self._decode, len(messages))

        async def transaction(tx: Transaction) -> tuple[Summary, Sealed | None]:
            written = await self.write_outcomes(tx, attempt, messages, now), await self._journal.seal_within(tx)
            read_on()
            return written

        summary, note = await self.store.write(transaction)
        self.count(metrics.Commit(summary.outcomes, time.monotonic() - began, attempt.sent_times, self.clock()))
        log_outcomes(summary)
        await self._journal.publish(note)
        if summary.has_new_work:
            self.wake()
        await send_replies(summary, self.store, self.send_privately)

    async def write_outcomes(
        self, tx: Transaction, attempt: Attempt, messages: Sequence[PreparedMessage], now: datetime
    ) -> Summary:
        """Claim the messages, run the handlers, answer duplicates and write all outcomes."""
        recorded, unrecorded = split_unrecorded(messages, attempt.source)
        claimed = await attempt.source.claim(tx, [message.envelope for message in recorded], now)
        if claimed is None:
            return Summary()
        writer = OutcomeWriter(tx, self.programme, attempt, now, claimed.anyone_waits)
        await writer.handle_claimed(recorded, claimed)
        for message in unrecorded:
            await answer_unrecorded(tx, message, self.programme, now, writer.summary)
        await attempt.source.finish(tx, attempt.envelopes)
        return await writer.finish()

    async def _recover(self, attempt: Attempt, error: Exception) -> None:
        """Run each message of a failed batch alone. Store the failure of a single one."""
        if len(attempt.envelopes) > 1:
            log.warning("batch_split", messages=len(attempt.envelopes), error=type(error).__name__)
            for envelope in attempt.envelopes:
                await self.process(replace(attempt, envelopes=[envelope]))
        else:
            kind, message_id = attempt.envelopes[0].kind, attempt.envelopes[0].message_id
            log.error(
                "handler_failed", kind=kind, message_id=message_id, error=type(error).__name__, where=places(error)
            )
            await self.finish(attempt, after_failure(error, attempt, self.clock(), self.programme.policy))

    async def finish(self, attempt: Attempt, decision: Wait | Dead) -> None:
        """Store the decision about the messages. No handler runs."""
        await self.learn_senders(attempt.envelopes)
        await self._commit(attempt, [await self._decided(envelope, decision) for envelope in attempt.envelopes])

    async def write_noted(self, unit: Callable[[Transaction], Awaitable[None]]) -> None:
        """Commit a change that no handler makes. Return when the journal has it, so that the caller may acknowledge."""
        await self._journal.catch_up()
        await self.store.write(unit)
        await self._journal.publish(None)

    @property
    def _journal(self) -> Journal:
        return self.notes or Journal()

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
        is_earlier = bool(sealed_fields(type(message))) and await attempt.source.is_from_before_upgrade(self.store)
        received_at = attempt.received_at_of(envelope)
        context = PrepareContext(envelope, self.programme, self.clock(), received_at, snapshot, is_earlier)
        prepared = await self._in_thread(handler.prepare, message, context)
        if isinstance(prepared, Refuse):
            return PreparedMessage(envelope, message, decision=prepared)
        return PreparedMessage(envelope, message, prepared)

    def _decode(self, envelope: Envelope) -> Message:
        self.programme.publishers.check(envelope)
        message = read_ahead.decoded(envelope) or decode(envelope, self.limits)
        self.programme.publishers.check_person(envelope.sender, message)
        return message

    async def _decided(self, envelope: Envelope, decision: Wait | Dead) -> PreparedMessage:
        if isinstance(decision, Dead):
            envelope = await self._in_thread(body_to_keep, envelope, decision.reason, self.programme)
        return PreparedMessage(envelope, decision=decision)

    def _in_thread(self, function: Callable[[*Arguments], Result], *arguments: *Arguments) -> Awaitable[Result]:
        return asyncio.get_running_loop().run_in_executor(self.threads, function, *arguments)


def _is_large(envelope: Envelope) -> bool:
    encoding = envelope.content_encoding
    return encoding != "" and unpacked_size(envelope.body, encoding) > _UNPACKED_BYTES_MAX

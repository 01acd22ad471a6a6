"""Bring each message of a transaction to its outcome: done, refused, deferred or dead letter."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from itertools import groupby
from typing import Any, Literal, assert_never

from handlers.context import HandlerContext, Programme
from handlers.outcomes import DONE, Defer, Done, Outcome, Refuse
from handlers.registry import ReplyPolicy, handlers
from handlers.rights import repeats
from handlers.secrets.stored_bodies import seal_body, shorten_body
from messages.answer import ANSWER_KIND, Answer
from messages.envelope import Envelope, Key
from messages.message import kinds
from store.contract import Transaction, as_moment
from store.messaging import dead_letters, deferred, inbox, outbox
from store.messaging.dead_letters import Reason
from store.messaging.inbox import InboxOutcome, KnownMessage
from store.messaging.outbox import OutgoingMessage
from store.operations import attempt_log, audit
from store.operations.audit import Change
from store.operations.recording import Counting, Recording, email_changes
from workers.consumer import answers
from workers.consumer.attempt import Attempt, Dead, PreparedMessage, Wait, after_defer, behind_others
from workers.consumer.audit_entry import entry_of
from workers.consumer.replies import Summary

ClaimedMessage = tuple[int, PreparedMessage]
"""A new message with its number in the inbox."""


@dataclass(slots=True)
class OutcomeWriter:
    """Writes the outcomes of one transaction. ``flush`` writes what all messages have in common, with one statement each."""

    tx: Transaction
    programme: Programme
    attempt: Attempt
    now: datetime
    anyone_waits: bool
    """Whether any deferred message waits for a prerequisite. If not, two queries are saved."""
    summary: Summary = field(default_factory=Summary)
    _outcomes: list[InboxOutcome] = field(default_factory=list)
    _answers: dict[int, str] = field(default_factory=dict)
    _outgoing: list[OutgoingMessage] = field(default_factory=list)
    _audit_entries: list[audit.Entry] = field(default_factory=list)
    _new_prerequisites: set[str] = field(default_factory=set)
    _first_waiting: dict[str, int] = field(default_factory=dict)
    """The first message that waits for each prerequisite. Later ones wait behind it."""

    async def handle_claimed(self, messages: Sequence[PreparedMessage], claimed: Mapping[Key, int]) -> None:
        """Handle the messages that the inbox has just numbered. All others are duplicates."""
        numbers, new, duplicates = dict(claimed), list[ClaimedMessage](), list[PreparedMessage]()
        for message in messages:
            if (seq := numbers.pop(message.envelope.key, None)) is None:
                duplicates.append(message)
            else:
                new.append((seq, message))
        await self.handle(new)
        for message in duplicates:
            await self.answer_duplicate(message)

    async def handle(self, messages: Sequence[ClaimedMessage]) -> None:
        """Bring new messages to their outcomes, in order. Neighbours of the same kind share one call of their handler."""
        if self.anyone_waits and self.attempt.source.is_first_outcome:
            prerequisites = {one.message.prerequisite for _, one in messages if one.message is not None}
            self._first_waiting = await deferred.first_waiting(
                self.tx, {one for one in prerequisites if one}, lock=True
            )
        for (kind, is_decided), group in groupby(
            messages, lambda pair: (pair[1].envelope.kind, bool(pair[1].decision))
        ):
            if not is_decided and not kinds()[kind].builds_on:
                await self._run_handler(kind, list(group))
                continue
            for seq, one in group:
                if one.decision is not None:
                    await self._write(seq, one, one.decision)
                else:
                    await self._handle_in_order(seq, one)

    async def answer_duplicate(self, one: PreparedMessage) -> None:
        """Send the same answer again. If the content is different, refuse it as another message with a used id."""
        await self._write_inbox()  # the first one may be in this transaction
        known = await inbox.find_known(self.tx, *one.envelope.key)
        assert known is not None
        if known.digest != one.envelope.digest():
            await self._refuse_used_id(one._replace(envelope=one.envelope.with_reused_id()))
            return
        if known.state == "done" and one.message is not None and handlers()[one.envelope.kind].reply.is_read_only:
            await self._run_handler(one.envelope.kind, [(known.seq, one)])
            return
        self.summary.outcomes.append((one.envelope.kind, "duplicate"))
        if known.state == "done" and not await self._may_repeat(known, one):
            return
        if known.state == "waiting":
            row = await deferred.reason_to_wait(self.tx, known.seq)
            if row is not None:
                wait = Wait(row["code"], row["text"], self.now, as_moment(row["gives_up_at"]))
                self._send_interim_answer(known.seq, one.envelope, wait)
        elif known.answer is not None:
            self._send_answer(known.seq, one.envelope, known.answer)
        else:
            self._answer_done(known.seq, one if known.state == "done" else one._replace(message=None), DONE)

    async def flush(self) -> Summary:
        """Write the outcomes, the outgoing messages and the audit trail. Make messages due whose prerequisites exist now."""
        await self._write_inbox()
        await outbox.stage_all(self.tx, self._outgoing, self.now)
        if self._new_prerequisites and self.anyone_waits:
            self.summary.has_new_work |= await deferred.make_due(self.tx, self._new_prerequisites, self.now)
        # The audit trail comes last, because it locks a row that all transactions need.
        await audit.append(self.tx, self._audit_entries, now=self.now, keys=self.programme.audit_keys)
        self.summary.has_new_work |= bool(self._outgoing)
        return self.summary

    async def _may_repeat(self, known: KnownMessage, one: PreparedMessage) -> bool:
        """Check and audit a repeated message whose answer gives access. Refuse it if the right has ended (rule 109).

        The inbox keeps the first outcome, because that did take effect.
        """
        message = one.message
        if message is None or not (handler := handlers()[message.kind]).gives_access(message):
            return True
        prepared = one.decision if isinstance(one.decision, Refuse) else one.prepared
        context = self._context(known.seq, one._replace(prepared=prepared), self.tx)
        first_result = Answer.model_validate_json(known.answer).result if known.answer else None
        refusal = await repeats.refusal_of_repeat(context, first_result or {}, handler.check_repeat)
        if refusal is None:
            record = await repeats.record_of_repeat(context)
            self._audit_entries.append(entry_of(one.envelope, message, "repeated", record=record))
        else:
            self._audit_entries.append(entry_of(one.envelope, message, f"repeat refused {refusal.code}"))
            self._send_answer(known.seq, one.envelope, answers.rejected(one.envelope, "refused", refusal))
        return refusal is None

    async def _handle_in_order(self, seq: int, one: PreparedMessage) -> None:
        """Run the handler, unless an earlier message waits for the same prerequisite. Then this one waits behind it."""
        prerequisite = one.message.prerequisite if one.message is not None else None
        if prerequisite is None or self._first_waiting.get(prerequisite, seq) >= seq:
            await self._run_handler(one.envelope.kind, [(seq, one)])
        else:
            await self._write(seq, one, behind_others(prerequisite, self.now, self.programme.policy))

    async def _run_handler(self, kind: str, messages: Sequence[ClaimedMessage]) -> None:
        handler = handlers()[kind]
        key = self.programme.audit_keys.first
        together = Counting(self.tx, key)
        recordings = [together if handler.is_bulk else Recording(self.tx, key) for _ in messages]
        contexts = [self._context(*pair, recording) for pair, recording in zip(messages, recordings, strict=True)]
        outcomes = await handler.handle_all(contexts)
        is_shared = handler.is_bulk and len(messages) > 1
        for (seq, one), context, outcome, recording in zip(messages, contexts, outcomes, recordings, strict=True):
            changes = [] if is_shared else list(recording.changes)
            if context.outgoing:
                self._outgoing += context.outgoing
                changes += email_changes((message.key for message in context.outgoing), key)
            await self._write(seq, one, outcome, changes)
        if is_shared and together.changes:
            self._audit_entries.append(audit.Entry("pmp", kind, "done", changes=together.changes))

    def _context(self, seq: int, one: PreparedMessage, tx: Transaction) -> HandlerContext[Any, Any]:
        return HandlerContext(
            message=one.message, prepared=one.prepared, envelope=one.envelope, seq=seq, tx=tx, now=self.now,
            received_at=self.attempt.received_at_of(one.envelope), programme=self.programme,
        )  # fmt: skip

    async def _write(
        self, seq: int, one: PreparedMessage, outcome: Outcome | Wait | Dead, changes: Sequence[Change] = ()
    ) -> None:
        if _ends_attempt(outcome):
            await self.attempt.source.end_attempt(self.tx, one.envelope.key)
        match outcome:
            case Done():
                self.summary.outcomes.append((one.envelope.kind, "done"))
                self._new_prerequisites.update(outcome.brings)
                self._audit_entries.append(entry_of(one.envelope, one.message, "done", changes, outcome.record))
                self._answer_done(seq, one, outcome)
            case Refuse(code):
                self._audit_entries.append(entry_of(one.envelope, one.message, f"refused {code}", changes))
                self._reject(seq, one.envelope, "refused", outcome)
            case Defer():
                prerequisite = one.message.prerequisite if one.message is not None else None
                policy = self.programme.policy
                await self._write(seq, one, after_defer(outcome, prerequisite, self.attempt, self.now, policy))
            case Wait():
                await self._defer(seq, one.envelope, outcome)
            case Dead():
                await self._store_failure(seq, one.envelope, outcome)
            case _:
                assert_never(outcome)

    async def _defer(self, seq: int, envelope: Envelope, wait: Wait) -> None:
        if wait.waits_for is not None:
            self.anyone_waits = True
            if wait.is_ordered:
                self._first_waiting[wait.waits_for] = min(seq, self._first_waiting.get(wait.waits_for, seq))
        self.summary.outcomes.append((envelope.kind, "waiting"))
        self.summary.has_new_work = True
        self._outcomes.append(InboxOutcome(seq, "waiting", None))
        await deferred.put(
            self.tx, seq=seq, envelope=envelope, code=wait.code, text=wait.text, attempts=wait.attempts, now=self.now,
            due_at=wait.due_at, gives_up_at=wait.gives_up_at, waits_for=wait.waits_for, is_ordered=wait.is_ordered,
            place=wait.place,
        )  # fmt: skip
        await attempt_log.add(
            self.tx,
            envelope.key,
            "failed" if wait.is_retry else "waiting",
            self.now,
            code=wait.code,
            text=wait.text,
            place=wait.place,
        )
        if not self.attempt.is_sender_informed:
            self._send_interim_answer(seq, envelope, wait)

    async def _store_failure(self, seq: int, envelope: Envelope, dead: Dead) -> None:
        """Refuse a message that its sender must correct. Any other one needs an operator. The sender learns why."""
        is_refused = needs_correction(envelope, dead.reason, self.programme)
        state: Literal["refused", "dead"] = "refused" if is_refused else "dead"
        self._audit_entries.append(entry_of(envelope, None, f"{state} {dead.reason.code}"))
        self._reject(seq, envelope, state, dead.reason)
        await dead_letters.put(
            self.tx, seq=seq, envelope=body_to_keep(envelope, dead.reason, self.programme), reason=dead.reason,
            origin=dead.origin, attempts=dead.attempts, now=self.now, state="refused" if is_refused else "open",
        )  # fmt: skip

    async def _refuse_used_id(self, one: PreparedMessage) -> None:
        """Refuse the message once, and send its answer again to later duplicates."""
        claimed = await inbox.claim_all(self.tx, [one.envelope], self.now)
        if one.envelope.key not in claimed:
            await self.answer_duplicate(one)
            return
        text = "The message_id was used before for another content."
        reason = Reason("message_id_reused", text, "message_id", is_senders_mistake=True)
        await self._write(claimed[one.envelope.key], one, Dead(reason, self.attempt.number))

    def _answer_done(self, seq: int, one: PreparedMessage, outcome: Done) -> None:
        """Arrange the reply to an accepted message, as its handler's reply policy says."""
        envelope = one.envelope
        handler = handlers().get(envelope.kind)  # The kind of an old message may no longer exist.
        policy = ReplyPolicy.stored() if handler is None else handler.reply
        has_result = outcome.result is not None
        if has_result and not policy.is_read_only:
            reply = answers.accepted(envelope, outcome)
            self._answers[seq] = reply  # The inbox keeps it, so that a duplicate gets the same reply.
            self._send_answer(seq, envelope, reply)
            return
        if not envelope.reply_to:
            return
        builds_result_later = policy.build_result is not None and one.message is not None
        if has_result or builds_result_later:  # This reply is sent after the commit, and is never stored.
            self.summary.private_answers.append((self._context(seq, one, self.tx), outcome.result))
        else:
            self._send_answer(seq, envelope, answers.accepted(envelope, outcome))

    def _reject(self, seq: int, envelope: Envelope, state: Literal["refused", "dead"], why: Refuse | Reason) -> None:
        self.summary.outcomes.append((envelope.kind, state))
        answer = answers.rejected(envelope, "refused" if state == "refused" else "failed", why)
        self._outcomes.append(InboxOutcome(seq, state, answer))
        self._send_answer(seq, envelope, answer)

    def _send_interim_answer(self, seq: int, envelope: Envelope, wait: Wait) -> None:
        if not wait.is_retry:
            self._send_answer(seq, envelope, answers.waiting(envelope, wait))

    def _send_answer(self, seq: int, envelope: Envelope, answer: str) -> None:
        if envelope.reply_to:
            about = envelope.own_id or None
            message = OutgoingMessage("answer", ANSWER_KIND, envelope.reply_to, {}, None, seq, about, answer)
            self._outgoing.append(message)

    async def _write_inbox(self) -> None:
        answers_of_done, self._answers = self._answers, {}
        await inbox.answer_all(self.tx, answers_of_done)
        outcomes, self._outcomes = self._outcomes, []
        await inbox.settle_all(self.tx, outcomes, self.now)


def _ends_attempt(outcome: Outcome | Wait | Dead) -> bool:
    """Return whether this is what came of a running attempt. ``Defer`` is decided first, and the broker gives up between two."""
    return outcome.origin == "process" if isinstance(outcome, Dead) else not isinstance(outcome, Defer)


def needs_correction(envelope: Envelope, reason: Reason, programme: Programme) -> bool:
    """Return whether the sender must correct the message. Messages of unknown senders need an operator."""
    return reason.is_senders_mistake and envelope.sender in programme.publishers


def body_to_keep(envelope: Envelope, reason: Reason, programme: Programme) -> Envelope:
    """Return a dead letter as it is stored: sealed, and if it is refused, only the beginning of the body."""
    if needs_correction(envelope, reason, programme):
        envelope = shorten_body(envelope)
    return seal_body(envelope, programme.vault)

"""Discard dead letters, and give each sender a final answer in the same transaction."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from handlers.accounts.held_withdrawals import has_newer_status
from handlers.context import AnyContext, Context, ProgramSettings
from handlers.dispensing.checks.parsing import ParsedSubmission
from handlers.dispensing.intake.discarded import follow_up_discard, read_discarded
from handlers.ordering.discard_emails import email_administrators, email_submitters
from handlers.ordering.discarded_withdrawals import list_access_tasks
from handlers.ordering.former_addresses import follow_address_changes, follow_later_moves
from handlers.ordering.ordering import SUPERSEDED, is_superseded
from handlers.registry import handlers
from handlers.rights.held import is_authorized, may_send
from handlers.secrets.held_messages import read_held_message
from messages.credential import CredentialChanged
from messages.envelope import Envelope
from messages.errors import Misconfigured
from messages.message import Message, is_worth_waiting_for, kinds
from store.contract import Store, Transaction
from store.messaging import dead_letters, held_messages, outbox
from store.messaging.dead_letters import Reason
from store.messaging.held_messages import OpenLetter
from store.operations.audit import Operator
from workers.consumer import answers
from workers.consumer.attempt import OUTAGE_ERRORS
from workers.operator_tools.operator_actions import Decision

_SUPERSEDED = Reason(SUPERSEDED, "An operator has discarded this message. A later one has decided the same matter.")


@dataclass(slots=True)
class Audience:
    """Who learns of some discards."""

    senders: set[str] = field(default_factory=set)
    """The broker users that get a final reply, or can poll for it."""
    recipients: set[str] = field(default_factory=set)
    """The addresses that get an email."""

    def as_json(self) -> dict[str, list[str]]:
        """Return the keys that a command adds to its JSON output."""
        return {"replied_to": sorted(self.senders), "emailed": sorted(self.recipients)}

    def describe(self) -> str:
        """Return two sentences for the operator."""
        senders, recipients = (", ".join(sorted(names)) or "nobody" for names in (self.senders, self.recipients))
        return f"Final reply to: {senders}. Email to: {recipients}."


@dataclass(frozen=True, slots=True)
class _DecodedLetter:
    """An open dead letter with its content. Decoding can take long, so it happens before the transaction."""

    number: int
    letter: OpenLetter
    message: Message | None
    """None if the body cannot be read."""
    parsed_submission: ParsedSubmission | None
    """The records that a pharmacy may have to send again. None for other types of messages."""


class _RollBack(Exception):
    """Ends the transaction of a dry run, and carries its result."""

    def __init__(self, audience: Audience) -> None:
        self.audience = audience


@dataclass(slots=True)
class Discarder:
    """Discards dead letters one at a time, and collects who is told."""

    store: Store
    programme: ProgramSettings
    is_dry_run: bool = False
    audience: Audience = field(default_factory=Audience)

    async def perform(self, numbers: Sequence[int], decision: Decision) -> AsyncIterator[tuple[int, bool]]:
        """Yield each dead letter's number and whether it was open.

        Raises:
            Misconfigured: This process lacks the settings with which to follow up on a submission.
        """
        for number in numbers:
            yield number, await self._discard(number, decision)

    async def _discard(self, number: int, decision: Decision) -> bool:
        letter = await self.store.read(lambda tx: held_messages.load_open_letter(tx, number))
        if letter is None:
            return False
        self._check_settings(letter)
        decoded = await self._decode(number, letter)
        try:
            audience = await self.store.write(lambda tx: self._write_discard(tx, decoded, decision))
        except _RollBack as dry_run:
            audience = dry_run.audience
        if audience is None:
            return False
        self.audience.senders |= audience.senders
        self.audience.recipients |= audience.recipients
        return True

    def _check_settings(self, letter: OpenLetter) -> None:
        if _holds_failed_fills(letter) and letter.envelope.sealed_with and not self.programme.vault.can_seal:
            raise Misconfigured(
                "Discarding a submission requires a worker's settings, including its keys, to find out which fills are missing."
            )

    async def _decode(self, number: int, letter: OpenLetter) -> _DecodedLetter:
        message = await asyncio.to_thread(read_held_message, letter.envelope, self.programme.vault)
        parsed_submission = None
        if _holds_failed_fills(letter) or _is_submission(message):
            parsed_submission = await asyncio.to_thread(
                read_discarded, message, letter.envelope, letter.received_at, self.programme.policy
            )
        return _DecodedLetter(number, letter, message, parsed_submission)

    async def _write_discard(self, tx: Transaction, decoded: _DecodedLetter, decision: Decision) -> Audience | None:
        """Stage the reply and the emails, and close the dead letter. Return who is told, or None if it is no longer open."""
        letter, envelope = decoded.letter, decoded.letter.envelope
        now = decision.now()
        if not await dead_letters.lock_open(tx, decoded.number):
            return None
        context = Context(tx=tx, programme=self.programme, now=now).for_message(
            decoded.message, envelope, seq=letter.seq, received_at=letter.received_at
        )
        reason, recipients = await _follow_up(context, letter, decoded.parsed_submission)
        reply = answers.rejected(envelope, "refused", reason)
        audience = Audience(recipients=set(recipients))
        if _is_reply_awaited(envelope):
            audience.senders.add(envelope.sender)
            if envelope.reply_to:  # Otherwise the sender polls for the reply.
                context.outgoing.append(answers.build_outgoing(letter.seq, envelope, reply))
        await outbox.stage_all(tx, context.outgoing, now)
        if self.is_dry_run:
            raise _RollBack(audience)
        await dead_letters.discard(
            tx, decoded.number, operator=decision.operator, reason=decision.why, now=now, reply=reply
        )
        return audience


async def preview_discard(store: Store, programme: ProgramSettings, numbers: Sequence[int], now: datetime) -> Audience:
    """Return who would be told if these dead letters were discarded. Change nothing."""
    discarder = Discarder(store, programme, is_dry_run=True)
    operator = Operator("preview", audit_keys=programme.audit_keys)
    async for _ in discarder.perform(numbers, Decision(operator, why="", now=lambda: now)):
        pass
    return discarder.audience


def _holds_failed_fills(letter: OpenLetter) -> bool:
    return letter.hold == "failed"


def _is_submission(message: Message | None) -> bool:
    return message is not None and message.after_failover == "submission"


def _is_reply_awaited(envelope: Envelope) -> bool:
    """Return whether the sender may still be waiting. That is assumed for a message of an unknown type."""
    return envelope.kind not in kinds() or is_worth_waiting_for(envelope.kind)


async def _follow_up(
    context: AnyContext, letter: OpenLetter, parsed_submission: ParsedSubmission | None
) -> tuple[Reason, Sequence[str]]:
    """Return what the reply says, and who gets an email. A sender without permission learns nothing about our data."""
    # Held fills were authorized when they failed, and are missing even if their sender has lost its permission since.
    if not _holds_failed_fills(letter) and not await _may_take_effect(context):
        return answers.DISCARDED, ()
    if parsed_submission is None:
        if context.message is not None and await _is_outdated(context):
            return _SUPERSEDED, ()
        return answers.DISCARDED, await email_administrators(context, await list_access_tasks(context))
    follow_up = await follow_up_discard(context, parsed_submission)
    if follow_up.is_replaced:
        return Reason(SUPERSEDED, follow_up.text), ()
    await email_submitters(context, follow_up)
    recipients = [*follow_up.recipients, *await email_administrators(context, follow_up.tasks)]
    return Reason(answers.DISCARDED.code, f"{follow_up.text} Use a new message ID."), recipients


async def _may_take_effect(context: AnyContext) -> bool:
    """Return whether a replay would pass the permission checks. Of an unreadable message, only the sender is known."""
    if context.message is None:
        return await may_send(context, context.envelope)
    return await is_authorized(await follow_address_changes(await follow_later_moves(context)))


async def _is_outdated(context: AnyContext) -> bool:
    handlers()  # This loads the declarations of what each message type decides.
    if isinstance(context.message, CredentialChanged) and await has_newer_status(context):
        return True
    try:
        return await is_superseded(context)
    except OUTAGE_ERRORS:
        raise
    except Exception:  # noqa: BLE001 - This may be the very bug for which the message is discarded.
        return False

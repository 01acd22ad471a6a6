"""Discard dead letters, and give each sender a final answer in the same transaction."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime

from handlers.accounts.held_withdrawals import has_newer_status
from handlers.context import AnyContext, Context, Programme
from handlers.dispensing.checks.parsing import ParsedSubmission
from handlers.dispensing.intake.discarded import follow_up_discard, read_discarded
from handlers.registry import handlers
from handlers.replays.discard_emails import email_administrators, email_submitters
from handlers.replays.discarded_withdrawals import list_access_tasks
from handlers.replays.former_addresses import follow_address_changes, follow_later_moves
from handlers.replays.ordering import SUPERSEDED, is_superseded
from handlers.rights.held import is_authorized, may_send
from handlers.secrets.held_messages import read_held_message
from messages.credential import CredentialChanged
from messages.errors import Misconfigured
from messages.message import is_worth_waiting_for, kinds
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


class _RollBack(Exception):
    """Ends the transaction of a dry run."""


@dataclass(slots=True)
class Discarder:
    """Discards dead letters one at a time, and collects who is told."""

    store: Store
    programme: Programme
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
        envelope, received_at = letter.envelope, letter.received_at
        message = await asyncio.to_thread(read_held_message, envelope, self.programme.vault)
        read = None
        if letter.hold == "failed" or (message is not None and message.after_failover == "submission"):
            read = await asyncio.to_thread(read_discarded, message, envelope, received_at, self.programme.policy)
        is_awaited = envelope.kind not in kinds() or is_worth_waiting_for(envelope.kind)
        recipients: Sequence[str] = ()
        was_open = False

        async def write(tx: Transaction) -> None:
            nonlocal recipients, was_open
            now = decision.now()
            was_open = await dead_letters.lock_open(tx, number)
            if not was_open:
                return
            context = Context(tx=tx, programme=self.programme, now=now).for_message(
                message, envelope, seq=letter.seq, received_at=received_at
            )
            reason, recipients = await _follow_up(context, letter, read)
            reply = answers.rejected(envelope, "refused", reason)
            if is_awaited and envelope.reply_to:
                context.outgoing.append(answers.build_outgoing(letter.seq, envelope, reply))
            await outbox.stage_all(tx, context.outgoing, now)
            if self.is_dry_run:
                raise _RollBack
            await dead_letters.discard(
                tx, number, operator=decision.operator, reason=decision.why, now=now, reply=reply
            )

        with suppress(_RollBack):
            await self.store.write(write)
        if was_open and is_awaited:
            self.audience.senders.add(envelope.sender)
        if was_open:
            self.audience.recipients.update(recipients)
        return was_open

    def _check_settings(self, letter: OpenLetter) -> None:
        if letter.hold == "failed" and letter.envelope.sealed_with and not self.programme.vault.can_seal:
            raise Misconfigured(
                "Discarding a submission requires a worker's settings, including its keys, to find out which fills are missing."
            )


async def preview_discard(store: Store, programme: Programme, numbers: Sequence[int], now: datetime) -> Audience:
    """Return who would be told if these dead letters were discarded. Change nothing."""
    discarder = Discarder(store, programme, is_dry_run=True)
    operator = Operator("preview", audit_keys=programme.audit_keys)
    async for _ in discarder.perform(numbers, Decision(operator, why="", now=lambda: now)):
        pass
    return discarder.audience


async def _follow_up(
    context: AnyContext, letter: OpenLetter, read: ParsedSubmission | None
) -> tuple[Reason, Sequence[str]]:
    """Return what the reply says, and who gets an email. A sender without permission learns nothing about our data."""
    # Held fills were authorized when they failed, and are missing even if their sender has lost its permission since.
    if letter.hold != "failed" and not await _may_take_effect(context):
        return answers.DISCARDED, ()
    if read is None:
        if context.message is not None and await _is_outdated(context):
            return _SUPERSEDED, ()
        return answers.DISCARDED, await email_administrators(context, await list_access_tasks(context))
    follow_up = await follow_up_discard(context, read)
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

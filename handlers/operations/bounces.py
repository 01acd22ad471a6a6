"""Suppress email addresses whose mailboxes no longer exist.

A permanent bounce suppresses the address at once. So does the fifth strike within a month, because nobody reads such a
mailbox. A strike is a temporary bounce that is about the mailbox itself. If the mail server rejects a mailbox while the
relay is sending, that counts as a bounce too.

An email to a suppressed address is refused. It is not sent when the address is restored, because it would be out of
date.
"""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta

from handlers.context import HandlerContext
from handlers.operations.bounce_waves import find_wave, is_about_mailbox, is_confirmed
from handlers.outcomes import DONE, Done, Refuse
from handlers.program.policy import Policy
from handlers.registry import handles
from messages.mail import MailAddressRestored, MailBounced, is_mailbox_gone
from store.contract import Transaction
from store.messaging import bounces
from store.messaging.bounces import Bounce


@handles(MailBounced)
async def record_bounce(context: HandlerContext[MailBounced]) -> Done:
    """Store a bounce. Suppress the address if its mailbox is gone, or if it has reached the limit of strikes."""
    message = context.message
    status = message.status
    bounced_at = min(message.bounced_at or context.now, context.now)
    # Without a status, we trust whoever reported the bounce. Other permanent bounces are stored as transient.
    is_gone = message.permanence == "permanent" and (status is None or is_mailbox_gone(status))
    bounce = Bounce(message.address, "permanent" if is_gone else "transient", bounced_at, context.seq, status)
    await apply_bounce(context.tx, bounce, context.policy, context.now)
    return DONE


async def apply_bounce(tx: Transaction, bounce: Bounce, policy: Policy, now: datetime) -> bool:
    """Store a bounce, and suppress its address if that is due. Return whether the bounce is part of a wave."""
    await bounces.lock(tx)
    is_gone = bounce.act == "permanent"
    if is_gone and await _is_known_to_be_gone(tx, bounce.address):
        # Urgent emails still go to a suppressed address. Their bounces are no news.
        await bounces.record(tx, replace(bounce, act="repeated"))
        return False
    if is_gone and await is_confirmed(tx, bounce):
        await bounces.record(tx, replace(bounce, act="repeated"))
        await bounces.suppress(tx, bounce)
        return False
    await bounces.record(tx, bounce)
    if wave := await find_wave(tx, bounce.status, bounce.at):
        # This also restores the addresses that were suppressed before the wave was recognized.
        await bounces.record_wave(tx, bounce, wave, now)
        return True
    if is_gone or (is_about_mailbox(bounce.status) and await _has_too_many_strikes(tx, bounce, policy)):
        await bounces.suppress(tx, bounce)
    return False


async def _is_known_to_be_gone(tx: Transaction, address: str) -> bool:
    suppression = await bounces.find_suppression(tx, address)
    return suppression is not None and (suppression.status is None or is_mailbox_gone(suppression.status))


@handles(MailAddressRestored)
async def restore_address(context: HandlerContext[MailAddressRestored]) -> Done:
    """Allow email to an address again. Store who decided it and why."""
    message = context.message
    if not await bounces.restore(context.tx, message.address, context.now):
        raise Refuse(
            "address_not_marked",
            "This email address is not suppressed, so there is nothing to restore.",
            field="address",
        )
    restored = Bounce(message.address, "restored", context.now, context.seq, actor=message.actor, text=message.reason)
    await bounces.record(context.tx, restored)
    return DONE


async def _has_too_many_strikes(tx: Transaction, bounce: Bounce, policy: Policy) -> bool:
    since = bounce.at - timedelta(days=policy.transient_bounce_days)
    strikes = 0
    for status, bounced_at in await bounces.list_transient(tx, bounce.address, since):
        if is_about_mailbox(status) and await find_wave(tx, status, bounced_at) is None:
            strikes += 1
    return strikes >= policy.transient_bounces_max

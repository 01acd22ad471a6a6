"""Suppress email addresses whose mailboxes no longer exist.

A permanent bounce suppresses the address at once. So does the fifth strike within a month, because nobody reads such a
mailbox. A strike is a temporary bounce that is about the mailbox itself. If many recipients bounce with the same
status, that is a wave: the site (this installation) is at fault, and no address is suppressed. If the mail server
refuses an email while we are sending it, only that email is affected, because it may have been too large.

A status is an RFC 3463 code of the form class.subject.detail, such as ``5.1.1``. Class 4 is temporary and class 5 is
permanent.

An email to a suppressed address is refused. It is not sent when the address is restored, because it would be out of
date.

``context.seq`` is the inbox sequence number of the message being handled.
"""

from __future__ import annotations

from datetime import timedelta

from handlers.context import HandlerContext
from handlers.operations.bounce_waves import (
    find_wave,
    is_about_mailbox,
)
from handlers.outcomes import DONE, Done, Refuse
from handlers.registry import handles
from messages.mail import MailAddressRestored, MailBounced, is_mailbox_gone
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
    await bounces.record(context.tx, bounce)
    if wave := await find_wave(context.tx, status, bounced_at):
        # This also restores the addresses that were suppressed before the wave was recognized.
        await bounces.record_wave(context.tx, bounce, wave, context.now)
    elif is_gone or (is_about_mailbox(status) and await _has_too_many_strikes(context, bounce)):
        await bounces.suppress(context.tx, bounce)
    return DONE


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


async def _has_too_many_strikes(context: HandlerContext[MailBounced], bounce: Bounce) -> bool:
    since = bounce.at - timedelta(days=context.policy.transient_bounce_days)
    strikes = 0
    for status, bounced_at in await bounces.list_transient(context.tx, bounce.address, since):
        if is_about_mailbox(status) and await find_wave(context.tx, status, bounced_at) is None:
            strikes += 1
    return strikes >= context.policy.transient_bounces_max

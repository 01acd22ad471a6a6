"""Suppress email addresses whose mailboxes no longer exist.

A permanent bounce suppresses the address at once. So does the fifth strike within a month, because nobody reads such a
mailbox. A strike is a temporary bounce that is about the mailbox itself. If many recipients bounce with the same
status, that is a wave: the site (this installation) is at fault, and no address is suppressed. If the mail server
refuses an email while we are sending it, only that email is affected, because it may have been too large.

A status is an RFC 3463 code of the form class.subject.detail, such as ``5.1.1``. Class 4 is temporary and class 5 is
permanent.

An email to a suppressed address is refused. It is not sent when the address is restored, because it would be out of
date.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from handlers.context import HandlerContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.registry import handles
from messages.mail import MailAddressRestored, MailBounced, is_mailbox_gone
from store.contract import Transaction
from store.messaging import bounces
from store.messaging.bounces import Bounce, Wave
from store.operations.overview import COUNTED_MAX, Status

_WAVE_RECIPIENTS_MIN = 5
"""It is no coincidence if this many recipients bounce with the same status within ``_WAVE_WINDOW``."""
_WAVE_WINDOW = timedelta(days=1)
"""Quotas last a day, and servers give up on a day's emails at different hours."""
_EVERYDAY_SHARE = 0.02
"""A large site meets some full or unknown mailboxes every day. Below this share of the sent emails, they raise no alert."""
_DISABLED_OR_FULL = ("2.1", "2.2")  # RFC 3463 §3.3


@handles(MailBounced)
async def record_bounce(context: HandlerContext[MailBounced]) -> Done:
    """Store a bounce. Suppress the address if its mailbox is gone, or if it has reached the limit of strikes."""
    message = context.message
    status = message.status
    bounced_at = min(message.bounced_at or context.now, context.now)
    is_gone = message.permanence == "permanent" and (status is None or is_mailbox_gone(status))
    bounce = Bounce(message.address, "permanent" if is_gone else "transient", bounced_at, context.seq, status)
    await bounces.record(context.tx, bounce)
    if wave := await _find_wave(context.tx, status, bounced_at):
        await bounces.record_wave(context.tx, bounce, wave, context.now)
    elif is_gone or (_is_about_mailbox(status) and await _has_too_many_strikes(context, bounce)):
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


async def count_wave_recipients(tx: Transaction, state: Status) -> dict[str, int]:
    """Return the number of affected recipients for each status that has caused a wave in the last day."""
    last_day_counts = state.passed
    sent_emails = sum(row.number for row in last_day_counts if row.kind == "mail" and row.outcome == "sent")
    everyday_limit = min(sent_emails * _EVERYDAY_SHARE, COUNTED_MAX)
    newest_bounce_by_status = await bounces.list_wave_statuses(tx, state.seen_at - _WAVE_WINDOW)
    recipients_by_status = {}
    for status, bounced_at in sorted(newest_bounce_by_status.items()):
        recipients = await bounces.count_recipients(tx, _build_wave(status, bounced_at), limit=COUNTED_MAX)
        if not _is_everyday(status) or recipients >= everyday_limit:
            recipients_by_status[status] = recipients
    return recipients_by_status


def _is_everyday(status: str) -> bool:
    """Return whether individual mailboxes also cause this status. A status that ends in ``.0`` names no cause."""
    return _is_about_mailbox(status) or status.endswith(".0")


def _is_about_mailbox(status: str | None) -> bool:
    """Return whether a temporary bounce can be a strike. Without a status, we trust whoever reported the bounce."""
    if status is None:
        return True
    subject_and_detail = status[2:]
    permanent_status = f"5{status[1:]}"
    return subject_and_detail in _DISABLED_OR_FULL or is_mailbox_gone(permanent_status)


def _build_wave(status: str, bounced_at: datetime) -> Wave:
    return Wave(status, since=bounced_at - _WAVE_WINDOW, until=bounced_at + _WAVE_WINDOW)


async def _find_wave(tx: Transaction, status: str | None, bounced_at: datetime) -> Wave | None:
    """Return the wave that a bounce is part of, if many recipients got its status."""
    if status is None or is_mailbox_gone(status):
        return None
    wave = _build_wave(status, bounced_at)
    recipients = await bounces.count_recipients(tx, wave, limit=_WAVE_RECIPIENTS_MIN)
    return wave if recipients == _WAVE_RECIPIENTS_MIN else None


async def _has_too_many_strikes(context: HandlerContext[MailBounced], bounce: Bounce) -> bool:
    since = bounce.at - timedelta(days=context.policy.transient_bounce_days)
    strikes = 0
    for status, bounced_at in await bounces.list_transient(context.tx, bounce.address, since):
        if _is_about_mailbox(status) and await _find_wave(context.tx, status, bounced_at) is None:
            strikes += 1
    return strikes >= context.policy.transient_bounces_max

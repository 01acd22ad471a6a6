"""Detect waves of bounces.

If many recipients bounce with the same status, that is a wave: the site (this installation) is at fault, and not the
mailboxes.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from math import ceil

from messages.mail import is_mailbox_gone
from store.contract import Transaction
from store.messaging import bounces, outbox
from store.messaging.bounces import Bounce, Wave
from store.operations.overview import COUNTED_MAX, Status

_WAVE_RECIPIENTS_MIN = 5
"""It is no coincidence if this many recipients bounce with the same status within ``_WAVE_WINDOW``."""
_WAVE_WINDOW = timedelta(days=1)
"""Quotas last a day, and servers give up on a day's emails at different hours."""
_EVERYDAY_SHARE = 0.02
"""A large site meets some full or unknown mailboxes every day. Below this share of the emails, they are no wave."""
_DISABLED_OR_FULL = ("2.1", "2.2")  # RFC 3463 §3.3
_NO_SUCH_DOMAIN = "5.4.4"  # Postfix reports this for a domain that no longer exists.
_CONFIRMED_AFTER = timedelta(days=2)
"""A mailbox that is still unknown after a weekend is gone. Otherwise outdated addresses would be a wave forever."""
_CONFIRMED_WITHIN = timedelta(days=120)
"""An address that gets only the quarterly password reminders must be confirmed too."""
_OUTAGE_SHARE = 0.25
"""Outdated addresses do not explain a wave that hits this share of the sent emails, so such a wave confirms nothing."""


async def count_wave_recipients(tx: Transaction, state: Status) -> dict[str, int]:
    """Return the number of affected recipients for each status that has caused a wave in the last day.

    ``state`` is not a bounce status, but a snapshot of the system's activity, which was taken at ``seen_at``.
    """
    last_day_counts = state.passed  # The message counts of the last 24 hours, by kind and outcome.
    sent_emails = sum(row.number for row in last_day_counts if row.kind == "mail" and row.outcome == "sent")
    # Recipients are counted only up to ``COUNTED_MAX``, so a higher limit could never be reached.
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
    return is_about_mailbox(status) or status.endswith(".0") or status == _NO_SUCH_DOMAIN


def is_about_mailbox(status: str | None) -> bool:
    """Return whether a temporary bounce is about the mailbox itself, and so counts toward suppressing its address.

    Without a status, we trust whoever reported the bounce.
    """
    if status is None:
        return True
    subject_and_detail = status[2:]
    permanent_status = f"5{status[1:]}"
    return subject_and_detail in _DISABLED_OR_FULL or is_mailbox_gone(permanent_status)


def _build_wave(status: str, bounced_at: datetime) -> Wave:
    return Wave(status, since=bounced_at - _WAVE_WINDOW, until=bounced_at + _WAVE_WINDOW)


async def find_wave(tx: Transaction, status: str | None, bounced_at: datetime) -> Wave | None:
    """Return the wave that a bounce is part of, if many recipients got its status."""
    if status is None:
        return None
    wave = _build_wave(status, bounced_at)
    # A department that closes can take five mailboxes with it, and a mailbox that is gone is a definite answer.
    recipients_min = _WAVE_RECIPIENTS_MIN + 1 if is_mailbox_gone(status) else _WAVE_RECIPIENTS_MIN
    if not await _has_hit(tx, wave, recipients_min):
        return None
    if is_about_mailbox(status):
        # Emails in progress count too. Otherwise the first few unknown mailboxes of a large mailing would be a wave.
        emails = await outbox.count_sent_emails(tx, wave.since, wave.until)
        emails += await outbox.count_emails_in_progress(tx, bounced_at)
        if not await _has_hit(tx, wave, emails * _EVERYDAY_SHARE):
            return None
    return wave


async def is_confirmed(tx: Transaction, bounce: Bounce) -> bool:
    """Return whether a permanent bounce repeats one from days ago, while most other emails are being delivered."""
    since, until = bounce.at - _CONFIRMED_WITHIN, bounce.at - _CONFIRMED_AFTER
    if bounce.status is None or not await bounces.has_permanent(tx, bounce.address, since, until):
        return False
    wave = _build_wave(bounce.status, bounce.at)
    sent_emails = await outbox.count_sent_emails(tx, wave.since, wave.until)
    return not await _has_hit(tx, wave, sent_emails * _OUTAGE_SHARE)


async def retry_emails(tx: Transaction, now: datetime) -> None:
    """Send the emails again that were given up before their bounces were recognized as a wave."""
    await bounces.retry_emails(tx, now - _WAVE_WINDOW, now)


async def _has_hit(tx: Transaction, wave: Wave, recipients_min: float) -> bool:
    limit = ceil(recipients_min)
    return await bounces.count_recipients(tx, wave, limit=limit) >= limit

"""Detect waves of bounces.

If many recipients bounce with the same status, that is a wave: the site (this installation) is at fault, and not the mailboxes.
A status is an RFC 3463 code of the form class.subject.detail, such as ``5.1.1``. Class 4 is temporary and class 5 is permanent.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from messages.mail import is_mailbox_gone
from store.contract import Transaction
from store.messaging import bounces
from store.messaging.bounces import Wave
from store.operations.overview import COUNTED_MAX, Status

_WAVE_RECIPIENTS_MIN = 5
"""It is no coincidence if this many recipients bounce with the same status within ``_WAVE_WINDOW``."""
_WAVE_WINDOW = timedelta(days=1)
"""Quotas last a day, and servers give up on a day's emails at different hours."""
_EVERYDAY_SHARE = 0.02
"""A large site meets some full or unknown mailboxes every day. Below this share of the sent emails, they raise no alert."""
_DISABLED_OR_FULL = ("2.1", "2.2")  # RFC 3463 §3.3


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
    return is_about_mailbox(status) or status.endswith(".0")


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
    # A mailbox that does not exist is never the site's fault, however many there are.
    if status is None or is_mailbox_gone(status):
        return None
    wave = _build_wave(status, bounced_at)
    recipients = await bounces.count_recipients(tx, wave, limit=_WAVE_RECIPIENTS_MIN)
    return wave if recipients == _WAVE_RECIPIENTS_MIN else None

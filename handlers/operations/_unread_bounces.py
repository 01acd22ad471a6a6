"""Alert operators if nothing bounces any more, because then the bounces are probably not being read.

Every site with many recipients has some dead addresses. Unlike a heartbeat of `pmp mail bounce`, their silence also reveals a
broken alias or IMAP client.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Final

from handlers.operations.operator_alerts import OperatorAlert
from handlers.program.policy import Policy
from messages.values.date_display import format_date
from store.contract import Transaction
from store.messaging import bounce_silence

_SILENCE_MIN: Final = timedelta(days=14)
"""One mailing to a list that was just cleaned may have no bounce."""
_PERIOD: Final = timedelta(days=60)
"""Older emails do not count, so that a pilot's few emails never add up to an alert."""
_BOUNCE_DELAY: Final = timedelta(days=1)
"""Nearly all bounces of a dead address arrive within this time."""


async def find_unread_bounces_alert(tx: Transaction, policy: Policy, now: datetime) -> OperatorAlert | None:
    """Return the alert if the site has sent many emails, over weeks, since its last bounce."""
    email_count = policy.emails_without_bounce_max
    if not email_count:
        return None
    since = now - _PERIOD
    failure = await bounce_silence.find_last_failure(tx)
    if failure and failure.failed_at > since:
        if failure.is_rejection:  # The mail server rejects dead addresses at once, so it need not send bounces.
            return None
        since = failure.failed_at
    period = await bounce_silence.find_sending_period(tx, since, email_count)
    if period is None:
        return None
    first_at, last_at = period
    if now - first_at < _SILENCE_MIN or now - last_at < _BOUNCE_DELAY:
        return None
    last_bounce = f"since {format_date(policy.local_date(failure.failed_at))}" if failure else "yet"
    return OperatorAlert(
        "bounces_unread",
        "today",
        f"No bounce has been read {last_bounce}, although {email_count:,} or more emails were sent",
        "Dead addresses and blocks go unnoticed. Check the bounce mailbox, and the cron job that reads it.",
        "pmp mail bounce MAILBOX",
    )

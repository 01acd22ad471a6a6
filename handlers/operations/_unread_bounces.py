"""Alert operators if nothing bounces any more, because then the bounces are probably not being read.

Every site with many recipients has some dead addresses. Unlike a heartbeat of `pmp mail bounce`, their silence also reveals a
broken alias or IMAP client.
"""

from datetime import datetime, timedelta
from typing import Final

from handlers.operations.bounce_waves import BOUNCE_DELAY_MAX
from handlers.operations.operator_alerts import OperatorAlert
from handlers.program.policy import Policy
from messages.mail import is_mailbox_gone
from messages.values.date_display import format_date
from store.contract import Transaction
from store.messaging import bounce_silence
from store.messaging.bounce_silence import LastFailure, Probe

_SILENCE_MIN: Final = timedelta(days=14)
"""One mailing to a list that was just cleaned may have no bounce."""
_PERIOD: Final = timedelta(days=60)
"""Older emails do not count, so that a pilot's few emails never add up to an alert."""
_BOUNCE_DELAY: Final = timedelta(days=1)
"""Nearly all bounces of a dead address arrive within this time."""
_SILENT_MAILBOXES_MIN: Final = 3
"""One or two mailboxes may really have been created again."""


async def find_unread_bounces_alert(tx: Transaction, policy: Policy, now: datetime) -> OperatorAlert | None:
    """Return the alert if nothing has bounced for weeks, despite many emails or emails to mailboxes that do not exist."""
    email_count = policy.emails_without_bounce_max
    if not email_count:
        return None
    failure = await bounce_silence.find_last_failure(tx)
    if await _has_sent_many(tx, failure, email_count, now):
        evidence = f"{email_count:,} or more emails were sent"
    elif await _are_dead_mailboxes_silent(tx, failure, now):
        evidence = "emails were sent to several addresses that used to bounce"
    else:
        return None
    last_bounce = f"since {format_date(policy.local_date(failure.failed_at))}" if failure else "yet"
    return OperatorAlert(
        "bounces_unread",
        "today",
        f"No bounce has been read {last_bounce}, although {evidence}",
        "Dead addresses and blocks go unnoticed. Check the bounce mailbox, and the cron job that reads it.",
        "pmp mail bounce MAILBOX",
    )


async def _has_sent_many(tx: Transaction, failure: LastFailure | None, email_count: int, now: datetime) -> bool:
    since = now - _PERIOD
    if failure and failure.failed_at > since:
        if failure.is_rejection:  # The mail server rejects dead addresses at once, so it need not send bounces.
            return False
        since = failure.failed_at
    period = await bounce_silence.find_sending_period(tx, since, email_count)
    if period is None:
        return False
    first_at, last_at = period
    return now - first_at >= _SILENCE_MIN and now - last_at >= _BOUNCE_DELAY


async def _are_dead_mailboxes_silent(tx: Transaction, failure: LastFailure | None, now: datetime) -> bool:
    if failure is None or failure.is_rejection or now - failure.failed_at < _SILENCE_MIN:
        return False
    probes = await bounce_silence.list_unbounced_probes(tx, failure.failed_at)
    return sum(_should_have_bounced(probe, now) for probe in probes) >= _SILENT_MAILBOXES_MIN


def _should_have_bounced(probe: Probe, now: datetime) -> bool:
    # Silence alone restores an address only after the longest delay. Before that, its owner or an operator has done so.
    is_known_to_work = probe.restored_at is not None and probe.restored_at < probe.sent_at + BOUNCE_DELAY_MAX
    return is_mailbox_gone(probe.status) and not is_known_to_work and now - probe.sent_at >= _BOUNCE_DELAY

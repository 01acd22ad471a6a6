"""Decide from the evidence whether a rejected or bounced email is the fault of the site (this installation) or of its address.

The site is at fault if the mail server accepts nobody, if a large share of the recipients begin to fail, if several begin
to block us, or if the status names our own address or quota. Such failures are a *wave*. Only onsets are counted, so addresses
that have been dead for months never add up to a wave, and one that has worked since the last outage is new evidence.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from math import ceil

from handlers.operations.mail_blocks import count_blocked_recipients
from messages.mail import UNDEFINED_STATUS, is_about_sender, is_about_sender_alone, is_mailbox_gone
from store.contract import Transaction
from store.messaging import mail_failures, outbox
from store.messaging.mail_failures import Cause, Failure, Period
from store.operations.overview import COUNTED_MAX, Status

_HOUR = timedelta(hours=1)
_DAY = timedelta(days=1)
_EARLIEST = datetime(2000, 1, 1, tzinfo=UTC)

_WAVE_RECIPIENTS_MIN = 6
"""A practice that closes can take five mailboxes with it."""
_BLOCKED_RECIPIENTS_MIN = 5
"""Fewer recipients who begin to block us on one day are a closed practice or their own spam filters."""
_SHARE_OF_BUSIEST_DAY = 0.02
"""Addresses that were in use do not die at this rate, but a hospital's mail server can fail for that many."""
_SHARE_OF_SAME_PERIOD = 0.25
"""Even addresses that got no email for years do not fail at this rate."""
_BOUNCE_DAYS_MAX = 6
BOUNCE_DELAY_MAX = timedelta(days=_BOUNCE_DAYS_MAX)
"""Mail servers give up after five days, so Monday's reminders can bounce on Saturday."""
_PATIENCE = timedelta(days=2)
"""An address that still fails after a weekend is at fault. Otherwise outdated addresses would be a wave forever."""
WAVE_MEMORY = timedelta(days=14)
"""After this time, an address's part in a wave says nothing about its next failure. Weekly emails must fall within it."""
_DISABLED_OR_FULL = ("2.1", "2.2")  # RFC 3463 §3.3


@dataclass(frozen=True, slots=True)
class Finding:
    """Why a failure is the site's fault, and which other failures have the same cause."""

    cause: Cause
    since: datetime
    """None of these failures is about an earlier email."""
    includes: Callable[[Failure], bool]


async def find_site_fault(
    tx: Transaction,
    failure: Failure,
    earlier: Sequence[Failure],
    *,
    failures_max: int = 0,  # noqa: ARG001 - programs for 0.8.0 pass it
) -> Finding | None:
    """Return why a stored failure is the site's fault, or None if it counts against its address.

    ``earlier`` has the address's other failures, newest first.
    """
    if finding := await _check_block(tx, failure) or await _check_nobody_accepted(tx, failure):
        return finding
    if is_about_sender_alone(failure.status):
        return Finding("sender", failure.failed_at, failure.__eq__)
    if failure.onset is not None:
        return await _check_large_share(tx, failure)
    if earlier and earlier[0].cause is not None and await _is_wave_still_likely(tx, failure):
        return Finding("continued", failure.failed_at, failure.__eq__)
    return None


def is_block(status: str) -> bool:
    """Return whether a status says that the recipient's side refuses our emails. A closed practice often says the same."""
    return is_about_sender(status) and not is_about_sender_alone(status)


async def _check_block(tx: Transaction, failure: Failure) -> Finding | None:
    if failure.onset is None or not is_block(failure.status):
        return None
    day = _surround(failure.failing_since, _DAY)
    onsets = await mail_failures.count_sudden_onsets(tx, failure.status, day, limit=_BLOCKED_RECIPIENTS_MIN)
    return _build_finding("sender", failure.status, day) if onsets >= _BLOCKED_RECIPIENTS_MIN else None


async def _check_nobody_accepted(tx: Transaction, failure: Failure) -> Finding | None:
    """Look at the emails between the deliveries before and after this one, however long ago they were sent."""
    if failure.attempted_at is None or failure.is_amid_deliveries:
        return None
    gap = Period(
        since=await mail_failures.find_delivery(tx, "before", failure.attempted_at) or _EARLIEST,
        until=await mail_failures.find_delivery(tx, "after", failure.attempted_at) or failure.failed_at + _DAY,
    )
    onsets = await mail_failures.list_onsets(tx, gap, limit=_WAVE_RECIPIENTS_MIN)
    if len(onsets) >= _WAVE_RECIPIENTS_MIN:
        return Finding("nobody_accepted", gap.since, lambda other: other.attempted_at in gap)
    return None


async def _check_large_share(tx: Transaction, failure: Failure) -> Finding | None:
    day = _surround(failure.failing_since, _DAY)
    week = Period(day.since, day.until + BOUNCE_DELAY_MAX)
    recipients = await mail_failures.count_recipients(tx, failure.status, week, limit=_WAVE_RECIPIENTS_MIN)
    if recipients < _WAVE_RECIPIENTS_MIN:
        return None  # This spares most failures the counting of a week's emails.
    # Emails in progress count too. Otherwise the first few unknown mailboxes of a large mailing would be a wave.
    in_progress = await outbox.count_emails_in_progress(tx, failure.failed_at)
    needed = _compute_share(await _count_busiest_day(tx, failure.failed_at) + in_progress, _SHARE_OF_BUSIEST_DAY)
    if await mail_failures.count_sudden_onsets(tx, failure.status, day, limit=needed) >= needed:
        return _build_finding("large_share", failure.status, day)
    for period in (day, _surround(failure.failing_since, _HOUR)):
        emails = await outbox.count_sent_emails(tx, period.since, period.until) + in_progress
        needed = _compute_share(emails, _SHARE_OF_SAME_PERIOD)
        if await mail_failures.count_attempted_onsets(tx, failure.status, period, limit=needed) >= needed:
            return _build_finding("large_share", failure.status, period)
    return None


async def _count_busiest_day(tx: Transaction, until: datetime) -> int:
    day_ends = [until - days * _DAY for days in range(-1, _BOUNCE_DAYS_MAX)]
    return max([await outbox.count_sent_emails(tx, end - _DAY, end) for end in day_ends])


async def _is_wave_still_likely(tx: Transaction, failure: Failure) -> bool:
    """Return whether it is too early to blame an address that began to fail in a wave, or too few emails were delivered."""
    if failure.failed_at < failure.failing_since + _PATIENCE:
        return True
    since = max(failure.failing_since, failure.failed_at - WAVE_MEMORY)
    emails = await outbox.count_sent_emails(tx, since, failure.failed_at)
    needed = int(emails * _SHARE_OF_SAME_PERIOD) + 1
    day = _surround(failure.failed_at, _DAY)
    return await mail_failures.count_recipients(tx, failure.status, day, limit=needed) >= needed


async def keeps_failing(tx: Transaction, failures: Sequence[Failure], failures_max: int) -> bool:
    """Return whether all emails to one address have failed for days, while others were delivered.

    ``failures`` begins with the newest. They may be months apart, because some users get few emails.
    """
    newest = failures[0]
    for count, oldest in enumerate(failures, start=1):
        if count >= failures_max and oldest.failed_at <= newest.failed_at - _PATIENCE:
            bounce_count = sum(not failure.is_rejection for failure in failures[:count])
            sent_times = await mail_failures.list_sent_times(
                tx, newest.address_key, newest.failed_at, limit=bounce_count + 1
            )
            has_received = sum(sent_at > oldest.failed_at for sent_at in sent_times) > bounce_count
            delivered_at = await mail_failures.find_delivery(tx, "after", oldest.failed_at - BOUNCE_DELAY_MAX)
            return not has_received and delivered_at is not None
    return False


def is_about_mailbox(status: str | None) -> bool:
    """Return whether a status says that the mailbox is unknown, disabled or full. Without one, we trust the reporter."""
    if not status:
        return True
    subject_and_detail = status[2:]
    permanent_status = f"5{status[1:]}"
    return subject_and_detail in _DISABLED_OR_FULL or is_mailbox_gone(permanent_status)


async def count_wave_recipients(tx: Transaction, state: Status) -> dict[str, int]:
    """Return the number of affected recipients for each status that has caused a wave in the last day, or a block.

    ``state`` is not a bounce status, but a snapshot of the system's activity, which was taken at ``seen_at``.
    """
    recipients = {
        excused.status or UNDEFINED_STATUS: excused.recipients
        for excused in await mail_failures.list_excused(tx, state.seen_at - _DAY)
        # A few dead addresses are caught in every outage. Their retries must not prolong its alert.
        if excused.has_finding or excused.recipients >= _WAVE_RECIPIENTS_MIN
    }
    for status, number in (await count_blocked_recipients(tx, state.seen_at)).items():
        recipients[status] = max(number, recipients.get(status, 0))
    return {status: min(number, COUNTED_MAX) for status, number in recipients.items() if number}


def _build_finding(cause: Cause, status: str, period: Period) -> Finding:
    """Return a finding about the addresses that began to fail with a status in a period."""
    return Finding(cause, period.since, lambda other: other.status == status and other.failing_since in period)


def _surround(moment: datetime, distance: timedelta) -> Period:
    return Period(moment - distance, moment + distance)


def _compute_share(emails: int, share: float) -> int:
    return max(ceil(emails * share), _WAVE_RECIPIENTS_MIN)

"""Decide from the evidence whether a rejected or bounced email is the fault of the site (this installation) or of its address.

The site is at fault if the mail server accepts nobody, if a large share of the recipients begin to fail, if several begin
to block us, or if the status names our own address or quota. Such failures are a *wave*.

Only *onsets* are counted: the first failure of an address that was not failing already. So addresses that have been dead for
months never add up to a wave. For example, if 1,000 reminders go out and 30 addresses that worked last month bounce with one
status, that is a wave. If the same 30 have bounced every week, it is not.
"""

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
"""The smallest wave. A practice that closes can take five mailboxes with it."""
_BLOCKED_RECIPIENTS_MIN = 5
"""The smallest block. Fewer recipients who begin to refuse us on one day are a closed practice or their own spam filters."""
_SUDDEN_SHARE_MIN = 0.02
"""Onsets of addresses in use are a wave at this share of the busiest day's emails. One hospital can have that many."""
_ATTEMPTED_SHARE_MIN = 0.25
"""Any onsets are a wave at this share of the same period's emails. Even long unused addresses do not fail at this rate."""
_BOUNCE_DAYS_MAX = 6
BOUNCE_DELAY_MAX = timedelta(days=_BOUNCE_DAYS_MAX)
"""Mail servers give up after five days, so Monday's reminders can bounce on Saturday."""
_BLAME_AFTER = timedelta(days=2)
"""An address may be blamed once it has failed for longer than a weekend. Otherwise outdated ones would be a wave forever."""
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


async def find_site_fault(tx: Transaction, failure: Failure, earlier: Sequence[Failure]) -> Finding | None:
    """Return why a stored failure is the site's fault, or None if it counts against its address.

    ``earlier`` has the address's other failures, newest first.
    """
    if finding := await _check_block(tx, failure) or await _check_nobody_accepted(tx, failure):
        return finding
    if is_about_sender_alone(failure.status):
        return _build_single_finding("sender", failure)
    if failure.onset is not None:
        return await _check_large_share(tx, failure)
    was_last_excused = bool(earlier) and earlier[0].cause is not None
    if was_last_excused and await _is_wave_still_likely(tx, failure):
        return _build_single_finding("continued", failure)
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
    """Compare the onsets with this failure's status with the number of emails that we have sent."""
    day = _surround(failure.failing_since, _DAY)
    if not await _has_enough_recipients(tx, failure.status, day):
        return None  # This spares most failures the counting of a week's emails.
    # Emails in progress count too. Otherwise the first few unknown mailboxes of a large mailing would be a wave.
    in_progress = await outbox.count_emails_in_progress(tx, failure.failed_at)
    if await _have_many_stopped_working(tx, failure, day, in_progress):
        return _build_finding("large_share", failure.status, day)
    for period in (day, _surround(failure.failing_since, _HOUR)):
        if await _have_many_attempts_failed(tx, failure.status, period, in_progress):
            return _build_finding("large_share", failure.status, period)
    return None


async def _has_enough_recipients(tx: Transaction, status: str, sent: Period) -> bool:
    """Return whether enough addresses for a wave have failed in the time in which a period's emails can bounce."""
    bounced = Period(sent.since, sent.until + BOUNCE_DELAY_MAX)
    return await mail_failures.count_recipients(tx, status, bounced, limit=_WAVE_RECIPIENTS_MIN) >= _WAVE_RECIPIENTS_MIN


async def _have_many_stopped_working(tx: Transaction, failure: Failure, period: Period, in_progress: int) -> bool:
    """Apply the low threshold, which ignores addresses whose last email was long ago."""
    emails = await _count_busiest_day(tx, failure.failed_at) + in_progress
    needed = _compute_wave_size(emails, _SUDDEN_SHARE_MIN)
    return await mail_failures.count_sudden_onsets(tx, failure.status, period, limit=needed) >= needed


async def _have_many_attempts_failed(tx: Transaction, status: str, period: Period, in_progress: int) -> bool:
    """Apply the high threshold, which counts every address that we tried to reach in the period."""
    emails = await outbox.count_sent_emails(tx, period.since, period.until) + in_progress
    needed = _compute_wave_size(emails, _ATTEMPTED_SHARE_MIN)
    return await mail_failures.count_attempted_onsets(tx, status, period, limit=needed) >= needed


async def _count_busiest_day(tx: Transaction, failed_at: datetime) -> int:
    """Return the most emails of one day, among the day after a failure and those before it whose emails could still bounce."""
    day_starts = [failed_at - days * _DAY for days in range(_BOUNCE_DAYS_MAX + 1)]
    return max([await outbox.count_sent_emails(tx, start, start + _DAY) for start in day_starts])


async def _is_wave_still_likely(tx: Transaction, failure: Failure) -> bool:
    """Return whether it is too early to blame an address that began to fail in a wave, or too few emails were delivered."""
    if failure.failed_at < failure.failing_since + _BLAME_AFTER:
        return True
    since = max(failure.failing_since, failure.failed_at - WAVE_MEMORY)
    emails = await outbox.count_sent_emails(tx, since, failure.failed_at)
    needed = int(emails * _ATTEMPTED_SHARE_MIN) + 1
    day = _surround(failure.failed_at, _DAY)
    return await mail_failures.count_recipients(tx, failure.status, day, limit=needed) >= needed


async def keeps_failing(tx: Transaction, failures: Sequence[Failure], failures_max: int) -> bool:
    """Return whether all emails to one address have failed for days, while others were delivered.

    ``failures`` begins with the newest. They may be months apart, because some users get few emails.
    """
    span = _find_failure_span(failures, failures_max)
    if span is None:
        return False
    newest, oldest = span[0], span[-1]
    bounce_count = sum(not failure.is_rejection for failure in span)
    sent_times = await mail_failures.list_sent_times(tx, newest.address_key, newest.failed_at, limit=bounce_count + 1)
    has_received_one = sum(sent_at > oldest.failed_at for sent_at in sent_times) > bounce_count
    any_delivered_at = await mail_failures.find_delivery(tx, "after", oldest.failed_at - BOUNCE_DELAY_MAX)
    return not has_received_one and any_delivered_at is not None


def _find_failure_span(failures: Sequence[Failure], count_min: int) -> Sequence[Failure] | None:
    """Return the fewest recent failures that are enough in number and in duration to blame an address."""
    began_by = failures[0].failed_at - _BLAME_AFTER
    for count, oldest in enumerate(failures, start=1):
        if count >= count_min and oldest.failed_at <= began_by:
            return failures[:count]
    return None


def is_about_mailbox(status: str | None) -> bool:
    """Return whether a status says that the mailbox is unknown, disabled or full. Without one, we trust the reporter."""
    if not status:
        return True
    subject_and_detail = status[2:]
    permanent_status = f"5{status[1:]}"
    return subject_and_detail in _DISABLED_OR_FULL or is_mailbox_gone(permanent_status)


async def count_wave_recipients(tx: Transaction, state: Status) -> dict[str, int]:
    """Return the number of affected recipients for each status that has caused a wave in the last day, or a block."""
    now = state.seen_at
    recipients = {
        excused.status or UNDEFINED_STATUS: excused.recipients
        for excused in await mail_failures.list_excused(tx, now - _DAY)
        # A few dead addresses are caught in every outage. Their retries must not prolong its alert.
        if excused.has_finding or excused.recipients >= _WAVE_RECIPIENTS_MIN
    }
    for status, number in (await count_blocked_recipients(tx, now)).items():
        recipients[status] = max(number, recipients.get(status, 0))
    return {status: min(number, COUNTED_MAX) for status, number in recipients.items() if number}


def _build_finding(cause: Cause, status: str, period: Period) -> Finding:
    """Return a finding about the addresses that began to fail with a status in a period."""
    return Finding(cause, period.since, lambda other: other.status == status and other.failing_since in period)


def _build_single_finding(cause: Cause, failure: Failure) -> Finding:
    """Return a finding that excuses only this failure."""
    return Finding(cause, failure.failed_at, lambda other: other == failure)


def _surround(moment: datetime, distance: timedelta) -> Period:
    return Period(moment - distance, moment + distance)


def _compute_wave_size(emails: int, share: float) -> int:
    return max(ceil(emails * share), _WAVE_RECIPIENTS_MIN)

"""Act on rejected and bounced emails: keep them if the site is at fault, and otherwise suppress addresses that do not work.

A mailbox that does not exist is suppressed at once, and any other address when it keeps failing. A suppression is a pause,
which each further failure renews. An email that is due during the pause is refused. It is not sent afterward, because it would
be out of date.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta

from handlers.context import HandlerContext
from handlers.operations.bounce_waves import (
    BOUNCE_DELAY_MAX,
    WAVE_MEMORY,
    Finding,
    find_site_fault,
    is_about_mailbox,
    is_block,
    keeps_failing,
)
from handlers.outcomes import DONE, Done, Refuse
from handlers.program.policy import Policy
from handlers.registry import handles
from messages.mail import MailAddressRestored, MailBounced, is_mailbox_gone
from messages.message import normalize_address
from store.contract import Transaction
from store.messaging import address_pauses, bounces, forwarding_failures, mail_blocks, mail_failures
from store.messaging.address_pauses import Pause
from store.messaging.bounces import Bounce, SuppressedAddress
from store.messaging.mail_failures import Cause, Failure, Onset

_HISTORY_MAX = 200
"""Few addresses get this many emails in the two days for which they must keep failing."""
_CLOCK_TOLERANCE = timedelta(minutes=1)
"""A bounce has another machine's time, in whole seconds, so it can seem older than its email."""
_DORMANT_AFTER = timedelta(days=120)
"""An address that is in use gets at least the quarterly password reminders."""
_RESEND_WITHIN = timedelta(days=1)
"""A later bounce may be about any of several emails, so resending the newest could deliver it twice."""


@handles(MailBounced)
async def record_bounce(context: HandlerContext[MailBounced]) -> Done:
    """Store a bounce. Suppress the address if its mailbox is gone, or if it has reached the limit of strikes."""
    message = context.message
    if message.is_from_other_mailbox:  # This proves nothing about the address, or about our site.
        await forwarding_failures.record(
            context.tx, message.address, context.now, forget_before=context.now - _DORMANT_AFTER
        )
        return DONE
    status = message.status
    bounced_at = min(message.bounced_at or context.received_at, context.now)
    # Without a status, we trust whoever reported the bounce. Other permanent bounces are stored as transient.
    is_gone = message.permanence == "permanent" and (status is None or is_mailbox_gone(status))
    bounce = Bounce(message.address, "permanent" if is_gone else "transient", bounced_at, context.seq, status)
    await apply_bounce(context.tx, bounce, context.policy, context.now)
    return DONE


async def apply_bounce(tx: Transaction, bounce: Bounce, policy: Policy, now: datetime) -> bool:
    """Store a bounce, and suppress its address if that is due. Return whether the bounce is part of a wave."""
    return await apply_failure(tx, bounce, policy, now, is_amid_deliveries=False) is not None


async def apply_failure(
    tx: Transaction, bounce: Bounce, policy: Policy, now: datetime, *, is_amid_deliveries: bool
) -> Cause | None:
    """Store a bounce or rejection, and act on it. Return why it is the site's fault, or None if it is the address's."""
    await bounces.lock(tx)
    await bounces.record(tx, bounce)
    earlier = await mail_failures.list_for_address(tx, normalize_address(bounce.address), bounce.at, limit=_HISTORY_MAX)
    suppression = await bounces.find_suppression(tx, bounce.address)
    failure = await _describe_failure(tx, bounce, earlier, suppression, is_amid_deliveries=is_amid_deliveries)
    await mail_failures.add(tx, failure)
    if suppression:
        await address_pauses.begin(tx, Pause(failure.address_key, suppression.bounced_at, bounce.at))
    if finding := await find_site_fault(tx, failure, earlier):
        await _excuse_wave(tx, finding, now)
        return finding.cause
    if not suppression and await _should_suppress(tx, bounce, [failure, *earlier], policy):
        await bounces.suppress(tx, bounce)
    return None


async def _excuse_wave(tx: Transaction, finding: Finding, now: datetime) -> None:
    """Excuse all failures of a wave. The first were held against their addresses, because it could not be recognized yet."""
    unexcused = await mail_failures.list_unexcused(tx, finding.since - _CLOCK_TOLERANCE)
    for failure in filter(finding.includes, unexcused):
        await mail_failures.excuse(tx, failure, finding.cause, now)
        if finding.cause == "sender" and is_block(failure.status):
            await mail_blocks.add(tx, failure)
        is_prompt = failure.attempted_at is not None and failure.failed_at - failure.attempted_at <= _RESEND_WITHIN
        if is_prompt and not failure.is_rejection:
            await mail_failures.requeue_bounced(tx, failure, now)


async def record_recovery(tx: Transaction, address: str, now: datetime) -> None:
    """Excuse the latest failures of an address that the mail server had rejected, and has now accepted."""
    await bounces.lock(tx)
    failures = await mail_failures.list_for_address(tx, normalize_address(address), now, limit=_HISTORY_MAX)
    for failure in failures:
        if failure.cause is None and failure.failing_since == failures[0].failing_since:
            await mail_failures.excuse(tx, failure, "recovered", now)


async def _describe_failure(
    tx: Transaction,
    bounce: Bounce,
    earlier: Sequence[Failure],
    suppression: SuppressedAddress | None,
    *,
    is_amid_deliveries: bool,
) -> Failure:
    """Find out which email has failed, and whether the address had worked until then."""
    address_key = normalize_address(bounce.address)
    is_rejection = bounce.seq == 0
    sent_times = await mail_failures.list_sent_times(tx, address_key, bounce.at + _CLOCK_TOLERANCE, limit=_HISTORY_MAX)
    bounced_times = {other.attempted_at for other in earlier if other.attempted_at and not other.is_rejection}
    unbounced_times = [sent_at for sent_at in sent_times if sent_at not in bounced_times]
    attempted_at = bounce.at if is_rejection else _find_bounced_email(bounce.at, unbounced_times, bounced_times)
    tried_at = attempted_at or bounce.at
    delivered_at = next((sent_at for sent_at in unbounced_times if sent_at < tried_at), None)
    failing_since = _find_failing_since(bounce, earlier, suppression, delivered_at)
    return Failure(
        address_key,
        bounce.status or "",
        is_rejection=is_rejection,
        is_amid_deliveries=is_amid_deliveries,
        failed_at=bounce.at,
        attempted_at=attempted_at,
        failing_since=failing_since or tried_at,
        onset=None if failing_since else _classify_onset(delivered_at, tried_at),
    )


def _find_failing_since(
    bounce: Bounce, earlier: Sequence[Failure], suppression: SuppressedAddress | None, delivered_at: datetime | None
) -> datetime | None:
    """Return since when the address has been failing, or None if it had worked until this bounce."""
    if earlier and (suppression or _is_still_failing(earlier[0], delivered_at, bounce.at)):
        return earlier[0].failing_since
    if suppression:  # Releases before 0.8.0 stored no failures.
        return suppression.bounced_at
    return None


def _find_bounced_email(
    bounced_at: datetime, unbounced_times: Sequence[datetime], bounced_times: set[datetime]
) -> datetime | None:
    """Return when the email that a bounce is about was sent. The message does not say, so we assume that it is the newest."""
    newest_at = max([*unbounced_times, *bounced_times], default=None)
    if newest_at is None or newest_at <= bounced_at - BOUNCE_DELAY_MAX:
        return None
    # Each of several emails that were sent together gets its own bounce. An older email was probably delivered.
    if unbounced_times and unbounced_times[0] >= newest_at - _CLOCK_TOLERANCE:
        return unbounced_times[0]
    return newest_at


def _is_still_failing(previous: Failure, delivered_at: datetime | None, failed_at: datetime) -> bool:
    if previous.cause == "recovered" or (previous.cause and previous.failed_at < failed_at - WAVE_MEMORY):
        return False
    return delivered_at is None or delivered_at <= (previous.attempted_at or previous.failed_at)


def _classify_onset(delivered_at: datetime | None, tried_at: datetime) -> Onset:
    if delivered_at is None:
        return "untried"
    return "dormant" if delivered_at < tried_at - _DORMANT_AFTER else "working"


async def _should_suppress(tx: Transaction, bounce: Bounce, failures: Sequence[Failure], policy: Policy) -> bool:
    """Decide about an address whose newest failure is not the site's fault."""
    is_gone = bounce.act == "permanent"
    strikes = [failure for failure in failures if failure.cause is None]
    since = bounce.at - timedelta(days=policy.transient_bounce_days)
    soft_bounces = sum(is_about_mailbox(strike.status) and strike.failed_at > since for strike in strikes)
    if is_gone or (is_about_mailbox(bounce.status) and soft_bounces >= policy.transient_bounces_max):
        return True
    return await keeps_failing(tx, strikes, policy.transient_bounces_max)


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

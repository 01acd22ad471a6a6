"""Store the rejections that may be the fault of the recipient's address, and decide what becomes of their emails.

An outage that hits only a few recipients looks like a few dead addresses. So an email that was rejected because of its address
is tried again up to three times. If the server accepts such a *recheck*, the address is restored. Emails to an address
that was already suppressed get no recheck, because its next pause decides when it is tried again.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from handlers.operations.bounces import apply_failure
from handlers.program.policy import Policy
from messages.mail import is_about_sender, is_mailbox_gone
from store.contract import Transaction
from store.messaging import bounces
from store.messaging.bounces import Bounce
from store.messaging.mail_failures import RECHECK_PREFIX, RETRY_DELAYS, Cause, find_delivery
from store.messaging.outbox import UNDELIVERABLE_PREFIX, LeasedMessage, SendingOutcome
from store.outbox_replies import RECHECK

_PERMANENT_CODE_MIN = 500
_SILENCE_MAX = timedelta(days=1)
"""A server that defers an email until its deadline or names a policy, and has accepted no other for this long, is at fault."""


@dataclass(frozen=True, slots=True)
class Rejection:
    """The mail server's final reply to one email."""

    notices: Sequence[LeasedMessage]
    code: int
    reply: str
    status: str


@dataclass(frozen=True, slots=True)
class Verdict:
    """Whose fault a rejection is."""

    cause: Cause | None = None
    """Why it is the site's fault, if it is."""
    needs_operator: bool = False
    """Whether the status blames the sender, and nothing shows that the server accepts our other emails."""
    can_recheck: bool = True


def is_recheck(notice: LeasedMessage) -> bool:
    """Return whether a notice was rejected before, and is due again only to find out whether its address works."""
    return RECHECK in notice.reply


async def reach_verdict(
    tx: Transaction, rejection: Rejection, policy: Policy, now: datetime, *, is_amid_deliveries: bool
) -> Verdict:
    """Store a rejection that may concern its address, and return whose fault it is."""
    is_first_rejection = not all(map(is_recheck, rejection.notices))
    if is_first_rejection and is_about_sender(rejection.status) and await _is_server_silent(tx, now):
        return Verdict(needs_operator=True)
    suppression = await bounces.find_suppression(tx, rejection.notices[0].destination)
    cause = await judge_rejection(tx, rejection, policy, now, is_amid_deliveries=is_amid_deliveries)
    return Verdict(cause, can_recheck=suppression is None or not is_first_rejection)


async def _is_server_silent(tx: Transaction, now: datetime) -> bool:
    return await find_delivery(tx, "after", now - _SILENCE_MAX) is None


async def judge_rejection(
    tx: Transaction, rejection: Rejection, policy: Policy, now: datetime, *, is_amid_deliveries: bool
) -> Cause | None:
    """Return why a rejection is the site's fault, or None if it is the address's. An email counts against it only once."""
    if all(map(is_recheck, rejection.notices)):
        return None
    has_expired = rejection.code < _PERMANENT_CODE_MIN
    if has_expired and await _is_server_silent(tx, now):
        return "nobody_accepted"
    address, status = rejection.notices[0].destination, rejection.status
    bounce = Bounce(address, "permanent" if is_mailbox_gone(status) else "transient", now, 0, status)
    return await apply_failure(tx, bounce, policy, now, is_amid_deliveries=is_amid_deliveries)


def build_undeliverable_outcome(
    notice: LeasedMessage, rejection: Rejection, now: datetime, *, can_recheck: bool = True
) -> SendingOutcome:
    """Return the result of a notice whose address is at fault."""
    # The count selects the next recheck, so deferrals before the first rejection must not use any up.
    begins_rechecks = can_recheck and not is_recheck(notice) and rejection.code >= _PERMANENT_CODE_MIN
    attempts = 1 if begins_rechecks else notice.attempts + 1
    prefix = RECHECK_PREFIX if can_recheck and attempts <= len(RETRY_DELAYS) else UNDELIVERABLE_PREFIX
    return SendingOutcome(notice.no, "refused", attempts, now, f"{prefix}{rejection.code} {rejection.reply}")

"""Store the rejections that may be the fault of the recipient's address, and decide what becomes of their emails.

An outage that hits only a few recipients looks like a few dead addresses. So an email that was rejected because of its address
is tried again up to three times, and each such attempt is a *recheck*. For example, an email gets "550 5.1.1 User unknown", which
is stored as a bounce and suppresses the address. If the server accepts a recheck, the address is restored. If it rejects all
three, the email is undeliverable, and still counts as only one bounce.
"""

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
_NO_MESSAGE = 0
"""The inbox number of a bounce that the relay has seen itself, instead of being told by a message."""
_SILENCE_MAX = timedelta(days=1)
"""A server that defers an email until its deadline or names a policy, and has accepted no other for this long, is at fault."""


@dataclass(frozen=True, slots=True)
class Rejection:
    """The mail server's final reply to one email."""

    notices: Sequence[LeasedMessage]
    code: int
    reply: str
    status: str
    """The enhanced status code, such as ``5.1.1``."""

    @property
    def address(self) -> str:
        """Return the recipient, which all notices of an email share."""
        return self.notices[0].destination

    @property
    def is_first(self) -> bool:
        """Return whether the email has a notice that was not rejected before."""
        return not all(map(is_recheck, self.notices))

    @property
    def is_permanent(self) -> bool:
        """Return whether the reply is a 5xx. A 4xx is final only because the email was deferred until its deadline."""
        return self.code >= _PERMANENT_CODE_MIN


@dataclass(frozen=True, slots=True)
class Verdict:
    """Whose fault a rejection is: our sender address's (``needs_operator``), the site's (``cause``), or else the recipient's."""

    cause: Cause | None = None
    """What shows that the site is at fault, such as a wave of rejections. The email is then retried as after a deferral."""
    needs_operator: bool = False
    """Whether the status blames the sender, and nothing shows that the server accepts our other emails."""
    can_recheck: bool = True
    """False if the address was suppressed already, because its next pause then decides when it is tried again."""

    @property
    def blames_recipient(self) -> bool:
        """Return whether nothing excuses the recipient's address."""
        return self.cause is None and not self.needs_operator


def is_recheck(notice: LeasedMessage) -> bool:
    """Return whether a notice was rejected before, and is due again only to find out whether its address works."""
    return RECHECK in notice.reply


async def reach_verdict(
    tx: Transaction, rejection: Rejection, policy: Policy, now: datetime, *, is_amid_deliveries: bool
) -> Verdict:
    """Decide whose fault a rejection is. Unless it blames our sender address, this stores it as a bounce.

    ``is_amid_deliveries`` says that the server accepted other emails of the same batch, which speaks against an outage.
    """
    if rejection.is_first and is_about_sender(rejection.status) and await _is_server_silent(tx, now):
        return Verdict(needs_operator=True)
    was_suppressed = await bounces.find_suppression(tx, rejection.address) is not None
    cause = await record_bounce(tx, rejection, policy, now, is_amid_deliveries=is_amid_deliveries)
    return Verdict(cause, can_recheck=not (was_suppressed and rejection.is_first))


async def record_bounce(
    tx: Transaction, rejection: Rejection, policy: Policy, now: datetime, *, is_amid_deliveries: bool
) -> Cause | None:
    """Count an email's first rejection against its address. Return what shows that the site is at fault instead, if anything."""
    if not rejection.is_first:
        return None
    if not rejection.is_permanent and await _is_server_silent(tx, now):
        return "nobody_accepted"
    bounce = Bounce(
        address=rejection.address,
        act="permanent" if is_mailbox_gone(rejection.status) else "transient",
        at=now,
        seq=_NO_MESSAGE,
        status=rejection.status,
    )
    return await apply_failure(tx, bounce, policy, now, is_amid_deliveries=is_amid_deliveries)


async def _is_server_silent(tx: Transaction, now: datetime) -> bool:
    return await find_delivery(tx, "after", now - _SILENCE_MAX) is None


def build_undeliverable_outcome(
    notice: LeasedMessage, rejection: Rejection, now: datetime, *, can_recheck: bool = True
) -> SendingOutcome:
    """Return the result of a notice whose address is at fault."""
    # The count selects the next recheck, so deferrals before the first rejection must not use any up.
    begins_rechecks = can_recheck and not is_recheck(notice) and rejection.is_permanent
    attempts = 1 if begins_rechecks else notice.attempts + 1
    has_recheck_left = can_recheck and attempts <= len(RETRY_DELAYS)
    prefix = RECHECK_PREFIX if has_recheck_left else UNDELIVERABLE_PREFIX
    return SendingOutcome(notice.no, "refused", attempts, now, f"{prefix}{rejection.code} {rejection.reply}")

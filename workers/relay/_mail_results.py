"""Act on the result of each email: store it, and adapt the sending rate.

If the mail server does not accept an email, the cause is one of three:

* The whole site, as with "550 5.7.1 Relaying denied" for every recipient. The email loses no attempt, and the relay slows down.
* Perhaps the address, as with "550 5.1.1 User unknown". This is a ``Rejection``, which is judged when the batch ends.
* This email alone, as with "552 Message too large". ``RetryRules`` decides whether it is tried again.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial

import structlog

from handlers.operations.bounces import record_recovery
from handlers.operations.mail_quota import SCHEDULED_TEMPLATES
from handlers.program.policy import Policy
from messages.errors import Invalid, Misconfigured, RecipientRefused, UnknownKind
from messages.mail import UNDEFINED_STATUS, is_about_sender
from notifier.transport import Accepted, Refused, SendResult, Temporary
from store.contract import Store
from store.messaging.outbox import LeasedMessage, SendingOutcome
from store.operations.unsent import NOT_SENT_PREFIX
from workers.infrastructure.failure_log import FailureLog
from workers.infrastructure.logs import list_frames
from workers.relay._retries import RetryRules
from workers.relay.address_lines import Email
from workers.relay.handover_log import HandoverLog
from workers.relay.mail_batch import Batch
from workers.relay.outage_log import OutageLog
from workers.relay.refusals import Refusals, find_mailbox_status
from workers.relay.rejections import Rejection, is_recheck, reach_verdict
from workers.relay.throttling import Throttle

log = structlog.get_logger("pmp.sending")

_REASON_CHARS_MAX = 200


@dataclass(frozen=True, slots=True)
class ResultRecorder:
    """Settles the emails that were attempted. It remembers the server's refusals from one batch to the next."""

    store: Store
    policy: Policy
    clock: Callable[[], datetime]
    handovers: HandoverLog
    retries: RetryRules
    throttle: Throttle
    _refusals: Refusals = field(init=False, default_factory=Refusals)
    _outage_log: OutageLog = field(init=False, default_factory=OutageLog)
    _failure_log: FailureLog = field(init=False, default_factory=FailureLog)

    def record(self, email: Email, sent: SendResult, batch: Batch) -> None:
        """Act on what the transport says about an email."""
        batch.record_result(sent)
        # A server that is busy with our other emails is not away. It only limits the number of connections.
        if isinstance(sent, Accepted) or not self.throttle.in_work:
            self._outage_log.record(sent)
        match sent:
            case Accepted():
                self.throttle.record_acceptance()
                self._refusals.record_acceptance(email)
                batch.recovered_addresses.update(notice.destination for notice in email if is_recheck(notice))
                self._settle(email, sent)
            case Temporary(code=None):  # The server did not respond.
                self.throttle.record_refusal(self.clock())
                self._settle(email, sent)
            case Temporary() | Refused():
                self._record_refusal(email, sent, batch)
            case _:
                self._settle(email, sent)

    def record_render_failure(self, notice: LeasedMessage, error: Exception) -> None:
        """Refuse a notice that cannot be rendered. After the repair, `pmp outbox rerender` finds it by this reason."""
        if isinstance(error, Invalid | UnknownKind | RecipientRefused | Misconfigured):
            reason = f"{NOT_SENT_PREFIX}{error}"[:_REASON_CHARS_MAX]
        else:
            self._log_error(notice, error)
            reason = f"{NOT_SENT_PREFIX}rendering failed with {type(error).__name__}, see the log"
        self.handovers.settle(SendingOutcome(notice.no, "refused", notice.attempts, self.clock(), reason))

    def record_sending_error(self, notice: LeasedMessage, error: Exception) -> None:
        """Store that nobody knows whether a notice was sent, because the transport raised an unexpected error."""
        self._log_error(notice, error)
        reason = f"sending failed with {type(error).__name__}, see the log"
        self.handovers.settle(SendingOutcome(notice.no, "unknown", notice.attempts, self.clock(), reason))

    async def judge_addresses(self, batch: Batch) -> None:
        """At the end of a batch, restore the addresses that work again, and settle the rejected emails."""
        for address in sorted(batch.recovered_addresses):
            await self.store.write(partial(record_recovery, address=address, now=self.clock()))
        while batch.rejections:
            await self.handovers.written()  # The earlier results are part of the evidence.
            rejection = batch.rejections[0]
            judge = partial(reach_verdict, rejection=rejection, policy=self.policy, now=self.clock())
            verdict = await self.store.write(partial(judge, is_amid_deliveries=batch.has_accepted))
            del batch.rejections[0]  # If the write fails, the email stays in the batch, which releases it.
            for notice in rejection.notices:
                self.handovers.settle(self.retries.build_rejection_outcome(notice, rejection, verdict))

    def _settle(self, email: Email, sent: SendResult) -> None:
        for notice in email:
            self.handovers.settle(self.retries.build_outcome(notice, sent, jitter_seed=email[0].no))

    def _record_refusal(self, email: Email, sent: Temporary | Refused, batch: Batch) -> None:
        status = find_mailbox_status(sent)
        may_be_site_wide = isinstance(sent, Temporary) or not _blames_address(status)
        if may_be_site_wide and (site_refusal := self._refusals.judge(email, sent)):
            self._retry_after_site_refusal(email, sent, batch, wrongly_blamed=site_refusal.charged)
            self._slow_down(email[0], batch)
        elif status is not None and sent.code is not None and self._is_final(email[0], sent):
            batch.rejections.append(Rejection(email, sent.code, sent.reply, status))
        else:
            self._settle(email, sent)

    def _is_final(self, notice: LeasedMessage, sent: Temporary | Refused) -> bool:
        """Return whether a refusal is permanent, or the notice has no time left for another attempt."""
        return self.retries.build_outcome(notice, sent, jitter_seed=notice.no).state == "refused"

    def _retry_after_site_refusal(
        self, email: Email, sent: Temporary | Refused, batch: Batch, *, wrongly_blamed: Sequence[LeasedMessage]
    ) -> None:
        """Make an email due again, and also the earlier ones that met this refusal before it was recognized as site-wide."""
        build_outcome = self.retries.build_site_refusal_outcome
        corrections = [build_outcome(notice, sent, jitter_seed=notice.no) for notice in wrongly_blamed]
        for notice in (*batch.withdraw_rejections(wrongly_blamed), *email):
            self.handovers.settle(build_outcome(notice, sent, jitter_seed=email[0].no), corrections)

    def _slow_down(self, refused: LeasedMessage, batch: Batch) -> None:
        """Lower the concurrency after a site-wide refusal. If no other send is running, back off."""
        self.throttle.record_refusal(self.clock())
        if self.throttle.in_work:
            return
        self.throttle.begin_backoff(self.clock())
        # The refused email may itself be the cause, and would lead every batch. Only trying one of a lower class shows that.
        priority_templates = self.retries.priority_templates
        if refused.name in priority_templates:
            batch.skip(priority_templates)
        elif _precedes_reminders(refused, batch):
            batch.skip({email[0].name for email in batch.waiting} - SCHEDULED_TEMPLATES)
        else:
            batch.stop()

    def _log_error(self, notice: LeasedMessage, error: Exception) -> None:
        if self._failure_log.admit("mail_failed", sender="-"):
            log.error("mail_failed", outbox=notice.no, error=type(error).__name__, where=list_frames(error))


def _blames_address(status: str | None) -> bool:
    return status is not None and status != UNDEFINED_STATUS and not is_about_sender(status)


def _precedes_reminders(notice: LeasedMessage, batch: Batch) -> bool:
    """Return whether a notice is an ordinary one, or may get the place of one that waits behind it for the same address."""
    return notice.name not in SCHEDULED_TEMPLATES or bool(batch.lines.list_behind([notice]))

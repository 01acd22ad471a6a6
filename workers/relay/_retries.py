"""Decide what the result of an attempt means for an email: it is sent, due again later, or given up.

A *recheck* is another attempt at a rejected address (``rejections.py``). Only the stored reply shows that a notice is one. So
``keep_recheck`` carries that mark into the new reply whenever an attempt has said nothing about the address.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from itertools import accumulate
from typing import assert_never

from notifier.catalog import Template
from notifier.transport import Accepted, Refused, SendResult, ServerMisconfigured, Temporary, Unknown
from store.messaging import mail_failures, outbox
from store.messaging.outbox import LeasedMessage, SendingOutcome
from store.outbox_replies import MISCONFIGURED, keep_late_attempt, keep_recheck
from workers.relay.refusals import find_mailbox_status
from workers.relay.rejections import Rejection, Verdict, build_undeliverable_outcome
from workers.relay.reminders import is_reminder
from workers.relay.throttling import add_jitter

_RETRY_DELAYS_MINUTES = (1, 5, 15, 30, 60, 120, 240)
"""The delay after each failed attempt. RFC 5321 4.5.4.1 recommends at least 30 minutes, for four to five days."""
_DEFAULT_DEADLINE_DAYS = 5
# These attempts do not count, so their delays do not grow.
_DELAY_WHILE_THROTTLED = timedelta(seconds=1)
_DELAY_WHILE_UNREACHABLE = timedelta(seconds=10)
_DELAY_UNTIL_REPAIRED = timedelta(minutes=1)


@dataclass(frozen=True, slots=True)
class RetryRules:
    """Turns the mail server's answers into outcomes. Notices with the same ``jitter_seed`` are due again together."""

    clock: Callable[[], datetime]
    find_template: Callable[[str], Template | None]
    priority_templates: frozenset[str]

    def build_outcome(self, leased: LeasedMessage, sent: SendResult, jitter_seed: int) -> SendingOutcome:
        """Convert the transport's result into the notice's new state, attempt count, due time and stored reply."""
        now = self.clock()
        attempts = leased.attempts + 1
        match sent:
            case Accepted(reply):
                return SendingOutcome(leased.no, "sent", attempts, now, reply)
            case Refused(code, reply):
                return SendingOutcome(leased.no, "refused", attempts, now, f"{code} {reply}")
            case Unknown(reason):
                reply = keep_recheck(reason, previous=leased.reply)
                return SendingOutcome(leased.no, "unknown", leased.attempts, now, reply)
            case ServerMisconfigured(reason):
                due_at = now + add_jitter(_DELAY_UNTIL_REPAIRED, jitter_seed)
                reply = keep_recheck(MISCONFIGURED + reason, previous=leased.reply)
                return SendingOutcome(leased.no, "due", leased.attempts, due_at, reply)
            case Temporary(code, reply):
                if code is None:  # The server did not respond, which does not count as an attempt.
                    delay = add_jitter(_DELAY_WHILE_UNREACHABLE, jitter_seed)
                    return self._retry_or_give_up(leased, leased.attempts, reply, now, delay)
                delay = add_jitter(_choose_retry_delay(attempts, age=now - leased.created_at), jitter_seed)
                return self._retry_or_give_up(leased, attempts, f"{code} {reply}", now, delay)
            case _:
                assert_never(sent)

    def build_rejection_outcome(self, notice: LeasedMessage, rejection: Rejection, verdict: Verdict) -> SendingOutcome:
        """Return the result of a notice whose rejection may be the address's fault, once that has been judged."""
        jitter_seed = rejection.notices[0].no
        if verdict.needs_operator:
            return self.build_outcome(notice, Refused(rejection.code, rejection.reply), jitter_seed)
        if verdict.blames_recipient:
            return build_undeliverable_outcome(notice, rejection, self.clock(), can_recheck=verdict.can_recheck)
        retry = self.build_outcome(notice, Temporary(rejection.code, rejection.reply), jitter_seed)
        if retry.state == "due" and verdict.cause != "nobody_accepted":
            return replace(retry, reply=mail_failures.RETRYING_PREFIX + retry.reply)
        return retry

    def build_site_refusal_outcome(
        self, leased: LeasedMessage, sent: Temporary | Refused, jitter_seed: int
    ) -> SendingOutcome:
        """Return the result of a notice that met a site-wide refusal. It is due again, and the attempt does not count."""
        due_at = self.clock() + add_jitter(self._choose_site_refusal_delay(leased, sent), jitter_seed)
        return SendingOutcome(leased.no, "due", leased.attempts, due_at, _build_site_refusal_reply(leased, sent))

    def _choose_site_refusal_delay(self, leased: LeasedMessage, sent: Temporary | Refused) -> timedelta:
        if isinstance(sent, Refused):
            return _DELAY_UNTIL_REPAIRED
        return timedelta(0) if leased.name in self.priority_templates else _DELAY_WHILE_THROTTLED

    def compute_deadline(self, leased: LeasedMessage) -> datetime:
        """Return when an email is no longer worth sending."""
        template = self.find_template(leased.name)
        return leased.created_at + timedelta(days=template.deadline_days if template else _DEFAULT_DEADLINE_DAYS)

    def _retry_or_give_up(
        self, leased: LeasedMessage, attempts: int, reply: str, now: datetime, pause: timedelta
    ) -> SendingOutcome:
        """Try again after the pause. Give up if the email is not worth sending any more."""
        if is_reminder(leased):
            # A reminder outlasts any outage. It is given up only if the server still rejects it after its deadline.
            was_rejected = attempts > leased.attempts
            should_give_up = was_rejected and now > self.compute_deadline(leased)
        else:
            should_give_up = now + pause > self.compute_deadline(leased)
        if should_give_up:
            return SendingOutcome(leased.no, "refused", attempts, now, f"gave up after {attempts} attempts: {reply}")
        return SendingOutcome(leased.no, "due", attempts, now + pause, keep_recheck(reply, previous=leased.reply))


def _build_site_refusal_reply(leased: LeasedMessage, sent: Temporary | Refused) -> str:
    if leased.is_released:  # The stored reply records that an operator released it.
        return leased.reply
    reply = keep_late_attempt(f"{sent.code} {sent.reply}", previous=leased.reply)
    # The rechecks of several dead addresses can look like a site-wide refusal, and must not be repeated every minute.
    if isinstance(sent, Temporary) or find_mailbox_status(sent) is None:
        reply = keep_recheck(reply, previous=leased.reply)
    return reply + outbox.ALL_RECIPIENTS_SUFFIX if isinstance(sent, Refused) else reply


def _choose_retry_delay(attempts: int, *, age: timedelta) -> timedelta:
    """Return the delay after an attempt. A newer email to the same address causes an early attempt, which does not count."""
    scheduled_attempts = 1 + sum(timedelta(minutes=minutes) <= age for minutes in accumulate(_RETRY_DELAYS_MINUTES))
    return timedelta(minutes=_RETRY_DELAYS_MINUTES[min(attempts, scheduled_attempts, len(_RETRY_DELAYS_MINUTES)) - 1])

"""Divide the mail service's daily quota among the types of email, and alert operators if it is too small.

Emails that a person is waiting for, such as password resets, may use the whole quota. Ordinary emails stop earlier, and
*scheduled* emails (reminders and invitations) stop first. The relay applies these limits in ``workers/relay/mail_queue.py``.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Final

from pydantic import JsonValue

from handlers.operations.operator_alerts import OperatorAlert
from handlers.program.dates import format_age, format_count
from handlers.program.policy import Policy
from store.messaging.mail_queue import DelayedEmails

QUOTA_PERIOD: Final = timedelta(hours=24)
"""Microsoft 365 and Amazon SES count the last 24 hours. Staying within that also satisfies a quota per calendar day."""
ORDINARY_PERCENT: Final = 90
SCHEDULED_PERCENT: Final = 80
INVITATION_PERCENT: Final = 20
"""An invited user needs a reset email and then gets two more, so the follow-ups must still fit into the quota."""

INVITATION: Final = "account.invited"
PASSWORD_WARNING: Final = "account.password_expiring"  # noqa: S105 - the name of an email
_CREDENTIAL_WARNING: Final = "credential.expiring"

_DAYS_TO_SPARE: Final[Mapping[str, int]] = {
    "review.alert_digest": 0,
    "submission.overdue": 1,
    "account.password_expired": 2,
    "review.due_digest": 2,
    "submission.error_reminder": 3,
    INVITATION: 4,
    "registration.reminder": 5,
    _CREDENTIAL_WARNING: 7,
    PASSWORD_WARNING: 9,
    "delegate.roster_due": 30,
    "registration.invited": 40,
    "review.quarter_figures": 40,
}
"""About how many days each type of scheduled email can wait before somebody is harmed. The smallest number is sent first."""
SCHEDULED_TEMPLATES: Final = frozenset(_DAYS_TO_SPARE)
DAILY_TEMPLATES: Final = frozenset({PASSWORD_WARNING, "submission.error_reminder"})
"""These reminders are written anew each day, and the relay discards those of an earlier day."""

_LAST_WARNING_DAYS: Final = 3
"""The last password warnings are the ones that count. Three days include a working day even if they span a weekend."""
_REPEATED_WARNING_RANK: Final = 100
_SCHEDULED_DELAY_MAX: Final = timedelta(hours=3)
"""A shorter wait is normal, because yesterday's reminders still count against the quota when today's become due."""
_ORDINARY_DELAY_MAX: Final = timedelta(minutes=30)


def rank_urgency(template: str, variables: Mapping[str, JsonValue], policy: Policy) -> int:
    """Return a scheduled email's place in line, where 0 is the most urgent.

    A user gets a password warning on each of nine days. Those between the first and the last three add little, so they come
    after everything else.
    """
    days_left = variables.get("days_left")
    if template not in (PASSWORD_WARNING, _CREDENTIAL_WARNING) or not isinstance(days_left, int):
        return _DAYS_TO_SPARE[template]
    if template == PASSWORD_WARNING and _LAST_WARNING_DAYS < days_left < policy.password_warning_days:
        return _REPEATED_WARNING_RANK + days_left
    return max(days_left - 1, 0)


def check_quota(delayed: Sequence[DelayedEmails], policy: Policy, now: datetime) -> Iterator[OperatorAlert]:
    """Alert if emails have waited long for the quota. The alert is urgent if they are not only reminders and invitations."""
    if not delayed or policy.mails_per_day is None:
        return
    oldest_at = min(emails.oldest_at for emails in delayed)
    is_urgent = any(
        emails.name not in SCHEDULED_TEMPLATES and now - emails.oldest_at > _ORDINARY_DELAY_MAX for emails in delayed
    )
    if not is_urgent and now - oldest_at <= _SCHEDULED_DELAY_MAX:
        return
    text = f"The quota of {policy.mails_per_day:,} emails a day is too small"
    waiting = format_count(sum(emails.number for emails in delayed), "email is", "emails are")
    affected = "They include replies to users and pharmacies." if is_urgent else "The most urgent will be sent first."
    detail = f"{waiting} waiting for the quota (oldest: {format_age(oldest_at, now)} ago). {affected}"
    yield OperatorAlert("mail_quota_too_small", "now" if is_urgent else "today", text, detail, "pmp outbox list")

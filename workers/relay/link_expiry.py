"""Detect emails in the outbox whose secret link has expired before they could be sent (rules 13, 22, 36)."""

from contextlib import suppress
from datetime import datetime, timedelta

from handlers.program.policy import Policy
from store.messaging.outbox import LeasedMessage


def has_expired_link(mail: LeasedMessage, policy: Policy, now: datetime) -> bool:
    """Return whether the email brings a link that no longer works."""
    match mail.name:
        case "account.password_reset" | "account.entry_link":
            default_minutes = policy.reset_minutes
        case "account.email_change_confirm":
            default_minutes = policy.address_change_hours * 60
        case "registration.received" | "registration.email_verification":
            default_minutes = policy.verification_hours * 60
        case _:
            return False
    with suppress(ValueError, AttributeError):  # A damaged row is reported when it is rendered.
        template_variables = mail.facts
        stated_minutes = template_variables.get("minutes_valid")
        lifetime = timedelta(minutes=stated_minutes if isinstance(stated_minutes, int) else default_minutes)
        return template_variables.get("link") is not None and now >= mail.created_at + lifetime
    return False

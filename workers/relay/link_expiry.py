"""Tell when the secret link in an e-mail stops working (rules 13, 22, 36)."""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime, timedelta

from handlers.program.policy import Policy
from store.messaging.outbox import LeasedMessage


def has_expired_link(mail: LeasedMessage, policy: Policy, now: datetime) -> bool:
    """Return whether the e-mail brings a link that no longer works."""
    match mail.name:
        case "account.password_reset" | "account.entry_link":
            minutes = policy.reset_minutes
        case "account.email_change_confirm":
            minutes = policy.address_change_hours * 60
        case "registration.received" | "registration.email_verification":
            minutes = policy.verification_hours * 60
        case _:
            return False
    with suppress(ValueError, AttributeError):  # rendering reports a damaged row
        facts = mail.facts
        promised = facts.get("minutes_valid")
        life = timedelta(minutes=promised if isinstance(promised, int) else minutes)
        return facts.get("link") is not None and now >= mail.created_at + life
    return False

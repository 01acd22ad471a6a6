"""Discard both emails if a suspension ends before its email is sent (rules 20, 21 and 23).

A user who was told of a suspension, or may have been, is always told of its end. So is a user whose suspension had no email.
A delegate's emails about one supervisor are paired in the same way.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import takewhile
from typing import Final, Literal

from handlers.accounts.access_notices import STILL_SUSPENDED
from store.accounts import access_emails
from store.accounts.access_emails import AccessEmail
from store.contract import Transaction
from store.messaging.outbox import LeasedMessage

_SUSPENSIONS: Final = frozenset({"account.suspended", "credential.lapsed", "delegate.access_rests"})
_REINSTATEMENTS: Final = frozenset({"account.reinstated", "delegate.access_resumed"})
PAIRED_TEMPLATES: Final = _SUSPENSIONS | _REINSTATEMENTS
DISCARD_REASON: Final = "the suspension ended before its email was sent"
_DELEGATE_KEY: Final = re.compile(r"delegate\.\w+:(?P<supervisor>.+):[\d-]+:[^:]+")


async def choose_action(tx: Transaction, mail: LeasedMessage, leased_by: str) -> Literal["send", "discard", "wait"]:
    """Decide about a suspension or reinstatement email. It waits while another relay may be sending its counterpart."""
    supervisor = _parse_supervisor(mail.key)
    all_emails = await access_emails.list_for_address(tx, mail.destination)
    emails = [email for email in all_emails if _parse_supervisor(email.key) == supervisor]
    if mail.name in _SUSPENSIONS:
        has_ended = any(email.no > mail.no and email.name in _REINSTATEMENTS for email in emails)
        return "discard" if has_ended else "send"
    losses = _list_losses_before(mail, emails)
    # The list is newest first. If its oldest email only says what remains, the suspension began without an email.
    began_without_email = not losses or f":{STILL_SUSPENDED}:" in (losses[-1].key or "")
    if began_without_email or not all(map(_is_unsent_suspension, losses)):
        return "send"
    return "wait" if any(email.leased_by not in (None, leased_by) for email in losses) else "discard"


def _parse_supervisor(key: str | None) -> str | None:
    """Return the supervisor whom an email is about, or None if it is about the recipient's own account."""
    match = _DELEGATE_KEY.fullmatch(key or "")
    return match["supervisor"] if match else None


def _list_losses_before(reinstatement: LeasedMessage, emails: Sequence[AccessEmail]) -> list[AccessEmail]:
    """Return the emails between this reinstatement and the previous one."""
    earlier = [email for email in reversed(emails) if email.no < reinstatement.no]
    return list(takewhile(lambda email: email.name not in _REINSTATEMENTS, earlier))


def _is_unsent_suspension(email: AccessEmail) -> bool:
    was_overtaken = email.state == "discarded" and (email.reply or "").endswith(DISCARD_REASON)
    is_queued = email.state in ("due", "claimed")
    return email.name in _SUSPENSIONS and email.unknowns == 0 and (is_queued or was_overtaken)

"""Discard both emails if a suspension ends before its email is sent (rules 20, 21 and 23).

A user who was told of a suspension, or may have been, is always told of its end. So is a user whose suspension had no email.
A delegate's emails about one supervisor are paired in the same way.
"""

import re
from collections.abc import Sequence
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
"""The deduplication key of an email to a delegate: ``<template>:<supervisor's ID>:<message number or day>:<recipient>``."""

_Action = Literal["send", "discard", "wait"]


async def choose_action(tx: Transaction, mail: LeasedMessage, leased_by: str) -> _Action:
    """Decide about a suspension or reinstatement email. It waits while another relay may be sending its counterpart."""
    supervisor = _parse_supervisor(mail.key)
    all_emails = await access_emails.list_for_address(tx, mail.destination)
    related = [email for email in all_emails if _parse_supervisor(email.key) == supervisor]
    if mail.name in _SUSPENSIONS:
        return _choose_for_suspension(mail, related)
    return _choose_for_reinstatement(mail, related, leased_by)


def _choose_for_suspension(mail: LeasedMessage, related: Sequence[AccessEmail]) -> _Action:
    has_ended = any(email.no > mail.no and email.name in _REINSTATEMENTS for email in related)
    return "discard" if has_ended else "send"


def _choose_for_reinstatement(mail: LeasedMessage, related: Sequence[AccessEmail], leased_by: str) -> _Action:
    losses = _list_losses_before(mail, related)
    began_without_email = not losses or _is_update(losses[0])
    if began_without_email or any(map(_may_have_told_user, losses)):
        return "send"
    is_with_other_relay = any(email.leased_by not in (None, leased_by) for email in losses)
    return "wait" if is_with_other_relay else "discard"


def _parse_supervisor(key: str | None) -> str | None:
    """Return the supervisor whom an email is about, or None if it is about the recipient's own account."""
    match = _DELEGATE_KEY.fullmatch(key or "")
    return match["supervisor"] if match else None


def _list_losses_before(reinstatement: LeasedMessage, emails: Sequence[AccessEmail]) -> list[AccessEmail]:
    """Return the emails about the loss of access that this reinstatement ends, oldest first."""
    losses = list[AccessEmail]()
    for email in emails:
        if email.no >= reinstatement.no:
            break
        if email.name in _REINSTATEMENTS:
            losses.clear()
        else:
            losses.append(email)
    return losses


def _is_update(email: AccessEmail) -> bool:
    """Return whether an email only says that one cause of a suspension has ended, and another remains."""
    return f":{STILL_SUSPENDED}:" in (email.key or "")


def _may_have_told_user(email: AccessEmail) -> bool:
    """Return True unless this is a suspension email that is still queued, or that this module has discarded."""
    had_attempt_without_result = email.unknowns > 0
    if email.name not in _SUSPENSIONS or had_attempt_without_result:
        return True
    is_queued = email.state in ("due", "claimed")
    was_discarded_here = email.state == "discarded" and (email.reply or "").endswith(DISCARD_REASON)
    return not (is_queued or was_discarded_here)

"""Decide whether a mail server's refusal concerns one email or the whole site (all the mail that we send).

Neither the SMTP step nor the text shows this: a daily quota is reported after the content, and a missing permission to relay is
reported at the recipient. So a *streak* of the same codes for three different recipients counts as site-wide, or for five if the
recipients themselves are rejected. A site-wide refusal costs an email no attempt, and slows the relay down. Nothing here blames
an address: ``rejections.py`` gets the refusals that might, and permanent ones whose status blames the address go there directly.

For example, the content of emails to A and B gets "550 5.7.1", and they are treated as refused. When C gets it too, the refusal
is site-wide, and A and B become due again. An email that keeps being refused while others are accepted in between is eventually
blamed after all.

An email is a sequence of *notices*, which are the outbox rows that it combines.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TypeAlias

from messages.mail import UNDEFINED_STATUS, correct_status, is_about_sender_alone, is_mailbox_gone
from notifier.transport import Refused, Temporary
from store.messaging.outbox import ALL_RECIPIENTS_SUFFIX, LeasedMessage

_STREAK_RECIPIENTS = 3
_REJECTED_RECIPIENTS_MIN = 5
"""A streak of permanently rejected recipients must be longer, because it could be one closed practice."""
_ENHANCED_STATUS = re.compile(r"[45]\.(\d{1,3}\.\d{1,3})\b")
_SYSTEM = ("3.", "4.5")  # RFC 3463 §3.4, §3.5
_SYSTEM_OR_POLICY = (*_SYSTEM, "7.")  # RFC 3463 §3.8
_CODES_ABOUT_EMAIL = (552, 555)
"""Without a status, these say that the email is too large or has unsupported options."""
_TEMPORARY_RECURRENCES_MAX = 3
_PERMANENT_RECURRENCES_MAX = 1
"""An email is blamed when it was refused again this often, each time after the server had accepted others."""
_SPARED_MAX = 10_000
"""Emails that are never accepted would otherwise be remembered forever. Forgetting one only delays the blame for it."""

_Codes: TypeAlias = tuple[int | None, str]
"""The SMTP reply code and the enhanced status without its class, such as ``(550, "7.1")``."""


@dataclass(frozen=True, slots=True)
class SiteWideRefusal:
    """The conclusion that a refusal is site-wide."""

    charged: Sequence[LeasedMessage] = ()
    """The earlier notices of the streak, which were wrongly blamed."""


@dataclass(slots=True)
class Refusals:
    """Tracks the refusals since the server last accepted an email."""

    _rows: dict[_Codes, list[LeasedMessage]] = field(default_factory=dict)
    """The notices in each unfinished streak."""
    _of_site: set[_Codes] = field(default_factory=set)
    """The codes that are known to be site-wide."""
    _accepted: int = 0
    """How many emails the server has accepted."""
    _spared: dict[int, tuple[int, int]] = field(default_factory=dict)
    """For each notice that was not blamed, by outbox number: ``_accepted`` at that time, and its number of recurrences."""

    def accepted(self, notices: Sequence[LeasedMessage]) -> None:
        """End all streaks. Temporary (4xx) codes stay site-wide, because a server that throttles accepts emails in between."""
        self._accepted += 1
        self._rows.clear()
        self._of_site = {(code, status) for code, status in self._of_site if (code or 0) < 500}
        for notice in notices:
            self._spared.pop(notice.no, None)

    def judge(self, notices: Sequence[LeasedMessage], refusal: Temporary | Refused) -> SiteWideRefusal | None:
        """Classify the refusal of an email. Return None if it concerns this email alone."""
        # The transport sets ``is_about_site`` if the SMTP step or the code already shows that all our emails are affected.
        if isinstance(refusal, Temporary) and refusal.is_about_site:
            return SiteWideRefusal()
        first_notice = notices[0]
        status_match = _ENHANCED_STATUS.match(refusal.reply)
        status = status_match[1] if status_match else ""
        if is_mailbox_gone(f"5.{status}", refusal.reply):  # This also applies if the server uses a temporary code.
            return None
        if self._keeps_recurring(first_notice, refusal, status):
            return None
        codes = (refusal.code, status)
        if codes not in self._of_site and not _was_site_wide_before(first_notice, refusal, status):
            streak = self._rows.setdefault(codes, [])
            recipients = {notice.destination.casefold() for notice in (*streak, first_notice)}
            is_recipient_rejected = isinstance(refusal, Refused) and not refusal.is_after_recipient
            if len(recipients) < (_REJECTED_RECIPIENTS_MIN if is_recipient_rejected else _STREAK_RECIPIENTS):
                streak += notices
                return None
        self._of_site.add(codes)
        wrongly_blamed = self._rows.pop(codes, [])
        for notice in (*wrongly_blamed, first_notice):
            self._spared[notice.no] = (self._accepted, self._count_recurrences(notice.no))
        while len(self._spared) > _SPARED_MAX:
            del self._spared[next(iter(self._spared))]
        return SiteWideRefusal(wrongly_blamed)

    def _keeps_recurring(self, notice: LeasedMessage, refusal: Temporary | Refused, status: str) -> bool:
        """Return whether this email was refused so often, while others were accepted, that it must be the cause."""
        recurrences = self._count_recurrences(notice.no)
        if isinstance(refusal, Refused):
            return _may_concern_address(refusal, status) and recurrences >= _PERMANENT_RECURRENCES_MAX
        return recurrences >= _TEMPORARY_RECURRENCES_MAX

    def _count_recurrences(self, outbox_number: int) -> int:
        """Return how often a notice was refused again after other emails had been accepted, including this time."""
        accepted_then, recurrences = self._spared.get(outbox_number, (self._accepted, 0))
        return recurrences + 1 if accepted_then < self._accepted else recurrences


def find_mailbox_status(refusal: Temporary | Refused) -> str | None:
    """Return the status that a bounce would have, or None if the refusal is about the sender, the server or the content."""
    status_match = _ENHANCED_STATUS.match(refusal.reply)
    if isinstance(refusal, Temporary):
        if status_match is None or refusal.is_about_site:
            return None
        status = correct_status(f"4.{status_match[1]}", refusal.reply)
    else:
        if status_match is None and refusal.code in _CODES_ABOUT_EMAIL:
            return None
        status = correct_status(f"5.{status_match[1]}" if status_match else UNDEFINED_STATUS, refusal.reply)
        # After the content, Microsoft 365 reports the sender's own mailbox as full.
        if refusal.is_after_recipient and not is_mailbox_gone(status):
            return None
    return None if is_about_sender_alone(status) or status[2:].startswith(_SYSTEM) else status


def _may_concern_address(refusal: Refused, status: str) -> bool:
    """Return whether a permanent refusal could be caused by the recipient's address."""
    # ``is_after_recipient`` means that the server had already accepted the recipient.
    return not refusal.is_after_recipient and not status.startswith(_SYSTEM_OR_POLICY)


def _was_site_wide_before(notice: LeasedMessage, refusal: Temporary | Refused, status: str) -> bool:
    """Return whether the stored reply shows that another relay, or this one before a restart, found the refusal site-wide."""
    if not isinstance(refusal, Refused) or _may_concern_address(refusal, status):
        return False
    return notice.reply.endswith(ALL_RECIPIENTS_SUFFIX)

"""Decide whether a mail server's refusal concerns one email or the whole site (all the mail that we send).

The SMTP step does not show this: a daily quota is reported after the content, and a missing permission to relay is reported at
the recipient. A reply that names a sending quota is site-wide at once. Otherwise a *streak* of the same codes for three different
recipients counts as site-wide, or for five if the recipients themselves are rejected.

A site-wide refusal costs an email no attempt, and slows the relay down. Nothing here blames an address: ``rejections.py`` gets
the refusals that might, and permanent ones whose status blames the address go there directly.

For example, the content of emails to A and B gets "550 5.7.1", and they are treated as refused. When C gets it too, the refusal
is site-wide, and A and B become due again. An email that keeps being refused while others are accepted in between is eventually
blamed after all, unless a permanent refusal may be a quota.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from messages.mail import UNDEFINED_STATUS, correct_status, is_about_sender_alone, is_mailbox_gone
from notifier.transport import Refused, Temporary
from store.messaging.outbox import ALL_RECIPIENTS_SUFFIX, LeasedMessage

_STREAK_RECIPIENTS = 3
_REJECTED_RECIPIENTS_MIN = 5
"""A streak of permanently rejected recipients must be longer, because it could be one closed practice."""
_ENHANCED_STATUS = re.compile(r"[45]\.(\d{1,3}\.\d{1,3})\b")
_SYSTEM = ("3.", "4.5")  # RFC 3463 §3.4, §3.5
_SYSTEM_OR_POLICY = (*_SYSTEM, "7.")  # RFC 3463 §3.8
_QUOTA_STATUSES = ("4.5", "1.90")  # Google's and Microsoft's
_QUOTA_TEXT = re.compile(
    r"SubmissionQuotaExceeded|\b(daily|hourly|sending|sender|send|relay|outbound) ([\w-]+ ){0,3}(quota|limit)",
    re.IGNORECASE,
)
_CODES_ABOUT_EMAIL = (552, 555)
"""Without a status, these say that the email is too large or has unsupported options."""
_RECURRENCES_MAX = 3
"""An email is blamed when it was refused again this often, each time after the server had accepted others."""
_ADDRESS_RECURRENCES_MAX = 1
"""The same, if the refusal is permanent and may concern the address."""
_SPARED_MAX = 10_000
"""Emails that are never accepted would otherwise be remembered forever. Forgetting one only delays the blame for it."""


class _Codes(NamedTuple):
    """The numbers in a refusal. For "550 5.7.1 Relaying denied", they are ``_Codes(550, "7.1")``."""

    reply_code: int | None
    detail: str
    """The enhanced status without its class digit, which servers often get wrong. It is empty if the reply has no status."""

    @property
    def is_permanent(self) -> bool:
        return self.reply_code is not None and self.reply_code >= 500

    @property
    def permanent_status(self) -> str:
        return f"5.{self.detail}"

    @property
    def temporary_status(self) -> str:
        return f"4.{self.detail}"


class _Spared(NamedTuple):
    """What is remembered of a notice that was not blamed for a refusal."""

    accepted_count: int
    """How many emails the server had accepted at that time."""
    recurrences: int


@dataclass(frozen=True, slots=True)
class SiteWideRefusal:
    """The conclusion that a refusal is site-wide."""

    charged: Sequence[LeasedMessage] = ()
    """The earlier notices of the streak, which were wrongly blamed."""


@dataclass(slots=True)
class Refusals:
    """Tracks the refusals since the server last accepted an email."""

    _streaks: dict[_Codes, list[LeasedMessage]] = field(default_factory=dict)
    """The notices in each streak that is still too short."""
    _site_wide_codes: set[_Codes] = field(default_factory=set)
    _accepted_count: int = 0
    _relented_count: int = 0
    """That count when the server last accepted an email that it had refused permanently, as a quota does but no filter."""
    _spared: dict[int, _Spared] = field(default_factory=dict)
    """By outbox number, oldest first."""

    def record_acceptance(self, notices: Sequence[LeasedMessage]) -> None:
        """End all streaks. Temporary (4xx) codes stay site-wide, because a server that throttles accepts emails in between."""
        self._accepted_count += 1
        self._streaks.clear()
        self._site_wide_codes = {codes for codes in self._site_wide_codes if not codes.is_permanent}
        for notice in notices:
            self._spared.pop(notice.no, None)
            if notice.reply.endswith(ALL_RECIPIENTS_SUFFIX):
                self._relented_count = self._accepted_count

    def judge(self, notices: Sequence[LeasedMessage], refusal: Temporary | Refused) -> SiteWideRefusal | None:
        """Record and classify the refusal of one email's notices. Return None if it concerns this email alone."""
        # The transport sets ``is_about_site`` if the SMTP step or the code already shows that all our emails are affected.
        if isinstance(refusal, Temporary) and refusal.is_about_site:
            return SiteWideRefusal()
        # A rolling quota accepts an email whenever an old one leaves its window, so it may never cause a streak.
        if isinstance(refusal, Refused) and _names_quota(refusal):
            return SiteWideRefusal()
        first_notice = notices[0]
        codes = _read_codes(refusal)
        if is_mailbox_gone(codes.permanent_status, refusal.reply) or self._keeps_recurring(first_notice, refusal):
            return None
        is_known = codes in self._site_wide_codes or _was_site_wide_before(first_notice, refusal)
        if not is_known and not self._completes_streak(first_notice, refusal):
            self._streaks.setdefault(codes, []).extend(notices)
            return None
        self._site_wide_codes.add(codes)
        wrongly_blamed = self._streaks.pop(codes, [])
        self._spare([*wrongly_blamed, first_notice], refusal)
        return SiteWideRefusal(wrongly_blamed)

    def _completes_streak(self, notice: LeasedMessage, refusal: Temporary | Refused) -> bool:
        streak = [*self._streaks.get(_read_codes(refusal), ()), notice]
        recipients = {refused.destination.casefold() for refused in streak}
        is_recipient_rejected = isinstance(refusal, Refused) and not refusal.is_after_recipient
        return len(recipients) >= (_REJECTED_RECIPIENTS_MIN if is_recipient_rejected else _STREAK_RECIPIENTS)

    def _spare(self, notices: Sequence[LeasedMessage], refusal: Temporary | Refused) -> None:
        """Remember that these notices were not blamed, in order to notice if they keep being refused."""
        for notice in notices:
            self._spared[notice.no] = _Spared(self._accepted_count, self._count_recurrences(notice, refusal))
        while len(self._spared) > _SPARED_MAX:
            oldest_number = next(iter(self._spared))
            del self._spared[oldest_number]

    def _keeps_recurring(self, notice: LeasedMessage, refusal: Temporary | Refused) -> bool:
        """Return whether this email was refused so often, while others were accepted, that it must be the cause."""
        recurrences = self._count_recurrences(notice, refusal)
        if isinstance(refusal, Refused) and not _may_concern_content(refusal):
            return _may_concern_address(refusal) and recurrences >= _ADDRESS_RECURRENCES_MAX
        return recurrences >= _RECURRENCES_MAX

    def _count_recurrences(self, notice: LeasedMessage, refusal: Temporary | Refused) -> int:
        """Return how often a notice was refused again after other emails had been accepted, including this time."""
        spared = self._spared.get(notice.no)
        if spared is None or (_may_concern_content(refusal) and spared.accepted_count < self._relented_count):
            return 0
        were_others_accepted = spared.accepted_count < self._accepted_count
        return spared.recurrences + 1 if were_others_accepted else spared.recurrences


def find_mailbox_status(refusal: Temporary | Refused) -> str | None:
    """Return the status that a bounce would have, or None if the refusal is about the sender, the server or the content."""
    status = _find_temporary_status(refusal) if isinstance(refusal, Temporary) else _find_permanent_status(refusal)
    if status is None:
        return None
    _class_digit, _, detail = status.partition(".")
    return None if is_about_sender_alone(status) or detail.startswith(_SYSTEM) else status


def _find_temporary_status(refusal: Temporary) -> str | None:
    codes = _read_codes(refusal)
    if not codes.detail or refusal.is_about_site:
        return None
    return correct_status(codes.temporary_status, refusal.reply)


def _find_permanent_status(refusal: Refused) -> str | None:
    codes = _read_codes(refusal)
    if not codes.detail and refusal.code in _CODES_ABOUT_EMAIL:
        return None
    status = correct_status(codes.permanent_status if codes.detail else UNDEFINED_STATUS, refusal.reply)
    # After the content, Microsoft 365 reports the sender's own mailbox as full.
    return None if refusal.is_after_recipient and not is_mailbox_gone(status) else status


def _read_codes(refusal: Temporary | Refused) -> _Codes:
    status_match = _ENHANCED_STATUS.match(refusal.reply)
    return _Codes(refusal.code, detail=status_match[1] if status_match else "")


def _names_quota(refusal: Refused) -> bool:
    """Return whether the reply says that the site has sent too many emails. A limit on an email's size is no quota."""
    names_limit = bool(_QUOTA_TEXT.search(refusal.reply)) and "size" not in refusal.reply.lower()
    return names_limit or _read_codes(refusal).detail in _QUOTA_STATUSES


def _may_concern_address(refusal: Refused) -> bool:
    """Return whether the server refused before it had accepted the recipient, and names neither its system nor a policy."""
    return not refusal.is_after_recipient and not _read_codes(refusal).detail.startswith(_SYSTEM_OR_POLICY)


def _may_concern_content(refusal: Temporary | Refused) -> bool:
    """Return whether the server refused permanently after it had accepted the recipient, and does not name its system."""
    is_after_recipient = isinstance(refusal, Refused) and refusal.is_after_recipient
    return is_after_recipient and not _read_codes(refusal).detail.startswith(_SYSTEM)


def _was_site_wide_before(notice: LeasedMessage, refusal: Temporary | Refused) -> bool:
    """Return whether the stored reply shows that another relay, or this one before a restart, found the refusal site-wide."""
    if not isinstance(refusal, Refused) or _may_concern_address(refusal):
        return False
    return notice.reply.endswith(ALL_RECIPIENTS_SUFFIX)

"""Tell whether a mail server's refusal concerns one e-mail or the whole site.

Neither the step nor the text tells: a daily quota is reported after the content, and a missing right to relay at the recipient.
So the same codes for several recipients in a row concern the site, unless they say that the mailbox does not exist.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TypeAlias

from messages.mail import is_mailbox_gone
from notifier.transport import Refused, Temporary
from store.messaging.outbox import FOR_THE_SITE, LeasedMessage

_ROW = 3
"""So many different recipients make a row."""
_STATUS = re.compile(r"[45]\.(\d{1,3}\.\d{1,3})\b")
_SYSTEM_OR_POLICY = ("3.", "4.5", "7.")  # RFC 3463 §3.4, §3.5, §3.8
_OWN_AFTER_TEMPORARY, _OWN_AFTER_FINAL = 3, 1
"""A refusal is an e-mail's own when it came back so often, each time after the server had accepted others."""

_Codes: TypeAlias = tuple[int | None, str]


@dataclass(frozen=True, slots=True)
class AboutSite:
    """A refusal concerns the site. ``charged`` are the first e-mails of its row, which were taken for the cause."""

    charged: Sequence[LeasedMessage] = ()


@dataclass(slots=True)
class Refusals:
    """The refusals since the server last accepted an e-mail."""

    _rows: dict[_Codes, list[LeasedMessage]] = field(default_factory=dict)
    _of_site: set[_Codes] = field(default_factory=set)
    _accepted: int = 0
    _spared: dict[int, tuple[int, int]] = field(default_factory=dict)
    """For each e-mail that was not charged: ``_accepted`` at that time, and how often it came back after others were accepted."""

    def accepted(self, notices: Sequence[LeasedMessage]) -> None:
        """End all rows. Temporary codes stay known, because a server that throttles accepts e-mails in between."""
        self._accepted += 1
        self._rows.clear()
        self._of_site = {codes for codes in self._of_site if (codes[0] or 0) < 500}
        for one in notices:
            self._spared.pop(one.no, None)

    def judge(self, notices: Sequence[LeasedMessage], refusal: Temporary | Refused) -> AboutSite | None:
        """Return None if the refusal concerns this e-mail alone."""
        if isinstance(refusal, Temporary) and refusal.is_about_site:
            return AboutSite()
        first, status = notices[0], found[1] if (found := _STATUS.match(refusal.reply)) else ""
        if is_mailbox_gone(f"5.{status}", refusal.reply):  # also if the server says so with a temporary code
            return None
        is_final = isinstance(refusal, Refused)
        may_be_address = not (isinstance(refusal, Refused) and refusal.is_after_recipient)
        may_be_address &= not status.startswith(_SYSTEM_OR_POLICY)
        comebacks = self._comebacks(first.no)
        if (may_be_address and comebacks >= _OWN_AFTER_FINAL) if is_final else comebacks >= _OWN_AFTER_TEMPORARY:
            return None
        codes = refusal.code, status
        # The stored reply tells what another relay found out, or this one before a restart.
        is_known = is_final and not may_be_address and first.reply.endswith(FOR_THE_SITE)
        if codes not in self._of_site and not is_known:
            row = self._rows.setdefault(codes, [])
            if len({one.destination.casefold() for one in (*row, first)}) < _ROW:
                row += notices
                return None
        self._of_site.add(codes)
        charged = self._rows.pop(codes, [])
        for one in (*charged, first):
            self._spared[one.no] = self._accepted, self._comebacks(one.no)
        return AboutSite(charged)

    def _comebacks(self, no: int) -> int:
        accepted, comebacks = self._spared.get(no, (self._accepted, 0))
        return comebacks + (accepted < self._accepted)

"""Write dates, sizes and the workers' refusals as people read them."""

from __future__ import annotations

import re
from datetime import date, datetime, tzinfo
from typing import Final

from messages.answer import Answer

AWAY: Final = "We cannot reach our system right now. Your answers are kept on this page. Try again in a few minutes."
_FAILED: Final = "Something went wrong on our side. The people who run the system can see it. Try again later."
_BY_CODE: Final = {
    "message_id_reused": "This form was already sent. Check whether it took effect before you send it again.",
    "not_authorised": "You cannot do this here. Contact the program office.",
    "too_many_requests": "You have tried this too often. Wait a while, then try again.",
}
_RULES = re.compile(r" ?\((?:rules?|checks?) [^)]*\)")


def day(value: date) -> str:
    """Return a date as in "April 28, 1986"."""
    return f"{value:%B} {value.day}, {value.year}"


def moment(value: datetime, zone: tzinfo) -> str:
    """Return a time in the program's zone, as in "April 28, 2026, 3:05 PM EDT"."""
    local = value.astimezone(zone)
    return f"{day(local)}, {local.hour % 12 or 12}:{local:%M %p %Z}"


def size(number: int) -> str:
    """Return a number of bytes in KB or MB."""
    return f"{number / 2**20:.3g} MB" if number >= 10**6 else f"{max(1, round(number / 1024))} KB"


def plain(text: str) -> str:
    """Return a text of the workers without the numbers of rules."""
    return _RULES.sub("", text)


def refusal(answer: Answer) -> str:
    """Return why a message did not take effect."""
    if answer.code in _BY_CODE:
        return _BY_CODE[answer.code]
    if answer.status == "waiting":
        return f"We have your request, but it must wait. You need not send it again. {plain(answer.text or '')}".strip()
    return _FAILED if answer.status == "failed" or not answer.text else plain(answer.text)


def fault(label: str, code: str, text: str) -> str:
    """Return what is wrong with a field. ``text`` is a sentence, or the end of one that begins with the field."""
    if text[:1].isupper():
        return plain(text)
    if code in ("wrong_type", "not_allowed"):  # their texts are for programmers
        return f"Check “{label}”. It is not written as expected."
    return f"“{label}” {plain(text).rstrip('.')}."

"""Format the text that console pages may show.

Each function returns ``SafeText``, a string that is marked as free of patient data. Jinja rejects every other string, so no value
from a message can reach a page by mistake.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import datetime, timedelta, tzinfo

from markupsafe import Markup

from handlers.operations.operator_alerts import sanitize_kind
from handlers.program import dates
from store.operations.overview import COUNTED_MAX

_ADDRESS = re.compile(r"([A-Za-z0-9!#$%&'*+/=?^_`{|}~.-]+)@([A-Za-z0-9.-]+)")
_ID = re.compile(r"[A-Za-z0-9_.:#-]{1,255}")
_STATES: Mapping[str, tuple[str, str]] = {
    "received": ("look", "▲ Received, not processed"),
    "done": ("good", "● Done"),
    "refused": ("look", "▲ Refused by a rule"),
    "waiting": ("look", "▲ Waiting"),
    "dead": ("act", "■ Failed"),
    "discarded": ("look", "▲ Discarded"),
}
"""The CSS class and the label of each message state."""


class SafeText(str):
    """Text that a page may show, because it has no personal data."""

    __slots__ = ()


def finalize(value: object) -> object:
    """Check a value before Jinja prints it.

    Raises:
        TypeError: it is a plain string, which may have personal data. The error names only the type.
    """
    if isinstance(value, SafeText | Markup | int):
        return value
    raise TypeError(f"A page may not show a {type(value).__name__}.")


def sentence(text: str) -> SafeText:
    """Mark one of our own sentences as safe. It may contain message types, codes, component names and operators' comments."""
    return SafeText(mask_addresses(text))


def revealed(text: str) -> SafeText:
    """Return a body with personal data. The caller has recorded who sees it, and why."""
    return SafeText(text)


def mask_addresses(text: str) -> str:
    """Replace each email address in a text, such as a mail server's reply, with the form ``b***@example.org``."""

    def mask(match: re.Match[str]) -> str:
        local_part, domain = match.groups()
        return f"{local_part[0]}***@{domain}"

    return _ADDRESS.sub(mask, text)


def address(text: str) -> SafeText:
    """Return ``b***@example.org`` for an email address, whichever characters it has."""
    return SafeText(f"{text[0]}***@{text.rpartition('@')[2]}")


def kind(name: str) -> SafeText:
    """Return a message type if it is one of ours, or else ``unknown``, because a sender can put any text there."""
    return SafeText(sanitize_kind(name))


def state(name: str) -> Mapping[str, SafeText]:
    """Return the CSS class and the label of a message's state."""
    css_class, label = _STATES[name]
    return {"look": SafeText(css_class), "word": SafeText(label)}


def identifier(text: str) -> SafeText:
    """Return the id that a sender gave to a message, if it looks like an id."""
    return SafeText(text if _ID.fullmatch(text) else f"({len(text)} characters, not shown)")


def number(count: int) -> SafeText:
    """Return a number with commas."""
    return SafeText(f"{count:,}")


def capped_number(count: int) -> SafeText:
    """Return a number, or ``1,000+`` where counting stopped."""
    return SafeText(f"{count:,}" if count < COUNTED_MAX else f"{COUNTED_MAX:,}+")


def pluralize(count: int, singular: str, plural: str = "") -> SafeText:
    """Return a count with its noun. The optional third argument is an irregular plural."""
    return SafeText(dates.format_count(count, singular, plural))


def ago(timestamp: datetime | None, now: datetime) -> SafeText:
    """Return ``4 min ago``."""
    return SafeText("never" if timestamp is None else f"{dates.format_age(timestamp, now)} ago")


def duration(length: timedelta) -> SafeText:
    """Return a length of time."""
    return SafeText(dates.format_duration(length))


def short_time(timestamp: datetime, now: datetime, zone: tzinfo) -> SafeText:
    """Return the local time: ``02:41 EST`` today, ``Mon 02:41 EST`` this week, ``14 Dec 02:41 EST`` before."""
    local_time = timestamp.astimezone(zone)
    today = now.astimezone(zone).date()
    if local_time.date() == today:
        return SafeText(f"{local_time:%H:%M %Z}")
    is_near = abs((today - local_time.date()).days) < 6
    return SafeText(f"{local_time:%a %H:%M %Z}" if is_near else f"{local_time:%-d %b %H:%M %Z}")


def exact_time(timestamp: datetime, zone: tzinfo) -> SafeText:
    """Return the local time to the second: ``2026-12-14 02:41:07 EST``."""
    return SafeText(f"{timestamp.astimezone(zone):%Y-%m-%d %H:%M:%S %Z}")

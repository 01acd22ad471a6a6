"""Format the text that console pages may show.

``SafeText`` is a string that is marked as free of patient data. ``finalize`` lets Jinja print only that, ``Markup`` and integers,
so no value from a message can reach a page by mistake.
"""

import re
from collections.abc import Mapping
from datetime import date, datetime, timedelta, tzinfo

from markupsafe import Markup

from handlers.operations.operator_alerts import sanitize_kind
from handlers.program import dates
from messages.values.date_display import format_date, format_datetime, format_time
from store.operations.overview import COUNTED_MAX
from workers.infrastructure.logs import sanitize_message_id

_ADDRESS = re.compile(r"([A-Za-z0-9!#$%&'*+/=?^_`{|}~.-]+)@([A-Za-z0-9.-]+)")
_STATES: Mapping[str, tuple[str, str]] = {
    "received": ("look", "▲ Not yet processed"),
    "done": ("good", "● Processed"),
    "refused": ("look", "▲ Rejected"),
    "waiting": ("look", "▲ Pending"),
    "dead": ("act", "■ Failed"),
    "discarded": ("look", "▲ Discarded"),
}
"""The CSS class and the label of each message state. The class "look" is a warning, and "act" is an error."""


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


def state_label(name: str) -> SafeText:
    """Return the label of a message's state without its symbol."""
    _, label = _STATES[name]
    return SafeText(label.partition(" ")[2])


def identifier(text: str) -> SafeText:
    """Return the id that a sender gave to a message, if it looks like an id."""
    return SafeText(sanitize_message_id(text))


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
    if timestamp is None:
        return SafeText("never")
    is_now = abs(now - timestamp) < timedelta(seconds=1)
    return SafeText("just now" if is_now else f"{dates.format_age(timestamp, now)} ago")


def duration(length: timedelta) -> SafeText:
    """Return a length of time."""
    return SafeText(dates.format_duration(length))


def short_date(day: date) -> SafeText:
    """Return a date for a table cell: ``Dec 14, 2026``."""
    return SafeText(format_date(day, short=True))


def short_time(timestamp: datetime, now: datetime, zone: tzinfo) -> SafeText:
    """Return the local time: ``2:41 AM EST`` today, and ``Dec 14, 2026, 2:41 AM EST`` on any other day."""
    local_time = timestamp.astimezone(zone)
    today = now.astimezone(zone).date()
    if local_time.date() == today:
        return SafeText(format_time(local_time))
    return SafeText(format_datetime(local_time, short=True))


def exact_time(timestamp: datetime, zone: tzinfo) -> SafeText:
    """Return the local time to the second: ``Dec 14, 2026, 2:41:07 AM EST``."""
    return SafeText(format_datetime(timestamp, zone, short=True, seconds=True))

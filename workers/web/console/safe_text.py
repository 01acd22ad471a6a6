"""Make the text that pages may show. Jinja refuses every other string, so no value of a message can reach a page by mistake."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import datetime, timedelta, tzinfo

from markupsafe import Markup

from handlers.operations.operator_alerts import shown_kind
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


class Shown(str):
    """Text without personal data. Only this module makes it."""

    __slots__ = ()


def finalize(value: object) -> object:
    """Return a value that a page may show.

    Raises:
        TypeError: it is a plain string, which may have personal data. The text names only the type.
    """
    if isinstance(value, Shown | Markup | int):
        return value
    raise TypeError(f"A page may not show a {type(value).__name__}.")


def words(text: str) -> Shown:
    """Return one of our own sentences. It may have kinds, codes, names of our parts and what an operator wrote."""
    return Shown(masked(text))


def revealed(text: str) -> Shown:
    """Return a body with personal data. The caller has recorded who sees it, and why."""
    return Shown(text)


def masked(text: str) -> str:
    """Return the text with ``b***@example.org`` for each e-mail address, also in the reply of a mail server."""
    return _ADDRESS.sub(lambda found: f"{found[1][0]}***@{found[2]}", text)


def address(text: str) -> Shown:
    """Return ``b***@example.org`` for an e-mail address, whichever characters it has."""
    return Shown(f"{text[0]}***@{text.rpartition('@')[2]}")


def kind(name: str) -> Shown:
    """Return the kind of a message, or ``unknown``, because senders choose these names."""
    return Shown(shown_kind(name))


def state(name: str) -> Mapping[str, Shown]:
    """Return the state of a message as a color with a shape and a word."""
    look, word = _STATES[name]
    return {"look": Shown(look), "word": Shown(word)}


def identifier(text: str) -> Shown:
    """Return the id that a sender gave to a message, if it looks like an id."""
    return Shown(text if _ID.fullmatch(text) else f"({len(text)} characters, not shown)")


def number(count: int) -> Shown:
    """Return a number with commas."""
    return Shown(f"{count:,}")


def at_most(count: int) -> Shown:
    """Return a number, or ``1,000+`` where counting stopped."""
    return Shown(f"{count:,}" if count < COUNTED_MAX else f"{COUNTED_MAX:,}+")


def counted(count: int, thing: str, things: str = "") -> Shown:
    """Return a number with its noun."""
    return Shown(dates.counted(count, thing, things))


def ago(moment: datetime | None, now: datetime) -> Shown:
    """Return ``4 min ago``."""
    return Shown("never" if moment is None else f"{dates.age(moment, now)} ago")


def span(length: timedelta) -> Shown:
    """Return a length of time."""
    return Shown(dates.span(length))


def clock(moment: datetime, now: datetime, zone: tzinfo) -> Shown:
    """Return the local time: ``02:41 EST`` today, ``Mon 02:41 EST`` this week, ``14 Dec 02:41 EST`` before."""
    here, today = moment.astimezone(zone), now.astimezone(zone).date()
    if here.date() == today:
        return Shown(f"{here:%H:%M %Z}")
    is_near = abs((today - here.date()).days) < 6
    return Shown(f"{here:%a %H:%M %Z}" if is_near else f"{here:%-d %b %H:%M %Z}")


def exactly(moment: datetime, zone: tzinfo) -> Shown:
    """Return the local time to the second: ``2026-12-14 02:41:07 EST``."""
    return Shown(f"{moment.astimezone(zone):%Y-%m-%d %H:%M:%S %Z}")

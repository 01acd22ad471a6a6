"""The filters and tests of email templates. Sites' own templates use their names, so those never change."""

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from messages.values.role_titles import role_title
from messages.values.sentences import join_with_and

_RANDOM_ID = re.compile(r"\b([0-9a-f]{8})(?:-?[0-9a-f]{4}){3}-?[0-9a-f]{12}\b")
"""A UUID, with or without hyphens. The group is its first eight digits."""


def format_month_and_day(day: str | None) -> str:
    """Shorten "Tuesday, December 1, 2026" to "December 1", for subjects. A missing date gives an empty string."""
    if day is None:
        return ""
    parts = day.split(", ")
    return parts[1] if len(parts) == 3 else day


def without_weekday(day: str) -> str:
    """Shorten "Tuesday, December 1, 2026" to "December 1, 2026", for lists and tables. A shorter date is unchanged."""
    parts = day.split(", ")
    return ", ".join(parts[1:]) if len(parts) == 3 else day


def is_quotable(reference: str) -> bool:
    """Return whether a person could read a reference out on the phone. Nobody does that with 32 random digits."""
    return _RANDOM_ID.fullmatch(reference) is None


def is_listing_identity_form(documents: Sequence[str]) -> bool:
    """Return whether the wanted documents include the identity form. Queued emails spell the rest of its name in two ways."""
    return any("Notarized" in document for document in documents)


def short_id(reference: str) -> str:
    """Return an id with only the beginning of its random part."""
    return _RANDOM_ID.sub(r"\1", reference)


def format_highlights(counts: Sequence[int | None]) -> str:
    """Format the numbers of urgent, newly late, new and (optionally) still late items, as in "1 urgent, 12 new"."""
    labeled = zip(counts, ("urgent", "newly late", "new", "still late"), strict=False)
    return ", ".join(f"{count:,} {label}" for count, label in labeled if count)


def format_digest_row(row: str, noun: str = "") -> str:
    """Format a row of the daily digest with short IDs and its noun. Only sites' copies of earlier templates use this."""
    row = short_id(row)
    return f"{noun} {row}" if noun and not re.fullmatch(r"and \d+ more", row) else row


FILTERS: Final[Mapping[str, Callable[..., str]]] = {
    "brief": format_month_and_day,
    "highlights": format_highlights,
    "joined": join_with_and,
    "listed": format_digest_row,
    "role_title": role_title,
    "short_id": short_id,
    "without_weekday": without_weekday,
}
TESTS: Final[Mapping[str, Callable[..., bool]]] = {
    "listing_identity_form": is_listing_identity_form,
    "quotable": is_quotable,
}

"""What only programs for earlier releases need. They reach it through ``messages/_moved.py``; no module here imports it."""

from __future__ import annotations

from collections.abc import Sequence

from messages.asap.validation_errors import Fault, Finding
from messages.events import _declared_by
from messages.message import kinds
from messages.values.typed import _PHONE, _ZIP, PHONE_ADVICE, normalize_zip, read_phone_with_remark

Found = list[Finding]
Rest = tuple[Sequence[str], tuple[Sequence[str], ...], Sequence[str], str, int, bool, tuple[Fault, ...]]


def read_phone(text: str) -> str:
    """Return a phone number that can be dialed."""
    if not _PHONE.fullmatch(number := read_phone_with_remark(text)):
        raise ValueError(PHONE_ADVICE)
    return number


def read_zip(text: str) -> str:
    """Return a ZIP code of five or nine digits. Zeros that a spreadsheet dropped are not guessed."""
    if not _ZIP.fullmatch(code := normalize_zip(text)):
        raise ValueError("must be a ZIP code like 06103 or 06103-1234, with its leading zeros")
    return code


def events_of(kind: str) -> frozenset[str]:
    """Return the names of the events that the handler of a kind can send."""
    return frozenset(_declared_by(kinds()[kind]))

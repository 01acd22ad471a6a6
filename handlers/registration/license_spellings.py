"""Compare license numbers as people type them. A board's ``PCT.0012345`` may be on a form as ``012345`` or ``12345``."""

from __future__ import annotations

import re
from typing import NamedTuple

from messages.values.typed import normalize_identifier


class Spelling(NamedTuple):
    """The parts of a license number."""

    prefix: str
    """The letters with which it begins, which tell the boards apart."""
    serial: str
    """The digits without leading zeros, or the whole number if it has no such digits."""


def split_license(number: str) -> Spelling:
    """Return the parts of a number."""
    key = normalize_identifier(number)
    digits = re.sub(r"[^0-9]", "", key).lstrip("0")
    return Spelling(re.split(r"[^A-Z]", key)[0], digits or key)


def may_be_same_license(number: str, other_number: str) -> bool:
    """Return whether two numbers have the same digits, and no different prefixes."""
    one, other = split_license(number), split_license(other_number)
    are_other_boards = bool(one.prefix and other.prefix) and one.prefix != other.prefix
    return one.serial == other.serial != "" and not are_other_boards

"""Compare license numbers as people type them. A board's ``PCT.0012345`` may be on a form as ``012345`` or ``12345``."""

import re
from typing import Final, NamedTuple

from messages.values.typed import normalize_identifier

_SERIAL_DIGITS: Final = 6
"""Some boards have a numeric prefix, as in ``1.043210``. Numbers are stored without the dot, so only the length shows it."""


class Spelling(NamedTuple):
    """The parts of a license number."""

    letters: str
    """The letters with which it begins."""
    leading_digits: str
    """The digits before the serial. They are either a board's prefix or the beginning of a long number."""
    serial: str
    """The last digits without leading zeros, or the whole number if it has only letters and zeros."""

    @property
    def prefix(self) -> str:
        """What tells the boards apart."""
        return self.letters or self.leading_digits


def split_license(number: str) -> Spelling:
    """Return the parts of a number."""
    key = normalize_identifier(number)
    digits = re.sub(r"[^0-9]", "", key).lstrip("0")
    serial = str(int(digits[-_SERIAL_DIGITS:])) if digits else key
    return Spelling(re.split(r"[^A-Z]", key)[0], digits[:-_SERIAL_DIGITS], serial)


def may_be_same_license(number: str, other_number: str) -> bool:
    """Return whether two numbers have the same digits, and no different prefixes."""
    first, second = split_license(number), split_license(other_number)
    if not first.serial or first.serial != second.serial:
        return False
    if not first.prefix or not second.prefix:
        return True
    are_other_boards = bool(first.letters and second.letters) and first.letters != second.letters
    return first.leading_digits == second.leading_digits and not are_other_boards

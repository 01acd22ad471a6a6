"""Name the checks of the way in. Their results reach the list of needs as failures of these parts."""

from __future__ import annotations

from typing import Literal

Check = Literal["broker", "queues", "http", "unchecked"]

_FIRST_WORD = "intake"


def part_of(check: Check, machine: str) -> str:
    """Return the name under which a process stores the result of a check."""
    return f"{_FIRST_WORD} {check} on {machine}"


def check_of(part: str) -> str | None:
    """Return the check that a part stands for, or None for any other part."""
    first, _, rest = part.partition(" ")
    return rest.partition(" ")[0] if first == _FIRST_WORD else None

"""Name the health checks of message intake in the table of failures."""

from typing import Literal

Check = Literal["broker", "routing", "queues", "http", "unchecked"]

_FIRST_WORD = "intake"


def format_intake_key(check: Check, machine: str) -> str:
    """Return the text under which a process stores the result of a check, such as ``intake broker on app1:42``."""
    return f"{_FIRST_WORD} {check} on {machine}"


def parse_intake_check(text: str) -> str | None:
    """Return the intake check that the text of a stored failure names, or None if it names something else."""
    first, _, rest = text.partition(" ")
    return rest.partition(" ")[0] if first == _FIRST_WORD else None

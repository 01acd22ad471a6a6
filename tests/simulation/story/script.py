"""The script: who publishes which message on which day and hour, in the time of Connecticut."""

import random
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta
from typing import Any
from zoneinfo import ZoneInfo

from messages.message import Message
from tests.simulation.sent import SentMessage

ZONE = ZoneInfo("America/New_York")
FIRST_DAY = date(2025, 10, 28)
"""A Tuesday. The month has the change of clocks on its sixth day, a holiday on its fifteenth, another on its thirty-first."""

CHIEF, DEPUTY = "chief@pmp.example.org", "deputy@pmp.example.org"
MANAGER = "manager@pmp.example.org"
SEALED = "unsealed." + "A" * 64
"""Stands in a script where the stage puts the sealed secret: what is sealed is bound to its message."""


def moment(day: int, hour: str) -> datetime:
    """Return the moment of an hour (``09:30``) on a day. Day 0 is the first of the month; earlier days are negative."""
    local = datetime.combine(FIRST_DAY + timedelta(days=day), time.fromisoformat(hour), tzinfo=ZONE)
    return local.astimezone(UTC)


def on(day: int) -> date:
    return FIRST_DAY + timedelta(days=day)


@dataclass(frozen=True, slots=True)
class MissingMailbox:
    since: datetime
    rejection: str = ""
    """The mail server's reply. Without one, the server accepts each email, and a bounce follows."""
    bounce_status: str = "5.1.1"


@dataclass(slots=True)
class Script:
    """All messages in the order of writing. ``in_order`` returns them in the order of time."""

    chance: random.Random
    days: int
    lines: list[SentMessage] = field(default_factory=list)
    missing_mailboxes: dict[str, MissingMailbox] = field(default_factory=dict)
    tasks: set[tuple[str, str]] = field(default_factory=set)
    """The tasks that administrators must find after the month: the section's title, and what the task is about."""

    def say(self, day: int, hour: str, message: Message | None, **more: Any) -> None:
        """Add a message with more fields of ``SentMessage``. After the last day nothing is published."""
        if day < self.days:
            self.lines.append(SentMessage(moment(day, hour), f"sim-{len(self.lines) + 1:05}", message, **more))

    def in_order(self) -> list[tuple[datetime, Sequence[SentMessage]]]:
        by_moment: dict[datetime, list[SentMessage]] = {}
        for sent in self.lines:
            by_moment.setdefault(sent.at, []).append(sent)
        return sorted(by_moment.items())

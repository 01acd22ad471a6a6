"""Play the month: the system and the model get the same messages at the same moments."""

from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from tests.simulation.model import Month
from tests.simulation.sent import SentMessage
from tests.simulation.stage import Stage
from tests.simulation.story.script import Script, moment

LOOKS = ("00:20", "03:45", "05:35", "06:35", "07:05", "08:05", "09:50", "11:20", "12:50", "14:20", "15:50", "17:05", "20:00",
         "23:00")  # fmt: skip
"""When the scheduler looks; behind each daily sweep's hour once, and often enough for targets that run by the minute."""


@dataclass(slots=True)
class Played:
    month: Month = field(default_factory=Month)
    sent: list[SentMessage] = field(default_factory=list)
    missing_mailboxes: frozenset[str] = frozenset()

    def hear(self, at: datetime, all_sent: Sequence[SentMessage]) -> None:
        for sent in all_sent:
            self.month.hear(sent)
            self.sent.append(sent)
        self.month.turns(at)


async def play(
    stage: Stage, script: Script, before: Callable[[Stage, datetime], Awaitable[None]] | None = None
) -> Played:
    """Publish everything at its moment, and run every sweep at its hour. ``before`` is called before each moment."""
    played = Played(missing_mailboxes=frozenset(script.missing_mailboxes))
    for at, all_sent in _timeline(script):
        if before is not None:
            await before(stage, at)
        messages = all_sent
        if messages is None:
            await stage.look(at)
            played.month.turns(at)
            played.month.look(at)
            bounces = enumerate(stage.mail_server.take_bounces(), start=len(played.sent))
            messages = [SentMessage(at, f"bounce-{number:05}", bounce) for number, bounce in bounces]
        if messages:
            await stage.say(at, messages)
            await stage.turns(at)
            played.hear(at, messages)
    return played


def _timeline(script: Script) -> Iterator[tuple[datetime, Sequence[SentMessage] | None]]:
    """Return the moments in order. One without messages is a look of the scheduler."""
    looks: list[tuple[datetime, Sequence[SentMessage] | None]] = [
        (moment(day, hour), None) for day in range(script.days) for hour in LOOKS
    ]
    yield from sorted([*script.in_order(), *looks], key=lambda one: (one[0], one[1] is not None))

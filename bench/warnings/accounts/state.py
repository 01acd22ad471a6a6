"""Play one state's two years, and measure them."""

from dataclasses import dataclass
from pathlib import Path
from random import Random

from bench.warnings.accounts.bans import add_bans, measure_bans
from bench.warnings.accounts.measures import describe_volume, measure
from bench.warnings.accounts.population import make_users
from bench.warnings.accounts.story import write_story
from bench.warnings.closed_practices.story import PLAYER, close_practices, measure_bounces
from bench.warnings.notifications.measures import Measure
from bench.warnings.notifications.script import Version

CHECKOUT = Path(__file__).parents[3]
ACCOUNTS_MIN = 200
"""A smaller state may lack the people whom some measure is about."""

_ACCOUNTS_PER_EMAIL = 3
"""The quota grows with the state. It is 10,000 emails a day for 30,000 accounts."""


@dataclass(frozen=True)
class StateFigures:
    """The results for one state."""

    measures: list[Measure]
    volume: str
    """A sentence about the number of emails."""
    dashboard_seconds: float
    """The CPU time that the back end needs for the Dashboard."""


def play_state(version: Version, account_count: int, *, seed: int = 1, keep_as: Path | None = None) -> StateFigures:
    chance = Random(seed)
    story = write_story(make_users(account_count, chance), account_count // _ACCOUNTS_PER_EMAIL, chance)
    bounces = close_practices(story)
    bans = add_bans(story.script, story.users, chance)
    transcript = version.play(story.script, player=PLAYER, keep_as=keep_as)
    return StateFigures(
        [*measure(story, transcript), measure_bounces(bounces, transcript), *measure_bans(bans, transcript)],
        describe_volume(transcript.results[story.readings["mail"]], story.quota),
        dashboard_seconds=transcript.results[bans.dashboard]["seconds"],
    )

"""Choose the users whose practice closes when they leave, and measure who is told about their bounces."""

from pathlib import Path

from bench.warnings.accounts.story import GO_LIVE, IMPORT_DAY, LAST_DAY, Story
from bench.warnings.notifications.measures import Measure
from bench.warnings.notifications.script import Step, Transcript, to_date

PLAYER = Path(__file__).with_name("player.py")
_LEAVERS_PER_CLOSING = 4
"""With a tenth of the users leaving each year, 2.5% of the addresses die in a year."""


def close_practices(story: Story) -> Step:
    """Add the closings to a story. Return the step whose result ``measure_bounces`` needs."""
    closing_days = {
        user.email: to_date(GO_LIVE + user.leaves_after_days).isoformat()
        for user in story.users[::_LEAVERS_PER_CLOSING]
        if GO_LIVE + user.leaves_after_days < LAST_DAY
    }
    story.script.add(IMPORT_DAY, 1, "close_practices", closing_days=closing_days)
    return story.script.add(LAST_DAY, 18, "report_bounces")


def measure_bounces(report: Step, transcript: Transcript) -> Measure:
    has_alert_by_day = transcript.results[report]
    measure = Measure("days with bounces from closed practices on which operators get an alert about them", "0")
    measure.add("all", sum(has_alert_by_day.values()), len(has_alert_by_day))
    return measure

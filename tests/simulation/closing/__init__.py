"""The days after the modeled month: errands on the first, incidents and remedies on the second, and a last look on the third."""

from tests.simulation.checks import Check
from tests.simulation.closing.facts import Facts
from tests.simulation.closing.incidents import cause_incidents, remedy_incidents
from tests.simulation.closing.tasks import TaskReview
from tests.simulation.errands import run_errands
from tests.simulation.office import ErrandOffice
from tests.simulation.play import LOOKS, Played
from tests.simulation.stage import Stage
from tests.simulation.story.cast import Cast
from tests.simulation.story.script import Script, moment

CLOSING_DAYS = 2


async def close_month(stage: Stage, script: Script, cast: Cast, played: Played) -> list[Check]:
    """Compare every operator alert and administrator's task with the story, and apply their remedies."""
    office = ErrandOffice(stage, script, cast, day=script.days)
    script.days += CLOSING_DAYS
    await _pass_the_morning(stage, office.day)
    errands = await run_errands(office)
    office.day += 1
    await _pass_the_morning(stage, office.day)
    quiet_month = _check_no_alerts(stage)

    review = TaskReview(office, Facts(script, played, office.accepted))
    true_alerts = await cause_incidents(office)
    await review.compare()
    ended_alerts = await remedy_incidents(office)
    await review.work_off()
    await _pass_the_morning(stage, office.day + 1, until="08:05")
    await review.look_again()
    return [errands, quiet_month, true_alerts, ended_alerts, *review.checks()]


async def _pass_the_morning(stage: Stage, day: int, until: str = "11:20") -> None:
    for hour in (LOOKS[0], until):
        await stage.look(moment(day, hour))


def _check_no_alerts(stage: Stage) -> Check:
    raised = {name: text for alerts in stage.alerts for name, text in alerts.items()}
    # The month's license lists are 40 days old on purpose, so this alert is right. An errand loads a current list.
    raised.pop("licenses_stale", None)
    against = tuple(f"{name}: {text}" for name, text in raised.items())
    return Check("story", "looks at the ordinary month without any operator alert", len(stage.alerts), against)

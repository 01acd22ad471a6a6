"""The site's settings, and time."""

from tests.promises.diary import DAY
from tests.promises.world import World


async def configure(world: World, *, has_alerts: bool = True, merges: bool = True, is_lenient: bool = False) -> None:
    world.change_policy(merge_same_patients=merges)
    if not has_alerts:
        world.change_policy(
            alert_daily_mme=0, alert_opioid_with_benzodiazepine=False, alert_prescribers=0, alert_dispensers=0
        )
    if is_lenient:
        world.change_policy(check_severities={"R12": "warning", "R22": "warning"})


async def wait(world: World, *, days: int = 1) -> None:
    """Let days pass. To save time, the jobs run only on the first two and the last. The second emails what the first found."""
    for day in [world.today + number * DAY for number in sorted({1, min(2, days), days})]:
        await world.begin_day(day)
        await world.project()

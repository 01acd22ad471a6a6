"""A machine that starts before its clock is synchronized."""

from datetime import timedelta

from store.operations import clocks
from tests.fault.mishaps.stage import Alert, Calm, Mishap, running, settled
from tests.helpers.site import until
from workers.factory import open_store


async def _worker_runs_ahead_and_is_left_out(stage):
    await stage.stop()
    await stage.start("worker", clock_wrong_by=timedelta(hours=5))
    await stage.later()
    await stage.stop()
    for role in ("relay", "scheduler"):
        await stage.start(role)
    await stage.later()


async def _confirm_the_wrong_date(stage, moment):
    """Without an operator's mistake, the daily jobs would wait."""
    settings = stage.site.settings()
    async with open_store(settings) as store:
        await store.write(lambda tx: clocks.confirm_date(tx, settings.programme.local_date(moment)))


def _starts_once(wrong_by, *, sweeps=False):
    async def cause(stage):
        await stage.stop()
        if sweeps:
            await _confirm_the_wrong_date(stage, stage.now() + wrong_by)
        process = await stage.start("run", clock_wrong_by=wrong_by)
        if sweeps:
            await until(lambda: f'"on": "{(stage.now() + wrong_by).year}' in stage.said(process), "a sweep runs")
        await stage.later()
        await stage.stop()
        await stage.start("run")

    return cause


async def _confirm_the_clock(stage):
    code, _, errors = await stage.pmp("clock", "--why", "The clock was ahead")
    assert code == 0, errors
    await settled(stage)


def _to_a_late_hour_in_two_years(stage):
    """At that hour all daily sweeps are due. In July, the site's year is also the year in UTC."""
    now = stage.now()
    return now.replace(year=now.year + 2, month=7, day=1, hour=23) - now


async def _starts_years_ahead(stage):
    await _starts_once(_to_a_late_hour_in_two_years(stage), sweeps=True)(stage)


async def _running_in_the_afternoon(stage):
    """Before dawn, the wrong clock would begin the jobs of the day before this new site's first, and leave some overdue."""
    now = stage.now()
    await stage.later((now.replace(hour=20, minute=0) - now) % timedelta(days=1))
    await running(stage)


async def _jumps_ten_days(stage):
    await stage.stop()
    await stage.later(timedelta(days=10))
    for command in (["prove"], ["backup", str(stage.site.folder / "night.db")]):
        assert (await stage.pmp(*command))[0] == 0
    await stage.start("run")
    await settled(stage, apart_from={"clock_wrong"})  # The queues are ten days behind until the workers have read them.


MISHAPS = (
    Mishap(
        "a heartbeat from the future, and then no worker",
        _worker_runs_ahead_and_is_left_out,
        Alert("nobody_consumes", "No worker"),
        repair=lambda stage: stage.start("worker"),
    ),
    Mishap(
        "one start with the clock years ahead",
        _starts_years_ahead,
        Alert("clock_wrong", "Scheduled jobs have run for"),
        repair=_confirm_the_clock,
    ),
    Mishap(
        "a jump of the date, or a long outage",
        _jumps_ten_days,
        Alert("clock_wrong", "The daily jobs wait"),
        repair=_confirm_the_clock,
        before=_running_in_the_afternoon,
    ),
    Mishap(
        "one start with the clock five hours behind",
        _starts_once(timedelta(hours=-5)),
        Calm(),
        before=_running_in_the_afternoon,
    ),
)

"""Processes that are stopped, killed or not started."""

from datetime import timedelta

from tests.fault.mishaps.stage import Alert, Calm, Mishap


async def _restart(stage):
    await stage.stop()
    await stage.start("run")


async def _start_all_but_the_worker(stage):
    await stage.stop()
    for role in ("relay", "scheduler"):
        await stage.start(role)
    await stage.later(timedelta(seconds=20))


MISHAPS = (
    Mishap("a restart", _restart, Calm(), engines=("sqlite", "postgres")),
    Mishap(
        "the worker is left out of a restart",
        _start_all_but_the_worker,
        Alert("nobody_consumes", "No worker has consumed from any queue"),
        repair=lambda stage: stage.start("worker"),
    ),
)

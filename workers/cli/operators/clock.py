"""`pmp clock`: recover from a clock that was ahead."""

from __future__ import annotations

from store.contract import Transaction
from store.operations import clocks
from workers.cli.app import AsJson, Why, decision, site_settings, store_to_change
from workers.cli.output import print_json, say


async def clock(*, why: Why, json: AsJson = False) -> None:
    """Confirm that the clock is right now. Sweeps that ran for future dates will run again on those dates.

    What they have changed and sent stays as it is.
    """
    settings = site_settings()
    decided = decision(settings, why)
    today = settings.programme.local_date(decided.now())

    async def forget(tx: Transaction) -> int:
        await decided.record(tx, "clock.confirm", today.isoformat())
        return await clocks.forget_future_runs(tx, today)

    async with store_to_change(settings) as store:
        runs = await store.write(forget)
    if json:
        print_json({"today": today.isoformat(), "runs_forgotten": runs})
    else:
        say(f"Today is {today}. Runs of sweeps for later dates that no longer count: {runs}.")

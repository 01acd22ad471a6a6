"""`pmp clock`: confirm the date, after a long gap between the daily jobs or after a clock that was ahead."""

from frontends.cli.app import AsJson, ReasonOption, load_site_settings, store_to_change
from frontends.cli.bulk_actions import build_decision
from frontends.cli.output import print_json, print_line
from messages.values.date_display import format_date
from store.contract import Transaction
from store.operations import clocks


async def clock(*, why: ReasonOption, json: AsJson = False) -> None:
    """Confirm that the system clock is correct, after a long outage or after it was set to a future date.

    If no daily job has run for over a week, they all wait for this command. Scheduled jobs that ran for future dates will
    run again on those dates. Changes they made and emails they sent are not undone.
    """
    settings = load_site_settings()
    operator_decision = build_decision(settings, why)
    today = settings.programme.local_date(operator_decision.now())

    async def confirm(tx: Transaction) -> int:
        await operator_decision.record(tx, "clock.confirm", today.isoformat())
        await clocks.confirm_date(tx, today)
        return await clocks.delete_future_runs(tx, today)

    async with store_to_change(settings) as store:
        deleted_count = await store.write(confirm)
    if json:
        print_json({"today": today.isoformat(), "runs_forgotten": deleted_count})
    else:
        print_line(
            f"Today is {format_date(today)}. Scheduled job runs for future dates that were cleared: {deleted_count}."
        )

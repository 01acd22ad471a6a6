"""Find out what a sweep would send on a date. Each step is really executed, and then rolled back."""

from collections.abc import Sequence
from datetime import UTC, date, datetime, time
from functools import partial

from handlers.sweeps import IntervalSweep, Sweep
from store.contract import Transaction
from store.engines.long_reads import long_reads
from store.messaging.outbox import OutgoingMessage
from store.operations import sweep_runs
from workers.scheduler._runs import RunContext
from workers.scheduler.steps import Step, plan_steps


class _RollBack(Exception):
    """Ends a step's transaction, so that the store rolls back, and carries the step's result out of it."""

    def __init__(self, notifications: Sequence[OutgoingMessage]) -> None:
        super().__init__()
        self.notifications = notifications


async def make_dry_run(context: RunContext, sweep: Sweep | IntervalSweep, on: date) -> list[OutgoingMessage]:
    """Return the notifications of a run for a date, which may be in the future."""

    async def run_and_roll_back(tx: Transaction, step: Step) -> None:
        raise _RollBack([notification async for page in context.apply_step(tx, sweep, step) for notification in page])

    is_future = on > context.programme.policy.local_date(context.clock())
    now = _choose_time(context, sweep, on, is_future=is_future)
    notifications: list[OutgoingMessage] = []
    with long_reads(), sweep_runs.assume_no_missed_days(is_future):
        async for step in plan_steps(sweep, context.store, context.programme, now):
            run_transaction = context.store.write if step.changes else context.store.read
            try:
                await run_transaction(partial(run_and_roll_back, step=step))
            except _RollBack as ended:
                notifications += ended.notifications
            if step.error is not None:
                raise step.error
    return notifications


def _choose_time(context: RunContext, sweep: Sweep | IntervalSweep, on: date, *, is_future: bool) -> datetime:
    """Return the time that the sweep sees. As in a real run, that is the start of the day, or for an interval sweep its end."""
    policy = context.programme.policy
    if isinstance(sweep, Sweep):
        return policy.day_begins(on)
    return datetime.combine(on, time.max, policy.zone).astimezone(UTC) if is_future else context.end_of_day_or_now(on)

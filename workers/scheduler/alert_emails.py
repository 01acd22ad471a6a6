"""Run the job ``operators_on_call`` in the relay, so that an alert's email needs no scheduler.

Schedulers run the job too. Whoever claims a minute's slot first does that run, and the table ``alarms`` keeps an email from
being sent twice.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from handlers.operations.sweeps import operators_on_call, report_wrong_clock
from workers.infrastructure.clock_check import ClockCheck
from workers.scheduler.scheduler import Scheduler


@dataclass(slots=True)
class AlertEmails:
    """Emails every urgent alert while this machine's clock is right, and otherwise only ``clock_wrong``."""

    scheduler: Scheduler
    clock_check: ClockCheck
    _on_earlier_clock: Scheduler = field(init=False)

    def __post_init__(self) -> None:
        self._on_earlier_clock = replace(self.scheduler, clock=self.clock_check.read_earlier_clock)

    async def run_once(self) -> int:
        """Run the job if it is due. Return 0, because there is never more to do."""
        if not await self.clock_check.is_wrong():
            await self._on_earlier_clock.run_due(only=[operators_on_call])
        return 0

    async def check_clock(self) -> int:
        """Do as ``ClockCheck.run_once``, and email a wrong clock. This claims no slot, so others still run the job.

        The email follows the check at once, because this relay might not find it due if another clock had dated it.
        """
        released_count = await self.clock_check.run_once()
        scheduler = self.scheduler
        if operators_on_call.name not in scheduler.paused() and await self.clock_check.is_wrong():
            today = scheduler.programme.policy.local_date(scheduler.clock())
            await scheduler.run_sweep(replace(operators_on_call, notices=report_wrong_clock), today)
        return released_count

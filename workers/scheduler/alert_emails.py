"""Run the job ``operators_on_call`` in the relay, so that an alert's email needs no scheduler.

Schedulers run the job too. Whoever claims a minute's slot first does that run, and the table ``alarms`` keeps an email from
being sent twice.
"""

from dataclasses import dataclass, field, replace

from handlers.operations.sweeps import operators_on_call, report_wrong_clock
from workers.infrastructure.clock_check import ClockCheck
from workers.scheduler.scheduler import Scheduler

_WRONG_CLOCK_JOB = replace(operators_on_call, run=report_wrong_clock)
"""A variant of the job that emails only ``clock_wrong``, because a wrong clock would falsify the other alerts."""


@dataclass(slots=True)
class AlertEmails:
    """Emails every urgent alert while this machine's clock is right, and otherwise only ``clock_wrong``."""

    scheduler: Scheduler
    clock_check: ClockCheck
    _on_earlier_clock: Scheduler = field(init=False)
    """Goes by the earlier of this machine's clock and the database's, so that a fast clock makes nothing look overdue."""

    def __post_init__(self) -> None:
        self._on_earlier_clock = replace(self.scheduler, clock=self.clock_check.read_earlier_clock)

    async def run_once(self) -> int:
        """Run the job if it is due. Return 0, because there is never more to do."""
        if not await self.clock_check.is_wrong():
            await self._on_earlier_clock.run_due(only=[operators_on_call])
        return 0

    async def check_clock(self) -> int:
        """Run the clock check, and email its alert if the clock is wrong. Return what ``ClockCheck.run_once`` returns.

        The email follows the check at once. By the next minute, a process with a different clock may have dated the alert, and
        by this relay's clock the email might then not be due.
        """
        freed_work_count = await self.clock_check.run_once()
        is_job_paused = operators_on_call.name in self.scheduler.paused()
        if not is_job_paused and await self.clock_check.is_wrong():
            await self._email_wrong_clock()
        return freed_work_count

    async def _email_wrong_clock(self) -> None:
        """Run the variant. It claims no slot, so that machines with a right clock still run the whole job."""
        today = self.scheduler.programme.policy.local_date(self.scheduler.clock())
        await self.scheduler.run_sweep(_WRONG_CLOCK_JOB, today)

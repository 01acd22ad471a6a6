"""Write the steps of a job so that one person's failing change costs nobody else theirs."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace

from handlers.program.schedule import PER_PERSON_JOBS
from handlers.sweeps import can_skip
from workers.scheduler.steps import Step


class CompletedElsewhere(Exception):
    """Another machine has completed the run, so the store rolls this step back."""


@dataclass(slots=True)
class StepWriter:
    """Writes the steps of one run. A run that has skipped someone does all other work, and then fails, so it is retried."""

    job: str
    write_step: Callable[[Step], Awaitable[int]]
    """Writes a step in one transaction, and returns the run's number of notifications so far."""
    is_retried: bool = True
    """False for the run of an earlier day. It is completed in any case, because today's run meets the same people."""
    _first_error: Exception | None = None

    async def write(self, step: Step) -> int:
        """Write a step. If it fails, write each of its changes alone.

        Raises:
            Exception: after the last step, the error of the first person who was skipped.
        """
        self._remember(step.error)
        try:
            total = await self.write_step(self._keep_run_open(step))
        except Exception as error:
            if not (self.job in PER_PERSON_JOBS and step.changes and _is_of_one_change(error)):
                raise
            await self._write_changes_alone(step)
            total = await self.write_step(self._keep_run_open(replace(step, changes=[])))
        if step.is_last and self._first_error is not None:
            raise self._first_error
        return total

    async def _write_changes_alone(self, step: Step) -> None:
        for change in step.changes:
            try:
                await self.write_step(replace(step, messages=[], changes=[change], is_last=False))
            except Exception as error:
                if not _is_of_one_change(error):
                    raise
                self._remember(error)

    def _remember(self, error: Exception | None) -> None:
        if self.is_retried and self._first_error is None:
            self._first_error = error

    def _keep_run_open(self, step: Step) -> Step:
        """Return a step that a retry may repeat, if someone was skipped."""
        if self._first_error is None:
            return step
        return replace(step, messages=[message for message in step.messages if message.key is not None], is_last=False)


def _is_of_one_change(error: Exception) -> bool:
    return can_skip(error) and not isinstance(error, CompletedElsewhere)

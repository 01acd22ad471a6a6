"""Write the steps of a job so that one person's failing change costs nobody else theirs.

For example, a step suspends twenty accounts, and a damaged row makes the seventh change fail. The step is rolled back, and each
change is then written in a transaction of its own, so only the seventh person is skipped. The run goes on to its end, but is not
recorded as complete. It raises the error instead, so that the scheduler retries it and an operator is alerted.
"""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace

from handlers.program.schedule import PER_PERSON_JOBS
from handlers.sweeps import can_skip
from workers.scheduler.steps import Step


class CompletedElsewhere(Exception):
    """Another machine has completed the run, so the store rolls this step back."""


@dataclass(slots=True)
class StepWriter:
    """Writes the steps of one run."""

    job: str
    write_step: Callable[[Step], Awaitable[int]]
    """Writes a step in one transaction, and returns the run's number of notifications so far."""
    is_retried: bool = True
    """False for the run of an earlier day. It is completed in any case, because today's run meets the same people."""
    _first_skip: Exception | None = None
    """Why the first person was skipped."""

    async def write(self, step: Step) -> int:
        """Write a step, and return the run's number of notifications so far.

        Raises:
            Exception: after the last step, the error of the first person who was skipped.
        """
        if step.error is not None:  # The job has skipped someone while it was reading.
            self._record_skip(step.error)
        try:
            total = await self._write_whole(step)
        except Exception as error:
            has_independent_changes = self.job in PER_PERSON_JOBS and bool(step.changes)
            if not (has_independent_changes and _is_skippable(error)):
                raise
            total = await self._write_separately(step)
        if step.is_last and (error_for_retry := self._error_for_retry) is not None:
            raise error_for_retry
        return total

    @property
    def _error_for_retry(self) -> Exception | None:
        """Return the error with which this run will end instead of being completed, if any."""
        return self._first_skip if self.is_retried else None

    async def _write_whole(self, step: Step) -> int:
        return await self.write_step(step if self._error_for_retry is None else _make_repeatable(step))

    async def _write_separately(self, step: Step) -> int:
        """Write each change in its own transaction, and then the rest of the step."""
        for change in step.changes:
            try:
                await self.write_step(replace(step, messages=[], changes=[change], is_last=False))
            except Exception as error:
                if not _is_skippable(error):
                    raise
                self._record_skip(error)
        return await self._write_whole(replace(step, changes=[]))

    def _record_skip(self, error: Exception) -> None:
        if self._first_skip is None:
            self._first_skip = error


def _make_repeatable(step: Step) -> Step:
    """Return a step that leaves the run open. It lacks the messages without a key, which the retry would send again."""
    deduplicated_messages = [message for message in step.messages if message.key is not None]
    return replace(step, messages=deduplicated_messages, is_last=False)


def _is_skippable(error: Exception) -> bool:
    """Return whether an error may be caused by one person's data, instead of an outage or another machine's run."""
    return can_skip(error) and not isinstance(error, CompletedElsewhere)

"""Find the daily jobs that were overdue at midnight. They stay overdue until they run, although their next run is not due yet."""

from collections.abc import Iterable, Iterator
from datetime import timedelta

from handlers.program.policy import Policy
from handlers.program.schedule import DAILY_TIMES
from store.operations.overview import Status
from store.operations.sweep_progress import PROGRESS_LASTS, Progress


def list_missed_yesterday(status: Status, policy: Policy, healthy_runs: Iterable[Progress]) -> set[str]:
    """Return the daily jobs that have run neither yesterday nor today, and had no reason to wait, such as a healthy run.

    If no job at all ran yesterday, the site is new or was stopped, so no job was left out.
    """
    today = policy.local_date(status.seen_at)
    yesterday = (today - timedelta(days=1)).isoformat()
    midnight = policy.day_begins(today)
    if status.first_run_times.get(yesterday, midnight) >= midnight:
        return set()
    excused = {run.sweep for run in status.sweeps if run.for_date >= yesterday}
    excused |= _list_new_jobs(status)
    for run in healthy_runs:
        if run.progressed_at is not None and run.progressed_at >= midnight - PROGRESS_LASTS:
            excused.update(list_excused_by(run) if run.started_at < midnight else [run.job])
    return DAILY_TIMES.keys() - excused


def _list_new_jobs(status: Status) -> set[str]:
    """Return the daily jobs that have never run, if the release has just changed and may have added them."""
    releases = {process.version for process in status.processes}
    return DAILY_TIMES.keys() - {run.sweep for run in status.sweeps} if len(releases) > 1 else set()


def list_excused_by(run: Progress) -> Iterator[str]:
    """Yield the job that makes progress, and the daily jobs that wait for their turn behind it."""
    yield run.job
    if run.job in DAILY_TIMES and not run.is_waiting:
        yield from (name for name, scheduled_time in DAILY_TIMES.items() if scheduled_time >= DAILY_TIMES[run.job])

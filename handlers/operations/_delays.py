"""Find out why patient reports warn of a delay, why a scheduled job waits, and which queues are far behind."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from handlers.program.dates import format_age
from handlers.program.job_waits import AWAITED_QUEUES, list_job_blockers, load_gate
from handlers.program.policy import Policy
from handlers.program.schedule import DAILY_TIMES, compute_due_time
from store.contract import Transaction
from store.history import fills
from store.operations import postponements, queue_samples
from store.operations.overview import Status
from store.operations.waiting import USUAL_WAIT_MAX, QueueWait, waiting_since

_IMPORTS: Final = "pmp.import"
"""An import fills its queue for hours, which matters only if a job waits for it."""
REPORTS_WARN: Final = "Patient reports warn that records may be missing."


@dataclass(frozen=True, slots=True)
class Delays:
    """The delays that an operator must know of."""

    late_queues: Mapping[str, datetime]
    """The watermark of each queue that is far behind in RabbitMQ."""
    warning_queues: Collection[str]
    """The queues because of which patient reports have a caution."""
    blockers_by_job: Mapping[str, Sequence[QueueWait]]
    unsearchable_since: datetime | None
    """When the first records arrived that a patient search skips, because the projection is too far behind."""

    def describe_lag(self, queue: str, now: datetime) -> str:
        """Say how far one of the late queues is behind."""
        if self.late_queues[queue] > now:
            return f"The wait in the queue {queue} is unknown, because a clock was wrong"
        return f"The queue {queue} is up to {format_age(self.late_queues[queue], now)} behind"

    def describe_jobs(self, queues: Collection[str] | None = None) -> dict[str, str]:
        """Return a sentence for each job that waits, or only for those that wait for one of these queues."""
        sentences = {}
        for job, blockers in self.blockers_by_job.items():
            if names := sorted({wait.queue for wait in blockers if queues is None or wait.queue in queues}):
                penalty = AWAITED_QUEUES[job].penalty
                action = f"postpones {penalty} while it waits" if penalty else "waits"
                sentences[job] = f"The job {job} {action} for the messages in {', '.join(names)}."
        return sentences

    def list_effects(self, queues: Collection[str]) -> list[str]:
        """Return a sentence for each effect of these queues' delay."""
        warnings = [REPORTS_WARN] if any(queue in self.warning_queues for queue in queues) else []
        return [*warnings, *self.describe_jobs(queues).values()]


async def find_delays(tx: Transaction, status: Status, policy: Policy) -> Delays:
    """Return the present delays. A stale sample alone is none, because an earlier release may be reading its queue."""
    now = status.seen_at
    cutoff = now - USUAL_WAIT_MAX
    submissions = await waiting_since(tx)
    late_submissions = submissions.list_before(cutoff, now)
    blockers_by_job = await _find_waiting_jobs(tx, status, policy)
    waits = [
        QueueWait(sample.watermark, queue)
        for queue, sample in status.samples.items()
        if queue != _IMPORTS and sample.assess(now) == "behind"
    ]
    waits += [wait for blockers in blockers_by_job.values() for wait in blockers]
    late = [wait for wait in waits if wait.since < cutoff] + late_submissions
    return Delays(
        late_queues={wait.queue: wait.since for wait in sorted(late) if not wait.is_in_backlog},
        warning_queues={*submissions.paused_queues, *(wait.queue for wait in late_submissions)},
        blockers_by_job=blockers_by_job,
        unsearchable_since=await fills.received_at(tx, (await fills.find_unprojected_scope(tx)).missing),
    )


async def _find_waiting_jobs(tx: Transaction, status: Status, policy: Policy) -> dict[str, list[QueueWait]]:
    now = status.seen_at
    today = policy.local_date(now)
    completed = {run.sweep for run in status.sweeps if run.for_date >= today.isoformat()}
    postponed = await postponements.load(tx)
    blockers_by_job = {}
    for job, awaited in AWAITED_QUEUES.items():
        if job in postponed and postponed[job].run_on >= today - timedelta(days=1):
            blockers_by_job[job] = (await load_gate(tx, awaited, now)).list_blockers(postponed[job].deadline_at)
        elif job in DAILY_TIMES and job not in completed:
            due_at = compute_due_time(job, today, policy.zone)
            if now - due_at > queue_samples.BEHIND_AFTER:
                blockers_by_job[job] = await list_job_blockers(tx, awaited, due_at, now)
    return {job: blockers for job, blockers in blockers_by_job.items() if blockers}

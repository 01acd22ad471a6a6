"""Somebody has decided for each queue which jobs it can delay."""

from handlers.program.job_waits import AWAITED_QUEUES
from store.operations.waiting import SUBMISSION_QUEUES
from workers.broker.topology import SHARED_QUEUES, plan_topology

QUEUES_WITH_JOBS = SUBMISSION_QUEUES.union(*(job.queues for job in AWAITED_QUEUES.values()))
QUEUES_WITHOUT_JOBS = {
    "its messages become dead letters": "dead unrouted",
    "a user waits for the reply": "history list logins session",
    "its messages carry their own dates": "review ticket",
    "no job's penalty depends on it": "card conduct mail patient",
}


def test_each_queue_is_classified_once():
    others = [f"pmp.{name}" for name in " ".join(QUEUES_WITHOUT_JOBS.values()).split()]
    advice = "List a queue in QUEUES_WITHOUT_JOBS exactly if no job names it in `awaits`."
    assert sorted([*QUEUES_WITH_JOBS, *others]) == sorted(queue.name for queue in plan_topology().queues), advice


def test_no_job_waits_for_a_shared_queue():
    """Its watermark can pass the messages that another worker has in hand."""
    assert not SHARED_QUEUES & QUEUES_WITH_JOBS

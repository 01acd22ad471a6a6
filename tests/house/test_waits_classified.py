"""Somebody has decided for each job which queues it waits for, and for each queue which jobs it can delay."""

from handlers.program.job_waits import AWAITED_QUEUES
from handlers.sweeps import sweeps
from store.operations.waiting import SUBMISSION_QUEUES
from workers.broker.topology import SHARED_QUEUES, plan_topology

JOBS_WITHOUT_QUEUES = {
    "reminds or informs, which must not be late": "access_check administrators_digest clinical_alerts invitations "
    "operators_on_call password_expiry review_due unregistered_prescribers",
    "reinstates": "suspensions_ended",
    "the requester really has no answer yet": "ticket_targets",
    "counts refusals, which no later message undoes": "authorisation_failures",
    "the handler itself refuses a retrieval after the approval's last day": "history_expiry",
    "decides nothing about a person": "dead_letter_owners exemption_marks factor_seeds login_traces quarter_figures "
    "retention treatment_marks",
}
QUEUES_WITH_JOBS = SUBMISSION_QUEUES.union(*(job.queues for job in AWAITED_QUEUES.values()))
QUEUES_WITHOUT_JOBS = {
    "its messages become dead letters": "dead unrouted",
    "a user waits for the reply": "history list logins session",
    "its messages carry their own dates": "review ticket",
    "no job's penalty depends on it": "card conduct mail patient",
}


def test_each_job_is_classified_once():
    assert sorted([*AWAITED_QUEUES, *" ".join(JOBS_WITHOUT_QUEUES.values()).split()]) == sorted(sweeps())


def test_each_queue_is_classified_once():
    others = [f"pmp.{name}" for name in " ".join(QUEUES_WITHOUT_JOBS.values()).split()]
    assert sorted([*QUEUES_WITH_JOBS, *others]) == sorted(queue.name for queue in plan_topology().queues)


def test_no_job_waits_for_a_shared_queue():
    """Its watermark can pass the messages that another worker has in hand."""
    assert not SHARED_QUEUES & QUEUES_WITH_JOBS

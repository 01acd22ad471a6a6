"""Declare each scheduled job (sweep) in one row. Its function is in the file ``sweeps.py`` of its feature.

The rows are kept apart from the functions so that `pmp health` can find late jobs without importing every handler and message
model. Monitoring systems run that command every minute.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass
from datetime import date, datetime, time, timedelta, tzinfo
from typing import Final


@dataclass(frozen=True, slots=True)
class AwaitedQueues:
    """The queues whose messages could change a job's decision."""

    queues: tuple[str, ...] = ()
    limit: timedelta = timedelta(days=7)
    """The longest wait for these queues while workers run."""
    penalty: str | None = None
    """What waits, in words for an operator, while the rest of the job runs on time. If None, the whole job waits."""
    submissions: bool = False
    """Whether the whole job also waits for pharmacies' submissions, without a limit."""
    submissions_until_sampled: bool = False
    """The same, but only while one of its own queues has no watermark, or no worker runs."""


@dataclass(frozen=True, slots=True)
class Job:
    """When a job runs, and how the scheduler treats it."""

    summary: str
    """What the console says about it."""
    _: KW_ONLY
    at: str = ""
    """The time of day of a daily job, in the program's time zone."""
    minutes: int = 0
    """The interval of any other job."""
    awaits: AwaitedQueues | None = None
    """``tests/house/test_waits_classified.py`` says why each other job waits for no queue."""
    awaits_workers: bool = False
    """Whether it waits while no worker runs, because the renewal, confirmation, review or answer may be in RabbitMQ."""
    takes_decision_lock: bool = False
    """Whether its changes take the same lock as messages about people (``workers.consumer.decision_lock``)."""
    is_per_person: bool = False
    """Whether each change concerns one person, message or alert alone, so that the scheduler can skip one that fails."""
    builds_on_earlier_runs: bool = False
    """Whether a preview lacks the runs on the days in between. Simulating those would hold the write lock."""
    reads_projection: bool = False
    """Whether a preview must wait for the newest fills to become treatments."""


_RENEWALS: Final = AwaitedQueues(
    ("pmp.account", "pmp.credential", "pmp.import"),
    limit=timedelta(hours=24),  # A forgotten pause must not preserve an expired license.
    penalty="suspensions for expired credentials",
)
JOBS: Final[Mapping[str, Job]] = {
    "suspensions_ended": Job(
        "Lifts temporary suspensions that have ended",
        at="00:05",
        takes_decision_lock=True,
        is_per_person=True,
        builds_on_earlier_runs=True,
    ),
    "credential_expiry": Job(
        "Sends credential expiration warnings and suspends accounts with expired credentials",
        at="00:15",
        awaits=_RENEWALS,
        awaits_workers=True,
        takes_decision_lock=True,
        is_per_person=True,
        builds_on_earlier_runs=True,
    ),
    "history_expiry": Job(
        "Expires law enforcement requests whose reports were not retrieved", at="00:15", is_per_person=True
    ),
    "exemption_marks": Job("Updates the stored records of new and changed exemptions", at="00:30"),
    "retention": Job("Deletes data that is past its retention period", at="03:30"),
    "login_traces": Job("Deletes old failed sign-in attempts, links and sessions", at="03:40"),
    "factor_seeds": Job("Re-encrypts MFA secrets with the newest key", at="03:45", is_per_person=True),
    "registration_ageing": Job(
        "Sends reminders about incomplete registrations and expires old ones",
        at="05:00",
        awaits=AwaitedQueues(
            ("pmp.account", "pmp.approval", "pmp.delegate", "pmp.registration"),
            penalty="expirations",
            submissions_until_sampled=True,
        ),
        takes_decision_lock=True,
        is_per_person=True,
        builds_on_earlier_runs=True,
    ),
    "delegate_roster": Job(
        "Asks supervisors to confirm their delegates",
        at="05:30",
        awaits=AwaitedQueues(("pmp.delegate",), penalty="the listing of unconfirmed rosters"),
        awaits_workers=True,
        takes_decision_lock=True,
        is_per_person=True,
        builds_on_earlier_runs=True,
    ),
    "clinical_alerts": Job(
        "Notifies prescribers of new clinical alerts", at="06:00", is_per_person=True, reads_projection=True
    ),
    "password_expiry": Job("Sends password expiration reminders", at="06:00"),
    "review_due": Job(
        "Reminds prescribers of due and overdue PMP reviews", at="06:00", awaits_workers=True, reads_projection=True
    ),
    "unregistered_prescribers": Job(
        "Reminds prescribers without an account to register, if enabled",
        at="06:30",
        is_per_person=True,
        builds_on_earlier_runs=True,
    ),
    "administrators_digest": Job("Sends the administrators' daily email", at="07:00", builds_on_earlier_runs=True),
    "error_reminders": Job(
        "Reminds pharmacies to correct submission errors",
        at="07:00",
        awaits=AwaitedQueues(("pmp.dispenser",), submissions=True),
    ),
    "invitations": Job(
        "Sends invitations to imported users",
        at="08:00",
        takes_decision_lock=True,
        is_per_person=True,
        builds_on_earlier_runs=True,
    ),
    "overdue_dispensers": Job(
        "Reminds pharmacies of overdue submissions",
        at="08:00",
        awaits=AwaitedQueues(("pmp.dispenser",), submissions=True),
        is_per_person=True,
    ),
    "prescriber_figures": Job(
        "Emails prescribers their quarterly reports, if enabled", at="08:00", awaits=AwaitedQueues(submissions=True)
    ),
    "operators_on_call": Job("Emails urgent alerts to on-call operators", minutes=1, is_per_person=True),
    "ticket_targets": Job(
        "Sends notifications about help desk ticket deadlines", minutes=1, awaits_workers=True, is_per_person=True
    ),
    "dead_letter_owners": Job(
        "Finds out whose submissions an earlier release failed to process", minutes=1, is_per_person=True
    ),
    "access_check": Job("Looks for the other accounts of people who were just barred", minutes=1),
    "authorisation_failures": Job(
        "Opens a complaint after repeated unauthorized requests", minutes=5, is_per_person=True
    ),
    "license_lists": Job(
        "Applies or holds the suspensions of a new license list",
        minutes=5,
        awaits=_RENEWALS,
        takes_decision_lock=True,
        is_per_person=True,
    ),
    "treatment_marks": Job("Updates the stored records of treatment programs", minutes=5),
    "quarter_figures": Job("Calculates quarterly statistics, if enabled", minutes=15),
}
DAILY_TIMES: Final[Mapping[str, str]] = {name: job.at for name, job in JOBS.items() if job.at}
INTERVAL_MINUTES: Final[Mapping[str, int]] = {name: job.minutes for name, job in JOBS.items() if job.minutes}
JOBS_AWAITING_WORKERS: Final = frozenset(name for name, job in JOBS.items() if job.awaits_workers)
PER_PERSON_JOBS: Final = frozenset(name for name, job in JOBS.items() if job.is_per_person)


def get_job(name: str) -> Job:
    """Return a job's row. A job that another program has added gets the defaults."""
    return JOBS.get(name) or Job("")


def compute_due_time(job: str, day: date, zone: tzinfo) -> datetime:
    """Return when a daily job is due on a day."""
    return datetime.combine(day, time.fromisoformat(DAILY_TIMES[job]), tzinfo=zone)

"""Declare each scheduled job (sweep) in one row. Its function is in the file ``sweeps.py`` of its feature.

The rows are kept apart from the functions so that `pmp health` can find late jobs without importing every handler and message
model. Monitoring systems run that command every minute.
"""

from collections.abc import Callable, Mapping
from dataclasses import KW_ONLY, dataclass, field
from datetime import date, datetime, time, timedelta, tzinfo
from typing import Final, Literal, NoReturn

from messages.errors import Misconfigured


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


def _demand(name: str) -> Callable[[], NoReturn]:
    """Return the default of a field that every job must decide on."""

    def fail() -> NoReturn:
        raise Misconfigured(f"A row of JOBS lacks `{name}`. Add it, as `Job` in handlers/program/schedule.py explains.")

    return fail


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
    changes: Literal["nothing", "access", "independent", "one result"] = field(default_factory=_demand("changes"))
    """What it writes besides emails and events:

    - ``access``: who has access, or which dispensers exist. Each change takes the lock of ``workers.consumer.decision_lock``,
      and the scheduler skips one that fails.
    - ``independent``: other changes that each concern one person, message or alert. The scheduler skips one that fails.
    - ``one result``: changes that belong together, such as statistics or a cleanup. One that fails stops the job.
    """
    awaits: AwaitedQueues | None = field(default_factory=_demand("awaits"))
    """The queues that may hold a message which prevents a penalty, such as a renewal.

    It is None if the job decides nothing about a person, or only reminds or informs, which must not be late.
    """
    awaits_workers: bool = False
    """Whether it waits while no worker runs, because the renewal, confirmation, review or answer may be in RabbitMQ."""
    is_for_staff: bool = False
    """Whether it sends its emails even before the program goes live."""
    catches_up: bool = False
    """Whether a daily job also runs for missed days. An interrupted run is no missed day, and is always completed first."""
    is_slow: bool = False
    """Whether a frequent job may run for minutes. On SQLite it then shares the daily jobs' connection, and delays no alert."""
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
        changes="access",
        awaits=None,  # It only reinstates.
        builds_on_earlier_runs=True,
    ),
    "credential_expiry": Job(
        "Sends credential expiration warnings and suspends accounts with expired credentials",
        at="00:15",
        changes="access",
        awaits=_RENEWALS,
        awaits_workers=True,
        builds_on_earlier_runs=True,
        catches_up=True,
    ),
    "history_expiry": Job(
        "Expires law enforcement requests whose reports were not retrieved",
        at="00:15",
        changes="independent",
        awaits=None,  # The handler itself rejects a retrieval after the approval's last day.
    ),
    "exemption_marks": Job(
        "Updates the stored records of new and changed exemptions", at="00:30", changes="one result", awaits=None
    ),
    "retention": Job("Deletes data that is past its retention period", at="03:30", changes="one result", awaits=None),
    "login_traces": Job(
        "Deletes old failed sign-in attempts, links and sessions", at="03:40", changes="one result", awaits=None
    ),
    "factor_seeds": Job("Re-encrypts MFA secrets with the newest key", at="03:45", changes="independent", awaits=None),
    "registration_ageing": Job(
        "Sends reminders about incomplete registrations and expires old ones",
        at="05:00",
        changes="access",
        awaits=AwaitedQueues(
            ("pmp.account", "pmp.approval", "pmp.delegate", "pmp.registration"),
            penalty="expirations",
            submissions_until_sampled=True,
        ),
        builds_on_earlier_runs=True,
    ),
    "delegate_roster": Job(
        "Asks supervisors to confirm their delegates",
        at="05:30",
        changes="access",
        awaits=AwaitedQueues(("pmp.delegate",), penalty="the listing of unconfirmed rosters"),
        awaits_workers=True,
        builds_on_earlier_runs=True,
    ),
    "clinical_alerts": Job(
        "Notifies prescribers of new clinical alerts",
        at="06:00",
        changes="independent",
        awaits=None,
        reads_projection=True,
        catches_up=True,
    ),
    "password_expiry": Job("Sends password expiration reminders", at="06:00", changes="nothing", awaits=None),
    "review_due": Job(
        "Reminds prescribers of due and overdue PMP reviews",
        at="06:00",
        changes="nothing",
        awaits=None,
        awaits_workers=True,
        reads_projection=True,
        catches_up=True,
    ),
    "unregistered_prescribers": Job(
        "Reminds prescribers without an account to register, if enabled",
        at="06:30",
        changes="independent",
        awaits=None,
        builds_on_earlier_runs=True,
    ),
    "administrators_digest": Job(
        "Sends the administrators' daily email",
        at="07:00",
        changes="one result",
        awaits=None,
        builds_on_earlier_runs=True,
        is_for_staff=True,
    ),
    "error_reminders": Job(
        "Reminds pharmacies to correct submission errors",
        at="07:00",
        changes="nothing",
        awaits=AwaitedQueues(("pmp.dispenser",), submissions=True),
    ),
    "invitations": Job(
        "Sends invitations to imported users",
        at="08:00",
        changes="access",
        awaits=None,
        builds_on_earlier_runs=True,
        is_for_staff=True,  # The staff has requested these emails.
    ),
    "overdue_dispensers": Job(
        "Reminds pharmacies of overdue submissions",
        at="08:00",
        changes="independent",
        awaits=AwaitedQueues(("pmp.dispenser",), submissions=True),
    ),
    "prescriber_figures": Job(
        "Emails prescribers their quarterly reports, if enabled",
        at="08:00",
        changes="one result",
        awaits=AwaitedQueues(submissions=True),
    ),
    "operators_on_call": Job(
        "Emails urgent alerts to on-call operators", minutes=1, changes="independent", awaits=None, is_for_staff=True
    ),
    "ticket_targets": Job(
        "Sends notifications about help desk ticket deadlines",
        minutes=1,
        changes="independent",
        awaits=None,  # The requester really has no answer yet.
        awaits_workers=True,
        is_for_staff=True,
    ),
    "dead_letter_owners": Job(
        "Finds out whose submissions an earlier release failed to process",
        minutes=1,
        changes="independent",
        awaits=None,
        is_slow=True,
    ),
    "access_check": Job(
        "Looks for the other accounts of people who were just barred", minutes=1, changes="one result", awaits=None
    ),
    "authorisation_failures": Job(
        "Opens a complaint after repeated unauthorized requests",
        minutes=5,
        changes="independent",
        awaits=None,  # No later message undoes a rejection.
        is_for_staff=True,
    ),
    "license_lists": Job(
        "Applies or holds the suspensions of a new license list", minutes=5, changes="access", awaits=_RENEWALS
    ),
    "treatment_marks": Job(
        "Updates the stored records of treatment programs", minutes=5, changes="one result", awaits=None, is_slow=True
    ),
    "quarter_figures": Job(
        "Calculates quarterly statistics, if enabled",
        minutes=15,
        changes="one result",
        awaits=None,
        is_for_staff=True,
        is_slow=True,
    ),
}
DAILY_TIMES: Final[Mapping[str, str]] = {name: job.at for name, job in JOBS.items() if job.at}
INTERVAL_MINUTES: Final[Mapping[str, int]] = {name: job.minutes for name, job in JOBS.items() if job.minutes}
JOBS_AWAITING_WORKERS: Final = frozenset(name for name, job in JOBS.items() if job.awaits_workers)
JOBS_WITH_DECISION_LOCK: Final = frozenset(name for name, job in JOBS.items() if job.changes == "access")
PER_PERSON_JOBS: Final = frozenset(name for name, job in JOBS.items() if job.changes in ("access", "independent"))


def compute_due_time(job: str, day: date, zone: tzinfo) -> datetime:
    """Return when a daily job is due on a day."""
    return datetime.combine(day, time.fromisoformat(DAILY_TIMES[job]), tzinfo=zone)

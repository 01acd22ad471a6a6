"""The times at which the scheduled jobs (sweeps) run. The jobs themselves are in the file ``sweeps.py`` of each feature.

The times are kept apart from the jobs so that `pmp health` can find late jobs without importing every handler and message model.
Monitoring systems run that command every minute.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import date, datetime, time, tzinfo
from typing import Final

DAILY_TIMES: Final[Mapping[str, str]] = {
    "suspensions_ended": "00:05",
    "credential_expiry": "00:15",
    "history_expiry": "00:15",
    "exemption_marks": "00:30",
    "retention": "03:30",
    "login_traces": "03:40",
    "factor_seeds": "03:45",
    "registration_ageing": "05:00",
    "delegate_roster": "05:30",
    "clinical_alerts": "06:00",
    "password_expiry": "06:00",
    "review_due": "06:00",
    "unregistered_prescribers": "06:30",
    "administrators_digest": "07:00",
    "error_reminders": "07:00",
    "invitations": "08:00",
    "overdue_dispensers": "08:00",
    "prescriber_figures": "08:00",
}
"""The time of day of each job that runs once a day, in the program's time zone."""

INTERVAL_MINUTES: Final[Mapping[str, int]] = {
    "operators_on_call": 1,
    "ticket_targets": 1,
    "dead_letter_owners": 1,
    "access_check": 1,
    "authorisation_failures": 5,
    "license_lists": 5,
    "treatment_marks": 5,
    "quarter_figures": 15,
}
"""The minutes between two runs of each of the other jobs."""

JOBS_AWAITING_WORKERS: Final = frozenset({"credential_expiry", "delegate_roster", "review_due", "ticket_targets"})
"""The jobs that wait while no worker runs, because the renewal, confirmation, review or answer may be in RabbitMQ."""

PER_PERSON_JOBS: Final = frozenset(
    {
        "authorisation_failures",
        "clinical_alerts",
        "credential_expiry",
        "delegate_roster",
        "history_expiry",
        "license_lists",
        "overdue_dispensers",
        "registration_ageing",
        "suspensions_ended",
        "ticket_targets",
        "unregistered_prescribers",
    }
)
"""The jobs whose changes are independent of each other, so that the scheduler can skip one that fails."""


def compute_due_time(job: str, day: date, zone: tzinfo) -> datetime:
    """Return when a daily job is due on a day."""
    return datetime.combine(day, time.fromisoformat(DAILY_TIMES[job]), tzinfo=zone)

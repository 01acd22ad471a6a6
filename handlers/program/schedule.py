"""The time of each scheduled job (sweep), for checking whether a job is late.

Each job declares its own time where it is defined. This copy lets `pmp health`, which monitoring systems run every minute, avoid
importing every handler and message model. A test checks that the two agree.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import time, timedelta
from typing import Final

SCHEDULE: Final[Mapping[str, time | timedelta]] = {
    "administrators_digest": time(7, 0),
    "authorisation_failures": timedelta(minutes=5),
    "clinical_alerts": time(6, 0),
    "credential_expiry": time(0, 15),
    "delegate_roster": time(5, 30),
    "error_reminders": time(7, 0),
    "factor_seeds": time(3, 45),
    "history_expiry": time(0, 15),
    "invitations": time(8, 0),
    "login_traces": time(3, 40),
    "operators_on_call": timedelta(minutes=1),
    "overdue_dispensers": time(8, 0),
    "password_expiry": time(6, 0),
    "prescriber_figures": time(8, 0),
    "quarter_figures": timedelta(minutes=15),
    "registration_ageing": time(5, 0),
    "retention": time(3, 30),
    "review_due": time(6, 0),
    "suspensions_ended": time(0, 5),
    "ticket_targets": timedelta(minutes=1),
    "unregistered_prescribers": time(6, 30),
}
"""For each job, its local time of day, or the interval between its runs."""

"""The rows of the lists ``cases`` and ``agencies``."""

from typing import Literal

from messages.history_report import Shown
from messages.message import Day


class ListedCase(Shown):
    """A law enforcement case (rule 24). A case that was reopened has one row for each time it was open."""

    case_number: str
    opened_on: Day
    closed_on: Day | None = None


class AgencyMember(Shown):
    """A person who is on an agency's list, or was until ``dropped_on`` (rule 8).

    ``standing`` is the status of the person's account. ``registration_id`` is also the account ID. ``applied_for`` is the
    agency that the person entered on the form.
    """

    name: str
    email: str
    dropped_on: Day | None = None
    standing: Literal["not_registered", "applicant", "active", "suspended", "closed"]
    registration_id: str | None = None
    applied_for: str | None = None
    trained_on: Day | None = None
    needs_training: bool = False


class ListedAgency(Shown):
    """An agency with its current list (rule 8). ``members`` is included only if the agency was selected with ``only``."""

    agency_id: str
    agency: str
    official_name: str
    official_title: str
    sent_on: Day
    recorded_by: str
    persons: int
    members: tuple[AgencyMember, ...] | None = None

"""The rows of the lists ``cases`` and ``agencies``."""

from __future__ import annotations

from typing import Literal

from messages.history_report import Shown
from messages.message import Day


class ListedCase(Shown):
    """A case of law enforcement (rule 24). A number that was opened again has one row for each time."""

    case_number: str
    opened_on: Day
    closed_on: Day | None = None


class AgencyMember(Shown):
    """Someone who is on an agency's list, or was until ``dropped_on`` (rule 8).

    ``registration_id`` is also the id of the account. ``applied_for`` is the agency that the person wrote on the form.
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
    """An agency with its present list (rule 8). Only an agency that was selected with ``only`` has its ``members``."""

    agency_id: str
    agency: str
    official_name: str
    official_title: str
    sent_on: Day
    recorded_by: str
    persons: int
    members: tuple[AgencyMember, ...] | None = None

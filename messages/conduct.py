"""Messages about misconduct cases: unauthorised use, suspected misuse and policy violations (rules 25 and 64).

Texts that people write are stored and shown in the portal. They are never sent by e-mail (rule 27).
"""

from __future__ import annotations

from typing import Final, Literal

from messages.message import Email, Line, Message, OrBlank, Prose, Reference, ShortLine, codes, publishes
from messages.results import NewConductCase
from messages.rights import allow

__all__ = [
    "WHAT_NAMES",
    "ConductNoted",
    "ConductOutcomeRecorded",
    "ConductReferred",
    "ConductReported",
    "Finding",
    "FromAdministrator",
    "What",
]

What = Literal["unauthorised_use", "suspected_misuse", "policy_violation"]
Finding = Literal["substantiated", "unsubstantiated", "unfounded"]
WHAT_NAMES: Final[dict[str, str]] = {
    "unauthorised_use": "Unauthorized use",
    "suspected_misuse": "Suspected misuse",
    "policy_violation": "Policy violation",
}


class FromAdministrator(Message):
    """The base class of messages from an administrator about a case."""

    builds_on = "case_id"
    about = "case_id"
    rights = allow(actor="administrator", never_own="case")
    refusals = codes("case_unknown", "not_an_administrator", "own_case")

    case_id: Reference
    actor: Email


class ConductReported(Message):
    """Someone reports misconduct, perhaps without a name (rule 25).

    ``account_id`` or ``account_email`` says whom the report is about. The answer does not tell whether there is such an account.
    """

    about = "case_id"
    rights = allow(reporter_email="anyone")
    refusals = codes("case_exists")
    events = publishes("conduct.reported")
    returns = NewConductCase

    case_id: Reference
    what: What
    text: Prose
    reporter_name: OrBlank[ShortLine] = None
    reporter_email: OrBlank[Email] = None
    account_id: Reference | None = None
    account_email: OrBlank[Email] = None


class ConductReferred(FromAdministrator):
    """An administrator referred a misconduct case to an agency (rule 64)."""

    refusals = codes("case_closed")
    events = publishes("conduct.referred")

    agency: Line
    agency_email: Email
    reason: OrBlank[Prose] = None


class ConductNoted(FromAdministrator):
    """An administrator added a note to a misconduct case."""

    note: Prose


class ConductOutcomeRecorded(FromAdministrator):
    """An administrator recorded the outcome of a misconduct case and closed it (rule 25)."""

    refusals = codes("case_closed")
    events = publishes("conduct.outcome_recorded")

    outcome: Finding
    text: OrBlank[Prose] = None

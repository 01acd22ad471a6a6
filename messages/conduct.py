"""Messages about complaints of misconduct: unauthorized use, suspected misuse and policy violations (rules 25 and 64).

Each complaint opens a case. Free text is stored and shown in the portal, but never sent by email (rule 27).
"""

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
# The evidence supports the complaint, there is not enough evidence, or the reported conduct did not occur.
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
    """Files a complaint of misconduct. The complaint can be anonymous (rule 25).

    ``account_id`` or ``account_email`` identifies the subject of the complaint. The response does not reveal whether that
    account exists.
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
    """Refers a complaint of misconduct to an outside agency. Administrators only (rule 64)."""

    refusals = codes("case_closed")
    events = publishes("conduct.referred")

    agency: Line
    agency_email: Email
    reason: OrBlank[Prose] = None


class ConductNoted(FromAdministrator):
    """Adds an administrator's note to a complaint of misconduct."""

    note: Prose


class ConductOutcomeRecorded(FromAdministrator):
    """Records the outcome of a complaint of misconduct and closes it. Administrators only (rule 25)."""

    refusals = codes("case_closed")
    events = publishes("conduct.outcome_recorded")

    outcome: Finding
    text: OrBlank[Prose] = None

"""Messages about the decisions on a registration, and what they depend on (rules 4 and 6–10)."""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import StringConstraints, model_validator

from messages.message import (
    Day,
    Email,
    Items,
    Line,
    Message,
    OrBlank,
    Part,
    Prose,
    Reference,
    ShortLine,
    codes,
    from_text,
    plain_line,
    publishes,
)
from messages.registration import Sha256
from messages.results import StoredAgencyList
from messages.rights import allow

__all__ = [
    "ApprovalAdminAuthorised",
    "ApprovalAdministratorDecided",
    "ApprovalAgencyListReceived",
    "ApprovalDocumentJudged",
    "ApprovalFollowedUp",
    "ApprovalSupervisorDecided",
    "ApprovalTrainingCompleted",
    "Deficiency",
    "DoneTask",
    "FromAdministrator",
    "ListedPerson",
]

Deficiency = Literal["signature", "completeness", "legibility", "expired", "other"]


class FromAdministrator(Message):
    """The base class of messages from an administrator about a registration."""

    builds_on = "registration_id"
    about = "registration_id"
    rights = allow(administrator="administrator", never_own="registration")
    refusals = codes("not_an_administrator", "not_pending", "own_registration", "registration_unknown")

    registration_id: Reference
    administrator: Email


class ApprovalSupervisorDecided(Message):
    """A supervisor approved or refused a delegate's registration (rule 7)."""

    builds_on = "registration_id"
    about = "registration_id"
    rights = allow(supervisor="supervisor")
    refusals = codes("not_a_supervisor", "not_pending", "nothing_asked", "registration_unknown", "supervisor_unknown")
    events = publishes("approval.supervisor_decided")

    registration_id: Reference
    supervisor: Email
    decision: Literal["approve", "refuse"]
    reason: OrBlank[Prose] = None


class ApprovalDocumentJudged(FromAdministrator):
    """An administrator accepted a document or named its deficiencies (rule 4)."""

    refusals = codes("document_unknown", "not_ready")
    events = publishes("approval.document_judged")

    document_id: Reference
    verdict: Literal["accepted", "deficient"]
    deficiencies: Annotated[tuple[Deficiency, ...], Items(5)] = ()

    @model_validator(mode="after")
    def _deficient_in_something(self) -> ApprovalDocumentJudged:
        if (self.verdict == "deficient") != bool(self.deficiencies):
            raise ValueError("deficiencies are needed if the document is deficient, and only then")
        return self


class ApprovalAdministratorDecided(FromAdministrator):
    """An administrator approves or rejects a registration, or asks a question (rule 6).

    ``form_version`` is that of the form which the administrator read. If it has changed since, an approval is refused.
    ``numbers_confirmed`` says that an NPI or DEA number of a closed account under another name is this applicant's (rule 3).
    ``agency_confirmed`` names the agency whose list has the applicant's address. It replaces the name on the form (rule 8).
    """

    refusals = codes("form_changed", "not_ready", "number_in_use", "numbers_not_confirmed")
    events = publishes(
        "account.approved", "account.suspended", "registration.information_wanted", "registration.rejected"
    )

    decision: Literal["approve", "reject", "want_information"]
    reason: OrBlank[Prose] = None
    question: OrBlank[Prose] = None
    form_version: Sha256 | None = None
    numbers_confirmed: bool | None = None
    agency_confirmed: OrBlank[Line] = None

    @model_validator(mode="after")
    def _says_why_or_what(self) -> ApprovalAdministratorDecided:
        if self.decision == "reject" and self.reason is None:
            raise ValueError("a rejection needs a reason (field reason)")
        if (self.decision == "want_information") != (self.question is not None):
            raise ValueError("the decision want_information needs a question, and no other decision has one")
        return self


class ListedPerson(Part):
    """Describe a person on an agency's list. The address decides who is listed, so the name may be empty."""

    name: Annotated[str, StringConstraints(max_length=200), from_text(plain_line)]
    email: Email


class ApprovalAgencyListReceived(Message):
    """An agency sent a new list of people who may apply (rule 8)."""

    about = "agency"
    rights = allow(administrator="administrator")
    refusals = codes("in_the_future", "not_an_administrator", "superseded")
    events = publishes("approval.agency_list_received")
    returns = StoredAgencyList

    agency: Line
    official_name: Line
    official_title: ShortLine
    sent_on: Day
    persons: Annotated[tuple[ListedPerson, ...], Items(2000)]
    administrator: Email


class DoneTask(Part):
    """The ``task`` of a row of the list ``today``, unchanged."""

    key: Annotated[str, StringConstraints(pattern=r"^[^\x00-\x1f]{1,500}$")]
    newest: Annotated[str, StringConstraints(pattern=r"^[0-9TZ:.+-]{0,40}$")]


class ApprovalFollowedUp(Message):
    """An administrator has done tasks of the list ``today`` that need a talk or a call, and no other message (rule 11).

    ``section`` is their section's ``follow_up``. A task comes back with a newer fact, or after 30 days if its cause lasts.
    """

    about = "section"
    rights = allow(administrator="administrator")
    refusals = codes(
        "not_an_administrator",
        "own_account",
        section_unknown=("No section of the list has tasks under this name.", "Send the section's follow_up."),
    )
    sample = (
        '{"section": "reviews-missed", "tasks": [{"key": "BM5550125", "newest": "2026-01-02"}],'
        ' "administrator": "admin@example.org"}'
    )

    section: Reference
    tasks: Annotated[tuple[DoneTask, ...], Items(50)]
    administrator: Email


class ApprovalTrainingCompleted(FromAdministrator):
    """An applicant or user completed the 30-minute training in person (rule 8)."""

    refusals = codes("already_trained", "in_the_future")
    events = publishes("approval.training_completed")

    trained_on: Day


class ApprovalAdminAuthorised(Message):
    """The program manager allows an applicant to become an administrator (rule 10)."""

    builds_on = "registration_id"
    about = "registration_id"
    rights = allow(programme_manager="programme_manager", never_own="registration")
    refusals = codes(
        "not_an_administrator", "not_needed", "not_pending", "not_the_programme_manager", "own_registration",
        "registration_unknown",
    )  # fmt: skip
    events = publishes("approval.admin_authorised")

    registration_id: Reference
    programme_manager: Email

"""Messages about patients: which records belong to the same person, and the alerts that users post (rule 28 in docs/rules.md).

A proposal is a possible patient match, or a possible mix-up of two people, that an administrator must decide on.

Class attributes describe each message type (see ``Message``). ``rights`` is the role that the acting user must have;
``about`` is the field that identifies the audited record; ``refusals`` lists the handler's error codes; ``returns`` is
the type of the reply's result.

A keyword of ``codes`` defines a new error code as ``(cause, remedy)``. ``sample`` is a valid body for the documentation.
"""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import Field, model_validator

from messages.history import AnswerKey, Criteria
from messages.message import Day, Email, Items, Message, OrBlank, Part, Prose, Reference, ShortLine, Zip, codes
from messages.results import MergedPatient, OnePatient, SeparatePatients
from messages.rights import allow
from messages.values.formats import Format

__all__ = [
    "FromAdministrator",
    "IdentifyingFacts",
    "NamedPatient",
    "PatientAlertPosted",
    "PatientAlertWithdrawn",
    "PatientId",
    "PatientKey",
    "PatientMergeDeclined",
    "PatientMergeUndone",
    "PatientMerged",
    "PatientMixReopened",
    "PatientMixReported",
    "PatientProposalsListed",
    "PatientRejoined",
    "PatientSplit",
    "PatientToldApart",
    "ProposalNumber",
]

PatientKey = Annotated[str, Format(r"^[0-9a-f]{32}$", "must be 32 lowercase hexadecimal digits (0 to 9, a to f)")]
"""The key that the system computes from a patient's identifying data."""
PatientId = Annotated[
    str, Format(r"^[0-9a-f]{32}([0-9a-f]{8})?$", "must be 32 or 40 lowercase hexadecimal digits (0 to 9, a to f)")
]
"""A patient's ID in replies. It is the key, followed by eight more digits if two people share that key."""

ProposalNumber = Annotated[int, Field(ge=1)]
"""The number of a proposal in the list of ``patient.proposals_listed`` and ``pmp patients list``."""


class IdentifyingFacts(Part):
    """A patient's identifying data, as dispensers report it (ASAP PAT).

    The ZIP code is used only if the sex is unknown. ``species`` is 01 for a person and 02 for an animal.
    """

    last_name: ShortLine
    first_name: ShortLine
    date_of_birth: Day
    gender: Literal["F", "M", "U"]
    zip: Zip
    species: Literal["01", "02"] = "01"


class NamedPatient(Part):
    """A patient, given either by an ID from an earlier reply or by identifying data (``facts``)."""

    patient_id: PatientId | None = None
    facts: IdentifyingFacts | None = None

    @model_validator(mode="after")
    def _require_id_or_facts(self) -> NamedPatient:
        if (self.patient_id is None) == (self.facts is None):
            raise ValueError("requires either patient_id or facts, but not both")
        return self


class FromAdministrator(Message):
    """The base class of decisions about the IDs of patients."""

    about = "patient_id"
    rights = allow(administrator="administrator")
    refusals = codes("not_an_administrator")

    administrator: Email
    reason: Prose


class PatientMerged(FromAdministrator):
    """An administrator decides that several patient IDs belong to the same person.

    From now on, all IDs in ``same_as`` refer to ``patient_id``.
    """

    refusals = codes("not_told_apart", "told_apart")
    returns = MergedPatient

    patient_id: PatientId
    same_as: Annotated[tuple[PatientId, ...], Items(50, least=1)]


class PatientSplit(FromAdministrator):
    """An administrator undoes the merge of two patient IDs.

    ``split_off`` becomes a separate patient again, with all the IDs that it had before.
    """

    refusals = codes("not_merged")
    returns = OnePatient

    patient_id: PatientId
    split_off: PatientId


class PatientToldApart(FromAdministrator):
    """An administrator separates the records of two people who share a patient key.

    From now on, they are distinguished by ZIP code, and within a ZIP code by middle name and identification number.
    """

    refusals = codes("merged", "told_apart")
    returns = SeparatePatients

    patient_id: PatientKey


class PatientRejoined(FromAdministrator):
    """An administrator decides that separated records belong to one person after all."""

    refusals = codes("merged", "not_told_apart")
    returns = OnePatient

    patient_id: PatientKey


class PatientMergeDeclined(FromAdministrator):
    """An administrator dismisses a possible patient match or mix-up (rule 118).

    It is raised again only if there is new evidence.
    """

    about = "proposal"
    refusals = codes("not_open", "proposal_unknown")

    proposal: ProposalNumber


class PatientMixReopened(FromAdministrator):
    """An administrator reopens a closed report of a possible patient mix-up (rule 118)."""

    about = "proposal"
    refusals = codes(
        "proposal_unknown",
        not_closed=("This is not a closed review of a possible patient mix-up.", "Check its status."),
    )
    sample = '{"proposal": 12, "administrator": "admin@example.org", "reason": "The pharmacy called back."}'

    proposal: ProposalNumber


class PatientMergeUndone(FromAdministrator):
    """An administrator undoes a merge (rule 119).

    Every ID returns to the patient to whom it belonged before. ``proposal`` is the number in the reply to
    ``patient.merged``.
    """

    about = "proposal"
    refusals = codes("not_merged", "proposal_unknown")
    returns = SeparatePatients

    proposal: ProposalNumber


class PatientMixReported(Message):
    """A user reports a possible patient mix-up: one patient report seems to show two people.

    Administrators see this in their daily email. ``text`` is stored, but appears in no email.
    """

    about = "request_id"
    rights = allow(requester="user")
    refusals = codes("account_not_active", "no_report", "request_unknown")

    request_id: Reference
    requester: Reference
    text: OrBlank[Prose] = None


class PatientProposalsListed(Message):
    """An administrator lists possible patient matches and mix-ups (rule 117).

    The reply is encrypted, and has the data of both people. ``before`` is the last number on the previous page. ``only``
    selects one item by number, and ``patient`` selects the newest items about a person. Both ignore ``state``.
    """

    rights = allow(administrator="administrator")
    refusals = codes("not_an_administrator", "not_valid", "too_many_fills")

    administrator: Email
    state: Literal["open", "merged", "declined", "told_apart"] = "open"
    before: ProposalNumber | None = None
    only: ProposalNumber | None = None
    patient: Criteria | None = None
    answer_key: AnswerKey


class PatientAlertPosted(Message):
    """A user reports misuse or diversion by a patient (rule 28).

    ``author`` is the user's account ID. ``text`` is stored, but appears in no email, event or reply.
    """

    about = "alert_id"
    rights = allow(author="user")
    refusals = codes("account_not_active", "alert_exists", "told_apart")

    alert_id: Reference
    author: Reference
    patient: NamedPatient
    concern: Literal["misuse", "diversion"]
    text: Prose


class PatientAlertWithdrawn(Message):
    """The author or an administrator withdrew an alert about a patient (rule 28).

    ``author`` is an account, ``administrator`` an email address. Exactly one of them has a value.
    """

    about = "alert_id"
    rights = allow(author="user", administrator="administrator")
    refusals = codes(
        "account_not_active", "alert_unknown", "alert_withdrawn", "not_an_administrator", "not_the_author",
    )  # fmt: skip

    alert_id: Reference
    author: Reference | None = None
    administrator: Email | None = None

    @model_validator(mode="after")
    def _require_one_actor(self) -> PatientAlertWithdrawn:
        if (self.author is None) == (self.administrator is None):
            raise ValueError("requires either author or administrator, but not both")
        return self

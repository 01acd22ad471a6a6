"""Messages about patients: which records belong to one person, and alerts from users (rule 28)."""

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

PatientKey = Annotated[str, Format(r"^[0-9a-f]{32}$", "must have 32 hexadecimal digits in lower case (0 to 9, a to f)")]
"""The key that the programme computes from the identifying facts."""
PatientId = Annotated[
    str, Format(r"^[0-9a-f]{32}([0-9a-f]{8})?$", "must have 32 or 40 hexadecimal digits in lower case (0 to 9, a to f)")
]
"""A patient's id in answers: the key. If two persons share the key, eight digits follow."""

ProposalNumber = Annotated[int, Field(ge=1)]
"""The number of a proposal in the list of ``patient.proposals_listed`` and ``pmp patients list``."""


class IdentifyingFacts(Part):
    """Identify a patient as dispensers report it (ASAP PAT). The ZIP code counts only if the sex is unknown."""

    last_name: ShortLine
    first_name: ShortLine
    date_of_birth: Day
    gender: Literal["F", "M", "U"]
    zip: Zip
    species: Literal["01", "02"] = "01"


class NamedPatient(Part):
    """Name a patient either by an id from an earlier answer or by the identifying facts."""

    patient_id: PatientId | None = None
    facts: IdentifyingFacts | None = None

    @model_validator(mode="after")
    def _is_named_once(self) -> NamedPatient:
        if (self.patient_id is None) == (self.facts is None):
            raise ValueError("needs either patient_id or facts, not both")
        return self


class FromAdministrator(Message):
    """The base class of decisions about the ids of patients."""

    about = "patient_id"
    rights = allow(administrator="administrator")
    refusals = codes("not_an_administrator")

    administrator: Email
    reason: Prose


class PatientMerged(FromAdministrator):
    """An administrator decided that several patient ids belong to one person.

    From now on, all ids in ``same_as`` stand for ``patient_id``.
    """

    refusals = codes("not_told_apart", "told_apart")
    returns = MergedPatient

    patient_id: PatientId
    same_as: Annotated[tuple[PatientId, ...], Items(50, least=1)]


class PatientSplit(FromAdministrator):
    """An administrator undid a merge of two patient ids.

    ``split_off`` is a separate patient again, with all ids that it had before.
    """

    refusals = codes("not_merged")
    returns = OnePatient

    patient_id: PatientId
    split_off: PatientId


class PatientToldApart(FromAdministrator):
    """An administrator found that two persons share one patient key.

    From now on the ZIP code tells them apart, and within one the middle name and the identity number.
    """

    refusals = codes("merged", "told_apart")
    returns = SeparatePatients

    patient_id: PatientKey


class PatientRejoined(FromAdministrator):
    """An administrator decided that a patient key belongs to one person after all."""

    refusals = codes("merged", "not_told_apart")
    returns = OnePatient

    patient_id: PatientKey


class PatientMergeDeclined(FromAdministrator):
    """An administrator declined a proposal to merge two patients, or to tell two persons apart (rule 118).

    It returns only if there is new evidence.
    """

    about = "proposal"
    refusals = codes("not_open", "proposal_unknown")

    proposal: ProposalNumber


class PatientMixReopened(FromAdministrator):
    """An administrator reopened a closed report of two people in one history (rule 118)."""

    about = "proposal"
    refusals = codes("proposal_unknown", not_closed=("This is not a closed report of two people.", "Check its state."))
    sample = '{"proposal": 12, "administrator": "admin@example.org", "reason": "The pharmacy called back."}'

    proposal: ProposalNumber


class PatientMergeUndone(FromAdministrator):
    """An administrator undid a merge (rule 119).

    Every id belongs again to the patient to whom it belonged before. ``proposal`` is in the answer to ``patient.merged``.
    """

    about = "proposal"
    refusals = codes("not_merged", "proposal_unknown")
    returns = SeparatePatients

    proposal: ProposalNumber


class PatientMixReported(Message):
    """A user saw two people in the report of one patient.

    The administrators see it in their daily e-mail. ``text`` is stored, and appears in no e-mail.
    """

    about = "request_id"
    rights = allow(requester="user")
    refusals = codes("account_not_active", "no_report", "request_unknown")

    request_id: Reference
    requester: Reference
    text: OrBlank[Prose] = None


class PatientProposalsListed(Message):
    """An administrator lists proposals to merge patients or to tell persons apart (rule 117).

    The answer is encrypted, and shows both persons side by side. ``before`` is the last number of the page before.
    ``only`` selects one proposal, and ``patient`` the newest about a person, both in any state.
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

    ``text`` is stored. It appears in no e-mail, event or answer.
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

    ``author`` is an account, ``administrator`` an e-mail address. Exactly one of them has a value.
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
    def _is_withdrawn_by_one(self) -> PatientAlertWithdrawn:
        if (self.author is None) == (self.administrator is None):
            raise ValueError("needs either author or administrator, not both")
        return self

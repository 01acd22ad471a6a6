"""Messages about patients: which records belong to the same person, and the alerts that users post (rule 28)."""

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

    after_failover = "numbered"
    about = "patient_id"
    rights = allow(administrator="administrator")
    refusals = codes("not_an_administrator")

    administrator: Email
    reason: Prose


class PatientMerged(FromAdministrator):
    """Merges patient records that an administrator has determined belong to the same person.

    After the merge, all IDs in ``same_as`` refer to ``patient_id``.
    """

    refusals = codes("not_told_apart", "told_apart")
    returns = MergedPatient

    patient_id: PatientId
    same_as: Annotated[tuple[PatientId, ...], Items(50, least=1)]


class PatientSplit(FromAdministrator):
    """Unmerges one patient ID from a merged patient record. Administrators only.

    The ID in ``split_off`` becomes a separate patient again, along with any IDs that belonged to it before the merge.
    """

    refusals = codes("not_merged")
    returns = OnePatient

    patient_id: PatientId
    split_off: PatientId


class PatientToldApart(FromAdministrator):
    """Splits a patient record shared by two people with the same name and date of birth. Administrators only.

    The patients are then distinguished by ZIP code, middle name and ID number, or else by street. To divide one of them
    by street, send that patient's ID. To reverse all of it, send ``patient.rejoined``.
    """

    refusals = codes("merged", "not_told_apart", "told_apart")
    returns = SeparatePatients

    patient_id: PatientId


class PatientRejoined(FromAdministrator):
    """Re-merges patient records that were split with ``patient.told_apart``. Administrators only.

    Use this message when the records turn out to belong to the same person.
    """

    refusals = codes("merged", "not_told_apart")
    returns = OnePatient

    patient_id: PatientKey


class PatientMergeDeclined(FromAdministrator):
    """Dismisses a potential patient match or mix-up. Administrators only (rule 118).

    A match is two records that may belong to the same person. A mix-up is one record that may include two people. The records
    will be flagged again only if there is new evidence.
    """

    about = "proposal"
    refusals = codes("not_open", "proposal_unknown")

    proposal: ProposalNumber


class PatientMixReopened(FromAdministrator):
    """Reopens a dismissed patient mix-up (one record that may include two people). Administrators only (rule 118)."""

    about = "proposal"
    refusals = codes(
        "proposal_unknown",
        not_closed=(
            "This number does not refer to a dismissed patient mix-up.",
            "Check the number and its status with `patient.proposals_listed`.",
        ),
    )
    sample = '{"proposal": 12, "administrator": "admin@example.org", "reason": "The pharmacy called back."}'

    proposal: ProposalNumber


class PatientMergeUndone(FromAdministrator):
    """Undoes a merge of patient records. Administrators only (rule 119).

    Each patient ID is restored to the patient it belonged to before the merge.
    """

    about = "proposal"
    refusals = codes("not_merged", "proposal_unknown")
    returns = SeparatePatients

    proposal: ProposalNumber


class PatientMixReported(Message):
    """Reports a potential patient mix-up, in which a patient report appears to include two different people.

    An administrator can also name an investigator's request. Administrators are notified in their daily email.
    ``text`` is saved, but is never included in emails.
    """

    about = "request_id"
    rights = allow(requester="user")
    refusals = codes("account_not_active", "no_report", "request_unknown")

    request_id: Reference
    requester: Reference
    text: OrBlank[Prose] = None


class PatientProposalsListed(Message):
    """Returns the potential patient matches and mix-ups for an administrator to review (rule 117).

    The encrypted response includes the details of both patients. To get the next page, set ``before`` to the number of the last
    entry on the previous page. Set ``only`` to get a single entry by number, or ``patient`` to get the latest entries for a
    patient. In both cases, ``state`` is ignored.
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
    """Creates a patient alert to report suspected misuse or diversion (rule 28).

    ``text`` is saved, but is never included in emails or events.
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
    """Withdraws a patient alert, on behalf of its author or an administrator (rule 28).

    Provide either ``author`` (an account ID) or ``administrator`` (an email address), but not both.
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

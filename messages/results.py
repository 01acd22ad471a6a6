"""Define the results that replies carry. Each message type names its own in ``returns`` and ``refuses_with``."""

from datetime import date, datetime
from typing import Literal

from pydantic import JsonValue

from messages.answer import Status
from messages.asap.report import Verdict
from messages.asap.severities import Severity
from messages.message import Result


class SealedResult(Result):
    """The result of a message with an `answer_key`."""

    sealed: str | None = None
    """A JWE in compact form, encrypted to `answer_key`. It is absent only if `outcome` or `page` is present."""
    page: dict[str, JsonValue] | None = None
    """The `ListPage` of a public list that was requested without a key."""
    request_id: str | None = None
    outcome: Literal["deferred"] | None = None
    """The request is pending an administrator's decision or, with `retry_at`, was not run."""
    retry_at: datetime | None = None
    """When the search limit allows the next search. Only a request with `pause_at_limit` gets it."""


class DisallowedQuery(Result):
    """The query was denied, and the denial was recorded."""

    outcome: Literal["disallowed"]


class AcceptedLogin(Result):
    """The user who signed in, and what the portal must prompt this user to do."""

    account_id: str
    role: str
    password_expires_on: date
    days_left: int
    """The number of days until the password expires."""
    remind: bool
    """Whether to remind the user that the password expires soon."""
    terms_to_accept: str | None
    """The version of the terms of use that the user must still accept, if any."""


class RefusedLogin(Result):
    """The details of the error codes `locked`, `expired` and `factor_required`."""

    locked_until: datetime | None = None
    expired_on: date | None = None
    account_id: str | None = None
    """The account that must set up multi-factor authentication (MFA)."""


class StoredPassword(Result):
    """The new password is in effect."""

    expires_on: date


class StateOfAccount(Result):
    """The state of the account after the decision."""

    state: Literal["active", "suspended", "revoked", "deactivated"]


class ChangedProfile(Result):
    """The profile change was saved."""

    before_administrators: bool
    """Whether administrators must review the user's eligibility because of the change."""


class ConfirmedAddress(Result):
    """The account whose new email address was confirmed."""

    account_id: str
    needs_approval: bool = False
    """An administrator started the change, so it takes effect only when a second administrator approves it."""


class StartedCorrection(Result):
    """A correction of identifiers is pending a second administrator's approval. Other corrections have no result."""

    change_id: str = ""


class AppliedCredential(Result):
    """The effect of a credential's status."""

    accounts_changed: int
    """How many accounts were suspended or reinstated."""
    warnings: tuple[str, ...] = ()
    """What the sender should check, such as a sanction that the message has not ended."""


class AppliedRoster(AppliedCredential):
    """The effect of a roster of credentials."""

    news: int
    """How many holders had a status that is newer than the stored one."""
    wrong: tuple[str, ...]
    """The invalid fields, such as `holders.3.npi`. Their values were ignored, but every known status was stored."""


class StoredAgencyList(Result):
    """The number of people on the agency's list."""

    persons: int


class StoredCards(Result):
    """The number of cards in the roster."""

    cards: int


class EndedCards(Result):
    """The number of cards that were valid today and have now been ended."""

    ended: int


class NewTicket(Result):
    """The ticket number that emails and pages show."""

    number: str


class NewConductCase(Result):
    """The case reference that emails and pages show."""

    reference: str


class OnePatient(Result):
    """The patient that the message affected."""

    patient_id: str


class MergedPatient(OnePatient):
    """The patient who remains after a merge."""

    merged: int
    """How many additional patient IDs now refer to this patient."""
    proposal: int | None = None
    """The number with which the merge can be undone. It is absent if nothing was merged."""


class SeparatePatients(Result):
    """The patients that are now separate."""

    patient_ids: tuple[str, ...]


class RegisteredDispenser(Result):
    """The identifier under which the dispenser is registered."""

    dispenser: str
    warning: str | None = None


class ChangedDispenser(Result):
    """A warning about a change that was stored. Without a warning, the reply has no result."""

    warning: str = ""


class RecordWarning(Result):
    """A validation warning. The record was accepted despite it."""

    check: str
    """The ID of the validation check, such as `R15`."""
    check_id: str | None = None
    """The ID with its variant, if it has one, such as `R29.void`."""
    field: str | None
    text: str
    for_vendor: str
    """The technical explanation, for the vendor of the pharmacy's software."""


class RecordVerdict(Result):
    """The outcome for one record."""

    verdict: Literal["stored", "duplicate", "revised", "voided", "void_not_found", "kept_out"]
    warnings: tuple[RecordWarning, ...] = ()


class RecordKey(Result):
    """What identifies a record. In the key of a rejected record, a value that is or may be wrong is absent."""

    dispenser: str | None = None
    prescription_number: str | None = None
    filled_on: date | None = None
    fill_number: int | None = None
    quantity: str | None = None
    partial_fill: int | None = None


class ReportedFault(Result):
    """A validation error or warning in a file or a list of records. It never identifies a patient."""

    check: str
    """The ID of the validation check, such as `R17`."""
    check_id: str | None = None
    """The ID with its variant, if it has one, such as `R17.prescriber`. Reports from before 0.19.0 lack it, and `key`."""
    severity: Severity
    """`file`: nothing was stored. `error`: this record was rejected. `warning`: it was stored."""
    segment: str | None
    line: int
    """The number of the segment in a file, or of the record in a list. 0 means the whole submission."""
    field: str | None
    pharmacy: str | None
    prescription: str | None
    fill_date: str | None
    key: RecordKey | None = None
    """The key of the record that it is about, if any."""
    message: str
    """What is wrong and what to do, for the pharmacy."""
    for_vendor: str
    """The technical explanation, for the vendor of the pharmacy's software."""
    is_closed: bool | None = None
    """True if the submission was sent again, and this error no longer needs a correction."""


class ReportedPharmacy(Result):
    """The outcome for one pharmacy's records. `valid` includes the records with warnings."""

    dea: str
    ncpdp: str
    npi: str
    total: int
    valid: int
    with_warnings: int
    with_errors: int
    stored: int
    duplicates: int
    revised: int
    voided: int
    voids_not_found: int


class SubmissionReport(Result):
    """The status report for a file, a list of records or a zero report."""

    version: str | None
    """The ASAP version of the file."""
    transaction: str | None
    """The sender's control number for the submission."""
    status: Status
    code: str | None
    text: str
    verdict: Verdict
    pharmacies: tuple[ReportedPharmacy, ...]
    zero_reports: int
    zero_reports_in_error: int
    faults: tuple[ReportedFault, ...]
    faults_total: int
    """The total number of validation errors and warnings. `faults` has only the first ones, and the list `faults` has all."""
    voided: int | None = None
    """For a void of an entire transaction, the number of records that were voided."""
    voids_not_found: int | None = None
    """The number of voids that matched no stored record."""

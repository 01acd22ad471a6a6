"""Messages that request patient reports, which show a patient's prescription history (rules 80–119).

Every reply that contains patient data is encrypted to the message's ``answer_key``. ``requester`` is an account ID.
"""

from typing import Annotated, Any, Literal

from pydantic import Field, model_validator

from messages.message import (
    Day,
    Email,
    Items,
    Message,
    OrBlank,
    Part,
    Prose,
    Reference,
    ShortLine,
    Zip,
    codes,
    from_text,
    publishes,
)
from messages.registration import Sha256
from messages.results import DisallowedQuery
from messages.rights import allow
from messages.session import SessionHash
from messages.values.formats import Format
from messages.values.typed import normalize_registrant

__all__ = [
    "OTHER_NAMES_MAX",
    "Animal",
    "AnswerKey",
    "Coordinate",
    "Criteria",
    "DecidedRequests",
    "HistoryActivityRequested",
    "HistoryCopyRequested",
    "HistoryPatientAudited",
    "HistoryPersonChosen",
    "HistoryReportCollected",
    "HistoryReportReopened",
    "HistoryRequestDecided",
    "HistoryRequested",
    "HistoryRequestsListed",
    "HistoryUserAudited",
    "IdentityDocument",
    "Number",
    "OtherName",
    "Period",
    "RegistrantNumber",
]

Coordinate = Annotated[
    str, Format(r"^[A-Za-z0-9_-]{43}$", "must be 32 bytes in base64url without padding (43 characters)")
]
"""One coordinate of a public key: 32 bytes in base64url without padding."""


RegistrantNumber = Annotated[
    str,
    Format(r"^[A-Za-z0-9-]{5,20}$", "must be a DEA number, NPI or NCPDP number, like AB1234563"),
    from_text(normalize_registrant),
]
"""A DEA number, an NPI, or the NCPDP number of a pharmacy."""

Number = Annotated[int, Field(ge=1, le=999)]
"""A person's number in a list of search results."""

_PatientId = Annotated[str, Format(r"^[0-9a-f]{32}([0-9a-f]{8})?$", "must be the patient_id of a listed patient")]


OTHER_NAMES_MAX = 20
"""Each name costs a separate search. EHRs rarely have more than five."""


class AnswerKey(Part):
    """A P-256 public key, as a JSON Web Key. The reply is encrypted to it (rule 108).

    Generate a new key pair for each message.
    """

    kty: Literal["EC"]
    crv: Literal["P-256"]
    x: Coordinate
    y: Coordinate

    @model_validator(mode="before")
    @classmethod
    def _reject_private_key(cls, key: Any) -> Any:
        if isinstance(key, dict) and "d" in key:
            raise ValueError("contains the private key. Generate a new key pair, and send only kty, crv, x and y")
        return key


class Criteria(Part):
    """The search criteria for a patient (rule 80).

    For an animal, these describe its owner. A veterinarian may instead give the animal's name as the first name.
    """

    last_name: ShortLine
    first_name: ShortLine
    date_of_birth: Day
    middle_name: OrBlank[ShortLine] = None
    gender: Literal["F", "M", "U"] | None = None
    zip: OrBlank[Zip] = None


class OtherName(Part):
    """Another name of the same person, such as a maiden name. A match on it counts like a match on the primary name."""

    last_name: ShortLine
    first_name: ShortLine
    middle_name: ShortLine | None = None


class Animal(Part):
    """The animal whose history is requested. Omit ``name`` to select all of the owner's animals.

    Pharmacies report the date of birth of either the owner or the animal, so both are searched.
    """

    name: ShortLine | None = None
    date_of_birth: OrBlank[Day] = None


class Period(Part):
    """A range of dates, including the first and the last."""

    from_on: Day
    to_on: Day

    @model_validator(mode="after")
    def _is_in_order(self) -> Period:
        if self.to_on < self.from_on:
            raise ValueError("ends before it begins")
        return self


class HistoryRequested(Message):
    """Searches for a patient and requests their prescription history, on behalf of a user (rules 80–87).

    Prescribers, pharmacists and delegates set ``is_current_patient`` to true to attest that the patient is in their care.
    Delegates also identify their supervisor in ``on_behalf_of``. Law enforcement users must provide a case number, and medical
    examiners must also provide the date of death. Administrators must provide a reason.

    For a veterinary search, set ``animal`` and describe the owner in ``patient``. Aliases in ``other_names`` are searched with
    the same date of birth, sex and ZIP code. Investigators cannot search by alias. If ``session`` comes from an EHR launch, the
    user and request ID must match that launch (rule 123).

    To open a row of the list ``reviews_due`` or ``alerts``, send the row's name and date of birth, and its ``patient_id``. Of
    several people with that name, the one who has this prescriber's fills is then selected (rule 105).

    With ``pause_at_limit``, a search that would exceed the search limit is neither run nor recorded as denied. The reply has
    the outcome ``deferred``, and its ``retry_at`` says when to search again.
    """

    about = "request_id"
    rights = allow(requester="history_reader", is_query=True)
    refusals = codes(
        "account_not_active", "field_missing", "no_active_case", "no_name", "no_queries", "no_reply_to",
        "not_a_birth_date", "not_a_delegate", "not_answered", "not_linked", "not_valid", "period_not_possible",
        "report_erased", "report_key_missing", "request_exists", "session_over", "supervisor_missing", "too_many",
        "too_many_fills", "too_old", "training_missing", "eligibility_unconfirmed",
        terms_not_accepted=(
            "The user of an EHR launch has not accepted the current terms of use.",
            "Show the terms, send `account.terms_accepted`, and search again with a new message ID.",
        ),
    )  # fmt: skip
    events = publishes("conduct.reported")
    refuses_with = DisallowedQuery

    request_id: Reference
    requester: Reference
    on_behalf_of: Reference | None = None
    is_current_patient: bool = False
    case_number: OrBlank[ShortLine] = None
    date_of_death: OrBlank[Day] = None
    reason: OrBlank[Prose] = None
    patient: Criteria
    other_names: Annotated[tuple[OtherName, ...], Items(OTHER_NAMES_MAX)] | None = None
    animal: Animal | None = None
    period: Period | None = None
    patient_id: _PatientId | None = None
    pause_at_limit: bool | None = None
    session: SessionHash | None = None
    answer_key: AnswerKey


class HistoryPersonChosen(Message):
    """Selects one or more patients from the results of a patient search, and returns the patient report (rules 83, 84).

    Set ``persons`` to the numbers of the selected patients in the search results. Their prescriptions are combined in one
    report. If a report lists similar patients, you can send their numbers to get a new report that includes them (rule 85). For
    a search launched from an EHR, also send ``session``.
    """

    about = "request_id"
    rights = allow(requester="request_reader", is_query=True)
    refusals = codes(
        "account_not_active", "list_expired", "no_active_case", "no_queries", "not_a_delegate", "not_approved",
        "not_linked", "not_listed", "not_valid", "one_person_only", "person_and_animal", "request_unknown",
        "session_over", "supervisor_missing", "too_many_fills", "too_old", "training_missing", "eligibility_unconfirmed",
    )  # fmt: skip
    events = publishes("conduct.reported")
    refuses_with = DisallowedQuery

    request_id: Reference
    requester: Reference
    persons: Annotated[tuple[Number, ...], Items(10, least=1)]
    session: SessionHash | None = None
    answer_key: AnswerKey


class HistoryRequestDecided(Message):
    """Records an administrator's approval or denial of an investigator's request for a report (rules 96, 97).

    ``period`` overrides the date range of the report. For a report on a prescriber or pharmacy, it can only shorten the range.
    To deny a request that was already approved, also set ``takes_back`` to true. The investigator can then neither retrieve
    nor reopen the report.

    If the listed request has ``persons``, an approval needs the ``patient_id`` of one of them. While the patient's records may
    be two people's, an approval is rejected with ``not_ready``.
    """

    about = "request_id"
    rights = allow(administrator="administrator", never_own="request")
    refusals = codes(
        "not_an_administrator", "not_listed", "not_ready", "nothing_to_decide", "one_person_only", "own_request",
        "period_not_possible", "treatment_program",
    )  # fmt: skip

    request_id: Reference
    administrator: Email
    decision: Literal["approve", "deny"]
    reason: OrBlank[Prose] = None
    period: Period | None = None
    takes_back: bool = False
    patient_id: _PatientId | None = None

    @model_validator(mode="after")
    def _require_a_denial(self) -> HistoryRequestDecided:
        if self.takes_back and self.decision != "deny":
            raise ValueError("decision must be deny if takes_back is true")
        return self


class HistoryReportCollected(Message):
    """Retrieves the report for an investigator's approved request (rules 96, 97).

    A report on a prescriber or pharmacy may have several pages. Send the message again with ``page`` set to the report's
    ``next_page``, until there is none. Without ``page``, you get the first page that was not retrieved yet. To get a page
    again, send its number, even if the report has only one page.
    """

    about = "request_id"
    rights = allow(requester="request_reader", is_query=True)
    refusals = codes(
        "account_not_active", "no_active_case", "no_queries", "not_approved", "not_linked", "not_valid",
        "report_erased", "report_key_missing", "report_unknown", "request_unknown", "supervisor_missing",
        "too_many_fills", "too_old", "training_missing", "treatment_program", "eligibility_unconfirmed",
    )  # fmt: skip
    events = publishes("conduct.reported")
    refuses_with = DisallowedQuery

    request_id: Reference
    requester: Reference
    page: Annotated[int, Field(ge=1, le=999_999)] | None = None
    answer_key: AnswerKey


class HistoryActivityRequested(Message):
    """Returns the prescriptions written by a prescriber or filled by a pharmacy (rules 96, 100, 102).

    Prescribers receive the prescriptions reported under their own identifiers. Administrators must provide a ``reason`` and the
    identifier of a ``prescriber`` or ``pharmacy``. Investigators provide that identifier and a ``case_number``. Their request
    has the outcome ``deferred``, and they retrieve the report with ``history.report_collected`` after it is approved.
    """

    about = "request_id"
    rights = allow(requester="history_reader", is_query=True)
    refusals = codes(
        "account_not_active", "field_missing", "no_active_case", "no_numbers", "no_queries", "no_reply_to",
        "not_answered", "not_valid", "number_of_another", "own_fills_only", "period_not_possible", "report_erased",
        "report_key_missing", "request_exists", "supervisor_missing", "too_many", "too_old", "training_missing",
        "treatment_program",
    )  # fmt: skip
    events = publishes("conduct.reported")
    refuses_with = DisallowedQuery

    request_id: Reference
    requester: Reference
    prescriber: RegistrantNumber | None = None
    pharmacy: RegistrantNumber | None = None
    case_number: OrBlank[ShortLine] = None
    reason: OrBlank[Prose] = None
    period: Period | None = None
    answer_key: AnswerKey


class IdentityDocument(Part):
    """The document with which a patient proved their identity. Only its hash is stored."""

    kind: Literal["drivers_license", "state_id", "passport", "other"]
    sha256: Sha256


class HistoryCopyRequested(Message):
    """Returns a patient report for a patient who has requested their own records (rule 104).

    An administrator must verify the patient's identity first.
    """

    about = "request_id"
    rights = allow(requester="history_reader", is_query=True)
    refusals = codes(
        "account_not_active", "no_name", "no_queries", "no_reply_to", "not_a_birth_date", "not_an_administrator",
        "not_answered", "not_valid", "period_not_possible", "report_erased", "report_key_missing", "request_exists",
        "supervisor_missing", "too_many", "too_many_fills", "too_old",
    )  # fmt: skip
    events = publishes("conduct.reported")
    refuses_with = DisallowedQuery

    request_id: Reference
    requester: Reference
    identity_document: IdentityDocument
    patient: Criteria
    period: Period | None = None
    answer_key: AnswerKey


class HistoryReportReopened(Message):
    """Retrieves a previous patient report exactly as it originally appeared (rule 112).

    A request has more than one report if the user added similar patients, or if it has pages. Set ``report_id`` to select a
    report. The default is the first report.
    """

    about = "request_id"
    rights = allow(requester="request_reader", is_query=True)
    refusals = codes(
        "account_not_active", "no_active_case", "no_queries", "not_a_delegate", "not_answered", "not_approved",
        "not_linked", "not_valid", "report_erased", "report_key_missing", "report_unknown", "request_unknown",
        "supervisor_missing", "too_old", "training_missing", "treatment_program", "eligibility_unconfirmed",
    )  # fmt: skip
    events = publishes("conduct.reported")
    refuses_with = DisallowedQuery

    request_id: Reference
    requester: Reference
    reason: Prose
    report_id: Reference | None = None
    answer_key: AnswerKey


class DecidedRequests(Part):
    """Selects investigators' requests that were approved or denied: all of them, or those of one case or one investigator."""

    case_number: OrBlank[ShortLine] = None
    investigator: Reference | None = None
    to_on: Day | None = None

    @model_validator(mode="after")
    def _require_one_owner_at_most(self) -> DecidedRequests:
        if self.case_number and self.investigator:
            raise ValueError("must not have both case_number and investigator")
        return self


class HistoryRequestsListed(Message):
    """Returns a user's past requests for patient reports, newest first (rule 114).

    Supervisors also see their delegates' requests, and administrators see all requests. Set ``is_waiting`` to true to list only
    requests pending an administrator's decision, or set ``decided`` to list those that were decided, the latest decision first.
    To get the next page, set ``before`` to the ``next`` value from the previous response. To get a single request and its
    available actions, set ``only`` to its ID.

    If the requester is an administrator, ``hides_others`` redacts the patient and the reason in other users' requests. Pending
    requests listed with ``is_waiting`` are not redacted, unless ``hides_pending`` is also set. Each patient whom an administrator
    gets in another user's request is recorded as a view (rule 124). If ``session`` comes from an EHR launch, ``only`` must be
    the request ID of that launch (rule 123).
    """

    rights = allow(requester="user")
    refusals = codes(
        "account_not_active",
        "no_active_case",
        "not_an_administrator",
        "not_approved",
        "not_linked",
        "not_valid",
        "session_over",
    )

    requester: Reference
    is_waiting: bool = False
    before: Annotated[int, Field(ge=1)] | None = None
    only: Reference | None = None
    hides_others: bool = False
    session: SessionHash | None = None
    decided: DecidedRequests | None = None
    hides_pending: bool | None = None
    answer_key: AnswerKey

    @model_validator(mode="after")
    def _require_one_list(self) -> HistoryRequestsListed:
        if self.decided is not None and (self.is_waiting or self.only):
            raise ValueError("decided cannot be combined with is_waiting or only")
        return self


_Cursor = Annotated[str, Format(r"^[0-9]{1,17}-[0-9]{1,18}$", "must be the value of next from the previous page")]
_AUDIT_REFUSALS = (
    "account_not_active", "no_queries", "no_reply_to", "not_an_administrator", "not_valid", "period_not_possible",
    "supervisor_missing", "too_old",
)  # fmt: skip


class HistoryUserAudited(Message):
    """Returns an audit of the searches by a user and their delegates in a date range. Administrators only (rule 124).

    To get the next page, set ``before`` to the ``next`` value from the previous response.
    """

    about = "account_id"
    rights = allow(requester="history_reader", is_query=True)
    refusals = codes(*_AUDIT_REFUSALS, "own_account")
    events = publishes("conduct.reported")
    refuses_with = DisallowedQuery

    requester: Reference
    account_id: Reference
    period: Period
    reason: Prose
    before: _Cursor | None = None
    answer_key: AnswerKey


class HistoryPatientAudited(Message):
    """Returns an audit of who searched for a patient in a date range. Administrators only (rule 124).

    If several patients match, the outcome is ``choose``. Send the message again with the correct ``patient_ids``, or with an
    empty list if none is correct. To get the next page, set ``before`` to the ``next`` value from the previous response.
    """

    about = ""
    rights = allow(requester="history_reader", is_query=True)
    refusals = codes(*_AUDIT_REFUSALS, "no_name", "not_a_birth_date", "not_listed")
    events = publishes("conduct.reported")
    refuses_with = DisallowedQuery

    requester: Reference
    patient: Criteria
    patient_ids: Annotated[tuple[_PatientId, ...], Items(20)] | None = None
    period: Period
    reason: Prose
    before: _Cursor | None = None
    answer_key: AnswerKey

"""Define the paginated lists that a portal shows to its users: the request, the page, and the most common row types.

Replies to users are encrypted (rule 108).
"""

from collections.abc import Mapping
from typing import Annotated, Final, Literal, override

from pydantic import (
    Field,
    JsonValue,
    StringConstraints,
    ValidationInfo,
    field_validator,
    model_validator,
)

from messages.history import AnswerKey
from messages.history_report import Rule, Shown
from messages.lists.accounts import ListedAccount, ListedChange, OpenResetLink
from messages.lists.dispensers import ListedDispenser, ListedSender, UncorrectedFile
from messages.lists.figures import ListedFigures
from messages.lists.investigators import ListedAgency, ListedCase
from messages.lists.patients import ListedCards, ListedProposal
from messages.lists.pharmacies import ListedDrug, ListedFault, ListedRecord, OwnFill, OwnPharmacy
from messages.lists.programme import ListedProgramme
from messages.lists.registrations import FormWarning, Need
from messages.lists.terms import ListedTerms
from messages.lists.today import TodaySection
from messages.message import Day, Email, Line, Message, OrBlank, Reference, ShortLine, Timestamp, codes, person
from messages.registration import Applicant, FilePart, PartNumber
from messages.results import RecordKey
from messages.rights import allow
from messages.values.formats import Format

__all__ = [
    "PUBLIC_LISTS",
    "AskedSupervisor",
    "ConductCase",
    "DelegateLink",
    "DueReview",
    "EndedLink",
    "Item",
    "LinkedPerson",
    "ListDocumentRequested",
    "ListName",
    "ListPage",
    "ListRequested",
    "ListedDocument",
    "ListedFault",
    "ListedPatient",
    "ListedRecord",
    "ListedRegistration",
    "ListedStep",
    "ListedTicket",
    "Mark",
    "MissingDays",
    "MissingRecord",
    "OpenError",
    "PostedAlert",
    "Question",
    "RaisedAlert",
    "Standing",
    "Submission",
]

ListName = Literal[
    "account",
    "accounts",
    "agencies",
    "alerts",
    "card_list",
    "cases",
    "changes",
    "conduct_cases",
    "decided_proposals",
    "delegates",
    "dispensers",
    "drugs",
    "duplicate_patients",
    "ended_links",
    "faults",
    "figures",
    "missing_days",
    "mixed_patients",
    "open_errors",
    "open_tickets",
    "own_alerts",
    "pharmacies",
    "posted_alerts",
    "programme",
    "records",
    "registration",
    "registrations",
    "reset_link",
    "reviews_due",
    "senders",
    "submissions",
    "terms",
    "tickets",
    "today",
    "uncorrected_files",
]
PUBLIC_LISTS: Final = frozenset({"programme", "reset_link", "terms"})
"""The lists that can be read without signing in."""
Mark = Annotated[
    str,
    StringConstraints(max_length=200),
    Format(r"^[\x20-\x7e]+$", "must be a value from an earlier page, in printable ASCII"),
]
"""A page cursor (the ``next`` value of the previous page), or a row's ID."""
FilledFrom = Annotated[Day | None, Field(description="The first date filled. Required for the list `records`.")]
FilledTo = Annotated[
    Day | None, Field(description="The last date filled, within a year. Required for the list `records`.")
]


class ListDocumentRequested(Message):
    """Requests one part of a registration document's file, for the applicant or for an administrator (rules 4 and 62).

    Start with part 0, and continue until ``is_last`` is true. The reply is encrypted to ``answer_key``.
    """

    about = "registration_id"
    rights = allow(administrator="administrator", registration_id="applicant_or_user")
    refusals = codes(
        "account_not_active",
        "document_unknown",
        "not_an_administrator",
        "not_valid",
        file_unavailable=(
            "The database does not have this part of the document's file, or cannot decrypt it.",
            "Check `is_stored` and `location` in the registration. If the file is stored, ask the operator to run `pmp prove`.",
        ),
    )
    returns = FilePart

    registration_id: Reference
    document_id: Annotated[Reference, Field(description="The ID that was sent in `registration.document_received`.")]
    part: PartNumber
    administrator: Email | None = None
    answer_key: AnswerKey


class ListRequested(Message):
    """Returns one page of a list, such as a prescriber's PMP reviews that are due.

    Unless the list is public, identify the user with exactly one of these fields: ``reader`` (an account ID), ``applicant`` (a
    registration ID), ``administrator`` or ``staff`` (the email address of an administrator or support staff member), or
    ``address`` (an email address verified through a one-time link). Delegates identify their supervisor in ``on_behalf_of``.

    ``state`` and ``search`` filter the lists that support them. To get a single item, set ``only`` to its ID. To get the next
    page, set ``after`` to the ``next`` value from the previous response. ``limit`` makes a page shorter than usual.
    ``unused_since`` limits the list ``accounts`` to users who have not used the system on that day or later (rule 22).
    A very long ticket or complaint has only its latest ``steps``. To get those before, send its ``earlier_steps``.

    The reply is encrypted to ``answer_key``. A public list needs no key, and its page is then in ``result.page``.
    """

    about = "list"
    acted_by = person(
        reader="account_holders",
        applicant="applicants",
        administrator="administrators",
        staff="administrators",
        address="account_holders",
    )
    rights = allow(
        reader="user", applicant="applicant_or_user", administrator="administrator", staff="staff", address="anyone"
    )
    refusals = codes(
        "account_not_active", "email_unverified", "field_missing", "no_reviews", "not_a_delegate",
        "not_an_administrator", "not_linked", "not_valid", "not_your_pharmacy", "supervisor_missing", "training_missing",
    )  # fmt: skip

    list: ListName
    reader: Reference | None = None
    applicant: Reference | None = None
    administrator: Email | None = None
    staff: Email | None = None
    address: Email | None = None
    on_behalf_of: Reference | None = None
    only: Mark | None = None
    after: Mark | None = None
    state: ShortLine | None = None
    search: OrBlank[Line] = None
    unused_since: Day | None = None
    from_on: FilledFrom = None
    to_on: FilledTo = None
    limit: Annotated[int, Field(ge=1)] | None = None
    earlier_steps: Annotated[int, Field(ge=1)] | None = None
    answer_key: AnswerKey | None = None

    @property
    @override
    def acting(self) -> str:
        """Return the name of the field with the reader. Empty if nobody is named."""
        return next((name for name in self.acted_by if getattr(self, name) is not None), "")

    @model_validator(mode="after")
    def _has_one_reader(self) -> ListRequested:
        # The keys of ``acted_by`` are the names of the five fields that can identify the user.
        reader_count = sum(getattr(self, name) is not None for name in self.acted_by)
        if reader_count > 1 or (reader_count == 0 and self.list not in PUBLIC_LISTS):
            raise ValueError("requires exactly one of reader, applicant, administrator, staff or address")
        return self

    @model_validator(mode="after")
    def _has_needed_key(self) -> ListRequested:
        if self.answer_key is None and self.list not in PUBLIC_LISTS:
            raise ValueError("requires answer_key, because only a public list is sent unencrypted")
        return self


class ListedPatient(Shown):
    """A patient. Use ``patient_id`` in ``review.recorded``."""

    patient_id: str
    last_name: str = ""
    first_name: str = ""
    date_of_birth: Day | None = None
    animal_name: str | None = None
    """Present if the patient is an animal. The other names are then its owner's."""


class DueReview(Shown):
    """A patient whose record the prescriber must review (rule 55)."""

    patient: ListedPatient
    due_on: Day
    reviewed_on: Day | None = None
    last_filled_on: Day
    cursor: str | None = None
    """To get the rows that follow this one, send this value as ``after``."""


class RaisedAlert(Shown):
    """A patient's records reached a clinical threshold on a date (rule 29). It is not a judgment of the patient.

    With ``is_doubtful``, this is true only if other records that probably belong to this patient are counted too. With
    ``has_doubted_fill``, it is true only if a questionable quantity is correct, if an implausible days' supply is really a month,
    if a possible duplicate is really a second fill, or if a fill that may be an animal's is the patient's. The patient report
    then shows the result as undetermined.

    ``is_viewed`` means that the prescriber or a delegate has opened a current report since the latest notification.
    """

    patient: ListedPatient
    rule: Rule
    raised_on: Day
    is_doubtful: bool = False
    has_doubted_fill: bool = False
    is_higher_dose: bool = False
    """Whether the daily dose is higher than in an earlier alert about this patient."""
    is_viewed: bool = False
    cursor: str | None = None
    """As in ``DueReview``."""


class PostedAlert(Shown):
    """A user's alert about a patient (rule 28)."""

    alert_id: str
    patient: ListedPatient
    author: str
    concern: str
    text: str
    posted_at: Timestamp
    withdrawn_at: Timestamp | None = None


class LinkedPerson(Shown):
    """One side of a link between delegate and supervisor."""

    id: str
    name: str
    email: str


Standing = Literal["applicant", "active", "suspended", "closed"]
"""The status of a delegate's or supervisor's account."""


class DelegateLink(Shown):
    """A link between a delegate and a supervisor, or a request for one (rules 7, 23).

    ``registration`` means that the delegate has no account yet. An approved link gives access while both parties are
    ``active``. On the supervisor's own list, an approved link has ``roster_due_on``, the date on which the roster must be
    confirmed again, unless the accounts of all delegates are closed.
    """

    delegate: LinkedPerson
    supervisor: LinkedPerson
    state: Literal["asked", "approved"]
    registration: bool
    asked_at: Timestamp
    delegate_standing: Standing | None = None
    supervisor_standing: Standing | None = None
    delegate_role: str | None = None
    delegate_employer: str | None = None
    roster_due_on: Day | None = None


class EndedLink(Shown):
    """A delegate link that was rejected or has ended (rule 23)."""

    delegate: LinkedPerson
    supervisor: LinkedPerson
    state: Literal["refused", "ended"]
    decided_at: Timestamp


class ListedStep(Shown):
    """One action in the history of a ticket or case. Only staff see who took it (``by``) and the resulting ``category``."""

    act: str
    by: str | None = None
    to: str | None = None
    category: str | None = None
    text: str | None = None
    at: Timestamp


class ListedTicket(Shown):
    """A ticket with its history (rules 70–75). ``next_acts`` are the actions that the reader can take now.

    Only staff get the last four fields. ``respond_by`` and ``resolve_by`` are present while these targets apply.
    """

    ticket_id: str
    number: str
    category: str
    state: str
    requester_name: str
    requester_email: str
    requester_phone: str | None = None
    subject: str
    description: str
    opened_at: Timestamp
    steps: tuple[ListedStep, ...]
    earlier_steps: int | None = None
    """How many steps before these are left out, because the history is too long for one reply."""
    next_acts: tuple[str, ...] = ()
    assignee: str | None = None
    escalated_to: str | None = None
    respond_by: Timestamp | None = None
    resolve_by: Timestamp | None = None


class ConductCase(Shown):
    """A misconduct case with its history (rules 25, 64). ``next_acts`` are the actions that are possible now.

    ``what`` is the type of misconduct. ``account_email`` is the address that the complainant gave, and ``account_name``
    is present if the case is about an existing account. ``is_automatic`` means that the workers opened the case, for
    example after repeated denials (rule 116).
    """

    case_id: str
    reference: str
    what: str
    state: str
    account_id: str | None = None
    reporter_name: str | None = None
    reporter_email: str | None = None
    text: str
    reported_at: Timestamp
    steps: tuple[ListedStep, ...]
    earlier_steps: int | None = None
    """How many steps before these are left out, because the history is too long for one reply."""
    next_acts: tuple[str, ...] = ()
    account_email: str | None = None
    account_name: str | None = None
    outcome: str | None = None
    is_automatic: bool = False


class ListedDocument(Shown):
    """A document of a registration. ``location`` is the portal's own reference (rule 62).

    ``document`` is its type, and ``lacks`` lists its deficiencies, which ``reason`` may explain. If ``is_stored`` is true,
    the database has its file.
    """

    document_id: str
    document: str
    media_type: str
    size_bytes: int
    sha256: str
    location: str
    state: str
    lacks: tuple[str, ...]
    received_at: Timestamp
    added_by: str | None = None
    is_stored: bool = False
    reason: str | None = None


class Question(Shown):
    """An administrator's question to the applicant (rule 6)."""

    question: str
    asked_at: Timestamp
    answer: str | None = None
    is_open: bool = False


class AskedSupervisor(LinkedPerson):
    """A supervisor whom an applicant named (rule 7). One who is not active can neither decide nor count as an approval."""

    state: str
    is_active: bool


class ListedRegistration(Shown):
    """A registration with its form. ``missing`` lists what is still required for approval.

    ``expires_on`` is present while the applicant must act (rule 12), and ``trained`` if the role requires training. If
    the form names none of the agencies that list the applicant's address, ``listed_by`` has those agencies, and the
    approval confirms one (rule 8). Only administrators get ``decided_by``, a document's ``added_by`` and, until the
    decision, ``warnings``. To get the registrations that follow this one, send its ``cursor`` as ``after``.
    """

    registration_id: str
    email: str
    role: str
    state: str
    since: Timestamp
    expires_on: Day | None = None
    reason: str | None = None
    form: Applicant
    documents: tuple[ListedDocument, ...]
    supervisors: tuple[AskedSupervisor, ...]
    questions: tuple[Question, ...]
    missing: tuple[str, ...]
    needs: tuple[Need, ...] = ()
    form_version: str | None = None
    submitted_at: Timestamp | None = None
    verified_at: Timestamp | None = None
    trained: bool | None = None
    decided_by: str | None = None
    warnings: tuple[FormWarning, ...] | None = None
    listed_by: tuple[str, ...] | None = None
    cursor: str | None = None


class Submission(Shown):
    """A submitted file or list of records. ``report`` is a SubmissionReport for the reader's pharmacies only (rule 47).

    ``fill`` and ``zero_days`` are returned only to users, not to senders, and only for a submission about one pharmacy.
    ``fill`` is the record that a contact entered, until a later submission changes it. ``zero_days`` has the first and
    last day of each zero report. ``entered_by`` is the email address of the contact who submitted it through a portal.
    ``message_id`` is the ID with which the sender sent it, and is returned only to those who read that sender's list.
    """

    message_id: str | None = None
    transaction: str
    file_name: str
    received_at: Timestamp
    open_errors: int
    report: dict[str, JsonValue]
    fill: OwnFill | None = None
    zero_days: tuple[tuple[Day, Day], ...] | None = None
    entered_by: str | None = None


class MissingRecord(Shown):
    """A record of a failed file that has not taken effect. Its ``status`` is ``new``, ``revise`` or ``void``.

    ``quantity`` is empty if it could not be read. If the date filled cannot be right, such as a future one,
    ``is_date_unknown`` is true, and ``filled_on`` is the day on which the file failed.
    """

    prescription_number: str
    filled_on: Day
    status: str
    quantity: str | None = None
    is_date_unknown: bool | None = None


class OpenError(Shown):
    """A rejected record that has not been corrected yet (rule 47).

    The first five fields are used to match its correction. A field that was itself invalid is empty, and matches any
    value. ``key`` has them as the other lists do, with the quantity. Each item of ``faults`` is a ReportedFault.

    If ``problem`` is ``failed_file``, the row stands for a whole file. ``missing_records`` has the first 50 of the
    ``missing_total`` records that it awaits. ``awaits_file`` is true if it also awaits records that could not be read.

    Only users, not senders, get ``error_id``, for ``dispenser.error_dismissed``, and ``stored_fills``: the active records
    that match the five fields. They also get ``is_compound`` if the record is one.
    """

    dispenser: str
    prescription_number: str
    filled_on: str
    fill_number: str
    partial_fill: str
    key: RecordKey | None = None
    transaction: str
    file_name: str
    reported_on: Day
    checks: tuple[str, ...]
    faults: tuple[dict[str, JsonValue], ...]
    error_id: int | None = None
    stored_fills: tuple[OwnFill, ...] | None = None
    problem: str = "records"
    missing_records: tuple[MissingRecord, ...] | None = None
    missing_total: int | None = None
    awaits_file: bool | None = None
    is_compound: bool | None = None


class MissingDays(Shown):
    """A pharmacy that has not reported since ``missing_from`` (rule 42). ``missing_to`` is set if it reported later days."""

    dispenser: str
    name: str
    missing_from: Day
    due_on: Day
    missing_to: Day | None = None


Item = (
    ConductCase
    | DelegateLink
    | DueReview
    | EndedLink
    | ListedAccount
    | ListedAgency
    | ListedCards
    | ListedCase
    | ListedChange
    | ListedDispenser
    | ListedDrug
    | ListedFault
    | ListedFigures
    | ListedProgramme
    | ListedProposal
    | ListedRecord
    | ListedRegistration
    | ListedSender
    | ListedTerms
    | ListedTicket
    | MissingDays
    | OpenError
    | OpenResetLink
    | OwnPharmacy
    | PostedAlert
    | RaisedAlert
    | Submission
    | TodaySection
    | UncorrectedFile
)
ITEM_MODELS: Final[Mapping[ListName, type[Item]]] = {
    "account": ListedAccount,
    "accounts": ListedAccount,
    "agencies": ListedAgency,
    "alerts": RaisedAlert,
    "card_list": ListedCards,
    "cases": ListedCase,
    "changes": ListedChange,
    "conduct_cases": ConductCase,
    "decided_proposals": ListedProposal,
    "delegates": DelegateLink,
    "dispensers": ListedDispenser,
    "drugs": ListedDrug,
    "duplicate_patients": ListedProposal,
    "ended_links": EndedLink,
    "faults": ListedFault,
    "figures": ListedFigures,
    "missing_days": MissingDays,
    "mixed_patients": ListedProposal,
    "open_errors": OpenError,
    "open_tickets": ListedTicket,
    "own_alerts": PostedAlert,
    "pharmacies": OwnPharmacy,
    "posted_alerts": PostedAlert,
    "programme": ListedProgramme,
    "records": ListedRecord,
    "registration": ListedRegistration,
    "registrations": ListedRegistration,
    "reset_link": OpenResetLink,
    "reviews_due": DueReview,
    "senders": ListedSender,
    "submissions": Submission,
    "terms": ListedTerms,
    "tickets": ListedTicket,
    "today": TodaySection,
    "uncorrected_files": UncorrectedFile,
}


class ListPage(Shown):
    """One page of a list. Send ``next`` as ``after`` to get the next page. The last page has no ``next``.

    Verify that ``message_id`` matches your request, because anyone can encrypt to a public key.
    """

    message_id: str
    list: ListName
    items: tuple[Item, ...] = Field(default=())
    next: str | None = None
    total: int | None = None
    """In ``reviews_due`` and ``alerts``: the number of different patients on all pages."""

    @field_validator("items", mode="before")
    @classmethod
    def _read_items(cls, items: object, info: ValidationInfo) -> object:
        """Choose the model by the list's name. Trying each model in turn takes 80 times the page's size in memory."""
        if "list" not in info.data or not isinstance(items, list | tuple):
            return items
        return tuple(ITEM_MODELS[info.data["list"]].model_validate(item, strict=False) for item in items)

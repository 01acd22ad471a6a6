"""Messages that import the data of a state's previous system. `pmp import` sends them (rule 130).

They create approved accounts, so a sender needs the explicit permission ``import.*``, which ``*`` does not include. A
rejected row does not affect the others, and a row that is already stored changes nothing. An invalid optional cell of a
dispenser, license or account is dropped with a warning.
"""

from collections.abc import Iterable, Mapping
from datetime import date, datetime, timedelta
from typing import Annotated, Any, ClassVar, Final, Literal, Self, override

from pydantic import (
    AfterValidator,
    Field,
    ModelWrapValidatorHandler,
    StringConstraints,
    ValidationError,
    model_validator,
)
from pydantic_core import ErrorDetails

from messages.credential import IN_RENEWAL, ListedStatus, Number
from messages.dispenser import ClosedWeekdays, Excused, Exempt
from messages.message import (
    Day,
    Dea,
    Email,
    Items,
    Line,
    Message,
    Ncpdp,
    Npi,
    OrBlank,
    Part,
    PersonName,
    Phone,
    PrescriberDea,
    Prose,
    Reference,
    Result,
    ShortLine,
    Timestamp,
    codes,
    from_text,
    publishes,
)
from messages.patient import IdentifyingFacts
from messages.registration import Applicant, MediaType, Sha256
from messages.rights import allow
from messages.values.typed import normalize_identifier, read_phone_with_remark

__all__ = [
    "BATCH_RANGES_MAX",
    "FILL_CHARS_MAX",
    "INVITATIONS_MAX",
    "ROWS_MAX",
    "SEQ_MAX",
    "WITHDRAWALS_MAX",
    "Batch",
    "BatchRange",
    "ComparedFills",
    "FillPeriod",
    "FillsContained",
    "FinishedFills",
    "FinishedLicenses",
    "ImportAccounts",
    "ImportComparison",
    "ImportDelegates",
    "ImportDispensers",
    "ImportFills",
    "ImportFillsFinished",
    "ImportInvitations",
    "ImportLicenses",
    "ImportLicensesFinished",
    "ImportReviews",
    "ImportStarted",
    "ImportWithdrawal",
    "ImportedAccount",
    "ImportedDispenser",
    "ImportedDocument",
    "ImportedLicense",
    "ImportedLink",
    "ImportedReview",
    "ImportedRows",
    "LenientRow",
    "MissingLink",
    "PharmacyMonth",
    "PlannedInvitations",
    "RefusedRow",
    "RejectedLicense",
    "StartedImport",
    "TableBatch",
    "WithdrawnFills",
    "joined_periods",
]

ROWS_MAX: Final = 5000
FILL_CHARS_MAX: Final = 30_000
"""A compound of 99 ingredients has about 5,000."""
_FURTHER_NUMBERS_MAX: Final = 60
"""A prescriber needs a DEA number for each state, and may have one in every state and territory."""
INVITATIONS_MAX: Final = 10_000
"""The most invitations per day. Unless ``ImportInvitations.step`` is set, they are all written in one transaction."""
WITHDRAWALS_MAX: Final = 250
"""Voiding a fill takes three SQL statements, and other writers wait in the meantime."""
_GAP_MAX: Final = timedelta(days=31)
"""After a longer time without a fill, an extract is assumed not to cover those days."""
_LISTED_MAX: Final = 100_000
"""More numbers do not fit into the workers' limit for JSON."""
BATCH_RANGES_MAX: Final = 200
"""This many ranges add about one percent to the size of a full batch."""
SEQ_MAX: Final = 2**63 - 1
"""The highest number that the database can give a message."""
_Seq = Annotated[int, Field(ge=0, lt=SEQ_MAX + 1)]


class FillPeriod(Part):
    """A range of dates filled, including the first and the last."""

    first_on: Day
    last_on: Day

    @model_validator(mode="after")
    def _is_in_order(self) -> Self:
        if self.last_on < self.first_on:
            raise ValueError("last_on is before first_on")
        return self

    @override
    def __str__(self) -> str:
        return f"{self.first_on}..{self.last_on}"


def joined_periods(spans: Iterable[tuple[date, date]]) -> tuple[FillPeriod, ...]:
    """Merge date ranges that overlap or are separated by only a short gap."""
    joined: list[tuple[date, date]] = []
    for first_on, last_on in sorted(spans):
        if joined:
            previous_first_on, previous_last_on = joined[-1]
            if first_on - previous_last_on <= _GAP_MAX:
                joined[-1] = (previous_first_on, max(previous_last_on, last_on))
                continue
        joined.append((first_on, last_on))
    return tuple(FillPeriod(first_on=first_on, last_on=last_on) for first_on, last_on in joined)


class StartedImport(Result):
    """The start of the import was recorded."""

    seq: int
    """This message's sequence number. Batches with a lower number were handled before this import began."""
    last_fills_seq: int = 0
    """The sequence number of the sender's last batch of fills before this import, or 0."""


class RefusedRow(Result):
    """An error or warning for one row of a batch."""

    row: int
    """The zero-based index of the row in the batch."""
    field: str
    text: str


class FillsContained(Result):
    """What a batch of fills covers."""

    extracted_at: datetime
    """The extract time that was assigned to its fills."""
    periods: tuple[FillPeriod, ...]
    dispensers: tuple[str, ...]
    """Every identifier of its pharmacies."""
    stored_under: dict[str, str] = Field(default_factory=dict)
    """The primary registered identifier of each pharmacy that the rows identify by another one."""


class MissingLink(Result):
    """A delegate relationship that an earlier import created, and that an extract lacks."""

    delegate_id: str
    supervisor_id: str


class ImportedRows(Result):
    """The outcome of a batch. Each row is stored, unchanged (`repeated`) or rejected (`refused`)."""

    seq: int
    """The sequence number of the message that was handled. A duplicate gets the original message's reply."""
    stored: int
    repeated: int
    """How many rows changed nothing, because the database already has them or has data that takes precedence."""
    refused: tuple[RefusedRow, ...]
    warnings: tuple[RefusedRow, ...] = ()
    """Warnings for the operator about rows that were accepted."""
    contained: FillsContained | None = None
    """Only for fills, and not if release 0.4.0 or an earlier one handled the batch."""
    unknown_drugs: int | None = None
    """How many fills have an NDC that is not in the drug table. Null without a drug table, and for other rows."""
    older: int | None = None
    """How many of the unchanged licenses were ignored, because a more recent status is on file. Null for other rows."""
    superseded: int = 0
    """How many of the `repeated` rows were not applied, because the database has data that takes precedence."""
    missing_links: tuple[MissingLink, ...] = ()
    """The reply to `missing_since_seq`, with at most 5,000 relationships."""


# The reason is in this message and not in the batches, whose IDs are hashes of their content. So a run with another reason still
# continues the first run.
class ImportStarted(Message):
    """Records the start of a data import in the audit trail, with the operator's name and the reason."""

    after_failover = "numbered"
    about = ""
    rights = allow()
    returns = StartedImport
    sample = '{"what": "accounts", "operator": "robin", "why": "Switch from the earlier system"}'

    what: ShortLine
    operator: Line
    why: Prose


class PlannedInvitations(Result):
    """How many invitations were sent now, and how many follow on the next days."""

    sent: int
    waiting: int


class ImportInvitations(Message):
    """Emails an invitation to active imported users who have not set a password. Each user is invited only once.

    ``per_day`` is the maximum number of emails to send each day, including today. A value of 0 cancels any invitations that
    have not been sent yet.
    """

    about = ""
    rights = allow()
    returns = PlannedInvitations
    sample = '{"per_day": 2000}'

    per_day: int = Field(ge=0, le=INVITATIONS_MAX)
    step: Literal["line_up", "send"] | None = None
    """Do only one step, to keep transactions short.

    ``line_up`` queues the invitations without sending any. ``send`` sends some more of today's share, using the
    ``per_day`` of the last ``line_up``. Repeat it until ``sent`` is 0.
    """


class Batch(Message):
    """The base class of messages with rows of one table."""

    after_failover = "numbered"
    about = ""
    rights = allow()
    returns = ImportedRows
    can_refusal_lapse: ClassVar[bool] = True
    """Whether a rejected row may be accepted later, for example once its account exists. Each run then retries it."""
    can_warning_lapse: ClassVar[bool] = False
    """Whether the reply describes the current state instead of the batch's effect. Each run then sends the batch anew."""


class TableBatch(Batch):
    """The base class of batches whose field ``rows`` has one model for each row of a spreadsheet."""

    rows: tuple[Any, ...]


class LenientRow(Part):
    """The base class of rows that the previous system has accepted. Their invalid optional cells are dropped."""

    _left_out: Mapping[str, ErrorDetails] | None = None

    @property
    def left_out(self) -> Mapping[str, ErrorDetails]:
        """Return the validation error of each cell that was dropped."""
        return self._left_out or {}

    @classmethod
    def can_lack(cls, name: str, cells: Mapping[str, Any]) -> bool:  # noqa: ARG003 - subclasses look at the other cells
        """Return whether dropping this cell is better than rejecting the row."""
        return not cls.model_fields[name].is_required()

    @model_validator(mode="wrap")
    @classmethod
    def _drop_invalid_cells(cls, cells: Any, read: ModelWrapValidatorHandler[Self]) -> Self:
        try:
            return read(cells)
        except ValidationError as error:
            left_out = {}
            for detail in error.errors(include_input=False):
                if not detail["loc"] or detail["type"] == "extra_forbidden":  # It is not about a known cell.
                    continue
                name = str(detail["loc"][0])
                if cls.can_lack(name, cells):
                    left_out[name] = detail
            if not left_out:
                raise
        row = read({name: cell for name, cell in cells.items() if name not in left_out})
        row._left_out = left_out
        return row


_FACILITY_SPELLINGS: Final = {
    "none": ("None of these", "Not a treatment program"),
    "institutional": ("Hospital or long-term care pharmacy",),
    "treatment_programme": ("treatment_program", "OTP", "Opioid treatment program", "Opioid treatment programme"),
    "licensed_facility": ("Other licensed health care facility",),
}
"""The other spellings of each type of facility, including the labels in the portal."""
_FACILITY_BY_SPELLING: Final = {
    normalize_identifier(spelling): facility
    for facility, spellings in _FACILITY_SPELLINGS.items()
    for spelling in (facility, *spellings)
}
_Facility = Annotated[
    Literal["institutional", "treatment_programme", "licensed_facility", "none"],
    from_text(lambda text: _FACILITY_BY_SPELLING.get(normalize_identifier(text), text)),
]


class ImportedDispenser(LenientRow):
    """A dispenser, with its closing date and one exemption. Use additional rows for additional exemptions."""

    dea: Dea | None = None
    npi: Npi | None = None
    ncpdp: Ncpdp | None = None
    name: Line
    dispenser_kind: Literal["pharmacy", "practitioner", "veterinarian"]
    facility: OrBlank[_Facility] = None
    submitters: Annotated[tuple[ShortLine, ...], Items(50)] = ()
    contact_email: Email | None = None
    contact_phone: Phone | None = None
    closed_on: Day | None = None
    exemption: Excused | None = None
    exempt_from_on: Day | None = None
    exempt_to_on: Day | None = None
    closed_weekdays: ClosedWeekdays | None = None
    protected_numbers: Annotated[tuple[Annotated[ShortLine, AfterValidator(normalize_identifier)], ...], Items(50)] = ()
    """Its current or former numbers whose fills may be an opioid treatment program's, and are hidden from law enforcement.

    A row without ``dea``, ``npi`` and ``ncpdp`` only protects these numbers, and registers nobody.
    """

    @classmethod
    @override
    def can_lack(cls, name: str, cells: Mapping[str, Any]) -> bool:
        """Never drop what may protect patients, or part of an exemption, which would make it permanent."""
        return not name.startswith(("facility", "protected", "exempt")) and super().can_lack(name, cells)

    @model_validator(mode="after")
    def _require_an_identifier(self) -> Self:
        explanations = [
            f", and {name} is not a valid number" for name in ("dea", "npi", "ncpdp") if name in self.left_out
        ]
        if not (self.dea or self.npi or self.ncpdp) and (explanations or not self.protected_numbers):
            raise ValueError("requires at least one of dea, npi or ncpdp" + "".join(explanations))
        self._check_exemption()
        return self

    def _check_exemption(self) -> None:
        has_any_field = self.exemption or self.exempt_from_on or self.exempt_to_on
        if has_any_field and not (self.exemption and self.exempt_from_on):
            raise ValueError("an exemption requires both exemption and exempt_from_on")
        if self.exemption == "temporarily_closed" and not self.exempt_to_on:
            raise ValueError("a temporary closure requires exempt_to_on")
        if self.exempt_from_on and self.exempt_to_on and self.exempt_to_on < self.exempt_from_on:
            raise ValueError("exempt_to_on is before exempt_from_on")


class ImportDispensers(TableBatch):
    """Imports or updates dispensers (rule 130).

    An omitted field keeps the stored value. A value that was changed in this system is kept too, with a warning. The
    ``facility`` ``none`` clears the type of facility, but a row that would end a treatment program's protection is rejected.
    """

    can_warning_lapse = True
    sample = (
        '{"rows": [{"dea": "FE1234563", "name": "Example Pharmacy", "dispenser_kind": "pharmacy", '
        '"contact_email": "pharmacy@example.org"}]}'
    )

    rows: Annotated[tuple[ImportedDispenser, ...], Items(ROWS_MAX, least=1)]


class ImportedLicense(LenientRow):
    """The holder of a CSP (state controlled substance) registration, as of the time ``as_of``.

    ``expires_on`` is its last valid day. Without ``as_of``, that date suspends nobody, and any dated status that was reported
    to this system takes precedence over the row.
    """

    csp_number: Number
    name: OrBlank[Line] = None
    status: ListedStatus
    expires_on: Day | None = None
    email: Email | None = None
    npi: Npi | None = None
    as_of: Annotated[Timestamp, Field(strict=False)] | None = None

    @classmethod
    @override
    def can_lack(cls, name: str, cells: Mapping[str, Any]) -> bool:
        """Never let an invalid cell hide the end of a registration: a revocation, or the expiration of an active one."""
        affects_validity = name == "as_of" or (name == "expires_on" and cells.get("status") in ("active", IN_RENEWAL))
        return not affects_validity and super().can_lack(name, cells)


class ImportLicenses(TableBatch):
    """Imports a list of state controlled substance registrations (rules 5, 21)."""

    can_warning_lapse = True
    events = publishes("account.reinstated", "account.suspended")
    sample = (
        '{"rows": [{"csp_number": "CSP.0012345", "name": "Kim Birch", "status": "active", "expires_on": "2031-02-28"}]}'
    )

    rows: Annotated[tuple[ImportedLicense, ...], Items(ROWS_MAX, least=1)]
    has_more: bool = False
    """Whether more batches of the same list follow."""


class FinishedLicenses(Result):
    """The effect of one step at the end of a license list."""

    suspended: int
    """How many accounts this step suspended."""
    held: int
    """How many accounts' suspensions or reinstatements are on hold now."""
    is_confirmed: bool
    """Whether this step accepted `confirmed`. The next step must then confirm the remaining number, which is `held`."""
    has_more: bool
    """Whether the message must be sent again for the next step."""


class RejectedLicense(Part):
    """A row of a license list that cannot be imported, because its ``status`` is unknown or missing."""

    csp_number: Number
    status: ShortLine | None = None


class ImportLicensesFinished(Message):
    """Ends a license list, so that its expirations suspend accounts, or are put on hold if there are too many (rule 21).

    Without this message, a scheduled job does the same within 15 minutes.
    """

    about = ""
    rights = allow()
    events = publishes("account.reinstated", "account.suspended")
    returns = FinishedLicenses
    sample = '{"confirmed": 4200}'

    confirmed: Annotated[int, Field(ge=0, lt=SEQ_MAX)] | None = None
    """If this is the number of accounts that are on hold, their rows take effect."""
    rejected: Annotated[tuple[RejectedLicense, ...], Items(ROWS_MAX)] | None = None
    """Administrators get a task for each active account that has one of these numbers."""


class ImportedDocument(Part):
    """A reference to a document that the previous system accepted (rule 62)."""

    location: Line
    media_type: MediaType
    size_bytes: int = Field(ge=1, le=1024**3)
    sha256: Sha256


class ImportedAccount(Applicant, LenientRow):
    """An account with its registration form. It keeps its ID, and is created without a password."""

    account_id: Reference
    email: Email
    role: ShortLine
    state: Literal["active", "suspended", "revoked", "deactivated"]
    approved_on: Day
    first_name: PersonName
    last_name: PersonName
    middle_name: PersonName | None = None
    phone: OrBlank[Annotated[ShortLine, AfterValidator(read_phone_with_remark)]] = None
    dea_number: PrescriberDea | None = None
    further_dea_numbers: Annotated[tuple[PrescriberDea, ...], Items(_FURTHER_NUMBERS_MAX)] = ()
    npi: Npi | None = None
    ncpdp: Ncpdp | None = None
    institution_dea_number: Dea | None = None
    suspended_for: Literal["administrator", "credential:csp", "credential:dea", "credential:license"] | None = None
    suspended_until: Day | None = None
    trained_on: Day | None = None
    identity_form: ImportedDocument | None = None
    photo_id: ImportedDocument | None = None


class ImportAccounts(TableBatch):
    """Imports approved user accounts from a previous system. Existing accounts are not changed."""

    can_warning_lapse = True
    sample = (
        '{"rows": [{"account_id": "U-1001", "email": "robin@example.org", "role": "Admin", "state": "active", '
        '"approved_on": "2021-03-04", "first_name": "Robin", "last_name": "Example", "phone": "860-555-0123", '
        '"employer_name": "Example Office"}]}'
    )

    rows: Annotated[tuple[ImportedAccount, ...], Items(ROWS_MAX, least=1)]


class ImportedLink(Part):
    """An approved link between a delegate and a supervisor, given by their account IDs."""

    delegate_id: Reference
    supervisor_id: Reference
    linked_on: Day


class ImportDelegates(TableBatch):
    """Imports delegate relationships from a previous system (rule 7).

    Relationships that have since been removed in this system are not restored.
    """

    can_warning_lapse = True
    sample = '{"rows": [{"delegate_id": "U-1003", "supervisor_id": "U-1002", "linked_on": "2022-05-06"}]}'

    rows: Annotated[tuple[ImportedLink, ...], Items(ROWS_MAX)]
    missing_since_seq: _Seq | None = None
    """Instead of importing rows, list the imported relationships that are in effect, but in no batch since this message."""

    @model_validator(mode="after")
    def _require_rows_or_question(self) -> Self:
        if bool(self.rows) == (self.missing_since_seq is not None):
            raise ValueError("requires either at least one row or missing_since_seq")
        return self


class ImportedReview(Part):
    """A past review of a patient's record. A delegate's review counts for the supervisor in ``on_behalf_of``."""

    reviewer: Reference
    on_behalf_of: Reference | None = None
    reviewed_at: Timestamp
    patient: IdentifyingFacts


class ImportReviews(TableBatch):
    """Imports past PMP reviews, including those by closed accounts and former delegates (rules 51, 56)."""

    sample = (
        '{"rows": [{"reviewer": "U-1002", "reviewed_at": "2025-11-03T14:30:00Z", "patient": {"last_name": "Example", '
        '"first_name": "Pat", "date_of_birth": "1970-01-31", "gender": "F", "zip": "06103"}}]}'
    )

    rows: Annotated[tuple[ImportedReview, ...], Items(ROWS_MAX, least=1)]


class BatchRange(Part):
    """An inclusive range of batches, given by their sequence numbers (``seq`` in their replies)."""

    first_seq: _Seq
    last_seq: _Seq


class ImportFills(TableBatch):
    """Imports dispensation records from a previous system. Records submitted by pharmacies take precedence (rules 49, 130).

    Each row contains the PHA, PAT, DSP, PRE, CDI and AIR segments of one ASAP record. ``extracted_at`` determines the order in
    which extracts are applied, and defaults to the time of receipt. ``exemptions`` must be empty or have one entry per row.
    """

    can_refusal_lapse = False
    sample = (
        '{"version": "4.2", "separator": "*", "terminator": "~", "extracted_at": "2025-12-01T06:00:00Z", "rows": ["'
        "PHA***FE1234563~PAT*******Example*Pat****1 Example Street**Hartford*CT*06103**19700131*F"
        '~DSP*00*RX1*20210301*0*20210302*0*01*00093005801*30*15******04~PRE**AS1234563***Birch*Kim"]}'
    )

    version: Literal["4.1", "4.2", "4.2A", "4.2B", "5.0"]
    separator: Annotated[str, StringConstraints(pattern=r"^[^A-Za-z0-9 \x00]$")]
    terminator: Annotated[str, StringConstraints(pattern=r"^[^A-Za-z0-9 \x00]$")]
    extracted_at: Timestamp | None = None
    rows: Annotated[tuple[Annotated[str, StringConstraints(max_length=FILL_CHARS_MAX)], ...], Items(ROWS_MAX, least=1)]
    exemptions: Annotated[tuple[Exempt | None, ...], Items(ROWS_MAX)] = ()
    earlier_batches: Annotated[tuple[BatchRange, ...], Items(BATCH_RANGES_MAX)] | None = None
    """The earlier batches of an extract that has no ``extracted_at``.

    A new row is rejected if one of them, or a batch with the same time, has the same record key for another drug or
    patient.
    """
    keeps_voids_before_seq: _Seq | None = None
    """For a batch that is applied again: a fill stays voided if a message before the one with this number voided it."""
    created_at: Timestamp | None = None
    """When the rows' ASAP file was created. It orders the batches that have the same ``extracted_at``."""

    @model_validator(mode="after")
    def _check_consistency(self) -> Self:
        if self.separator == self.terminator:
            raise ValueError("separator and terminator must differ")
        if self.exemptions and len(self.exemptions) != len(self.rows):
            raise ValueError("exemptions requires an entry for each row")
        return self


class FinishedFills(Result):
    """What all runs of an extract have left to do."""

    uncorrected: int
    """How many rejected rows have not been imported again."""


class ImportFillsFinished(Message):
    """Ends one run of an import of fills, and says how many rows it rejected. Some of those never reach the workers.

    The fills of uncorrected rows seem to be missing from the extract, so check the reply before you send `import.withdrawal`.
    """

    about = ""
    rights = allow()
    returns = FinishedFills
    sample = '{"extracted_at": "2025-12-01T06:00:00Z", "run": "fills-1", "rejected": 2}'

    extracted_at: Timestamp
    """When the extract was created."""
    run: ShortLine
    """Identifies the run's files. Its counts replace those of an earlier run with the same value."""
    rejected: Annotated[int, Field(ge=0, le=2**31 - 1)]
    """How many rows the run rejected."""
    corrected: Annotated[int, Field(ge=0, le=2**31 - 1)] = 0
    """How many of the run's rows an earlier run had rejected."""


class PharmacyMonth(Result):
    """The active imported fills of one pharmacy in one month, compared with an extract."""

    dispenser: str
    """The pharmacy's primary registered identifier, or else the one under which the fills are stored."""
    month: str
    """The month filled, like 2026-01."""
    missing: int
    """How many fills only older extracts have contained."""
    present: int
    """How many fills this extract or a newer one contains."""
    last_missing_on: date | None
    """The date of the newest missing fill."""
    last_present_on: date | None
    """The date of the newest present fill."""


class ComparedFills(Result):
    """How many active imported fills were last contained in an older extract, in this one, or in a newer one."""

    older: int = 0
    same: int = 0
    newer: int = 0
    withdrawn_later: int = 0
    """How many fills a newer extract has withdrawn or voided."""
    pharmacy_months: tuple[PharmacyMonth, ...] = ()
    """The same page by pharmacy and month, if ``by_pharmacy`` was set."""
    next_seq: int | None
    """The ``after_seq`` for the next page, or null after the last page."""


class ImportComparison(Message):
    """Counts the previously imported dispensation records that are missing from a data extract, one page at a time."""

    about = ""
    rights = allow()
    returns = ComparedFills
    sample = (
        '{"extracted_at": "2025-12-01T06:00:00Z", "periods": [{"first_on": "2021-01-01", "last_on": "2025-11-30"}]}'
    )

    extracted_at: Timestamp
    periods: Annotated[tuple[FillPeriod, ...], Items(ROWS_MAX, least=1)]
    dispensers: Annotated[tuple[ShortLine, ...], Items(_LISTED_MAX)] = ()
    """Count only the fills of these pharmacies. If it is empty, count all."""
    batch_seqs: Annotated[tuple[_Seq, ...], Items(_LISTED_MAX)] = ()
    """The batches of an extract that has no time of its own. ``extracted_at`` is then the time assigned to the last one."""
    after_seq: _Seq = 0
    before_seq: _Seq | None = None
    """Ignore what was stored by the message with this sequence number and by later ones."""
    by_pharmacy: bool = False
    """Also count the fills of each pharmacy in each month."""


class WithdrawnFills(Result):
    """How many fills one message voided."""

    withdrawn: int
    next_seq: int | None
    """The ``after_seq`` for the next message, or null if no fill is left."""


class ImportWithdrawal(Message):
    """Voids previously imported dispensation records that are missing from a complete data extract (rule 130).

    Records that pharmacies submitted directly are not voided. Send this message only after every row of the extract has been
    imported with the same ``extracted_at``.
    """

    about = ""
    rights = allow()
    returns = WithdrawnFills
    refusals = codes(
        extract_in_future=(
            "The time of the data extract (`extracted_at`) is in the future.",
            "Correct the time. If it is correct, ask the system administrator to check the server's clock.",
        )
    )
    sample = '{"extracted_at": "2025-12-01T06:00:00Z", "period": {"first_on": "2021-01-01", "last_on": "2025-11-30"}}'

    extracted_at: Timestamp
    period: FillPeriod
    after_seq: _Seq = 0
    limit: int = Field(default=WITHDRAWALS_MAX, ge=1, le=WITHDRAWALS_MAX)

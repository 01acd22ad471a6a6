"""Messages from the state's licensing system about credentials (rules 5 and 21).

An account is suspended while a credential that it needs is not valid.
"""

from typing import Annotated, Any, Final, Literal, override

from pydantic import (
    BeforeValidator,
    Field,
    SerializerFunctionWrapHandler,
    ValidationError,
    model_serializer,
    model_validator,
)

from messages.message import (
    ANY_CASE,
    Day,
    Email,
    Items,
    Line,
    Message,
    OrBlank,
    Part,
    Reference,
    ShortLine,
    Timestamp,
    codes,
    from_text,
    publishes,
)
from messages.results import AppliedCredential, AppliedRoster
from messages.rights import allow
from messages.values.formats import Format

__all__ = [
    "IN_RENEWAL",
    "SANCTIONS",
    "CredentialChanged",
    "CredentialRosterReceived",
    "CspHolder",
    "ListedStatus",
    "Number",
    "PartlyReadHolder",
    "Status",
    "shorten_status",
]

Number = Annotated[
    str,
    Format(
        r"^[A-Za-z0-9][A-Za-z0-9 .\-/]{0,39}$",
        "must contain no more than 40 letters, digits, spaces, periods, hyphens or slashes, like CSP.0012345",
    ),
    from_text(str.strip),
]
"""A number as the licensing system writes it. Comparisons ignore case, spaces, dots and dashes.

Those of CSP registrations also ignore ``CSP`` and leading zeros.
"""

Status = Literal["active", "lapsed", "suspended", "surrendered", "revoked"]
SANCTIONS: Final = ("suspended", "surrendered", "revoked")
"""The statuses that a renewal does not end."""
IN_RENEWAL: Final = "active_in_renewal"
ListedStatus = Literal[Status, "active_in_renewal"]
"""A status in a license list. A registration in renewal is valid even after its expiration date."""
_STATUS_CHARS_MAX: Final = 60
"""The limit of a ``ShortLine``."""
_DROPPABLE_FIELDS: Final = ("name", "email", "npi", "expires_on", "status")


class CredentialChanged(Message):
    """Reports a status change for a license, DEA registration or state controlled substance registration (rule 21).

    ``number`` is the license or registration number. If you also send ``account_id``, the number is assigned to that account,
    unless it is a former number that has lapsed, or the current one is under a sanction. If you omit ``number``, the change
    applies to the number already on the account.

    ``expires_on`` is the first day on which the credential is no longer valid. The message with the latest ``as_of``
    takes precedence, regardless of the order of arrival, but ``lapsed`` never replaces a suspension, surrender or revocation.
    ``as_of`` defaults to the time of receipt. An active credential needs ``expires_on`` if a date is on file. Send
    ``9999-12-31`` for one that never expires.

    Different boards issue the same license numbers, so a license's status with ``account_id`` applies only to that account. If
    several users have the number, a lapse needs ``account_id``, and a sanction without it gives administrators an urgent task.

    An additional DEA number on the account becomes the primary number only if it is valid and the primary number has lapsed,
    but is under no sanction. When you report a new DEA number, the previous one is kept as an additional number unless it has
    lapsed.
    """

    builds_on = "account_id"
    rights = allow()
    refusals = codes(
        "account_unknown", "field_missing", "not_a_dea_number", "number_in_use", "number_unknown", "superseded"
    )
    events = publishes("account.reinstated", "account.suspended", "credential.changed")
    returns = AppliedCredential

    credential: Literal["csp", "dea", "license"]
    status: Annotated[Status, ANY_CASE]
    account_id: Reference | None = None
    number: Number | None = None
    expires_on: OrBlank[Day] = None
    as_of: Timestamp | None = None

    @model_validator(mode="after")
    def _require_account_or_number(self) -> CredentialChanged:
        if self.account_id is None and self.number is None:
            raise ValueError("requires an account_id or a number")
        return self

    @property
    @override
    def record(self) -> object:
        """Return the account. Without an account, return the number of the credential."""
        return self.account_id or self.number

    @property
    @override
    def is_withdrawal(self) -> bool:
        """Return whether a credential ends. With both an account and a number, the message also assigns that number."""
        return self.status != "active" and None in (self.account_id, self.number)


class CspHolder(Part):
    """One holder of a CSP (state controlled substance) registration. ``expires_on`` is its last valid day.

    Without ``status``, the registration counts as active unless it is under a sanction. An active one without ``expires_on``
    keeps the expiration date that is on file.
    """

    csp_number: Number
    name: Line
    email: OrBlank[Email] = None
    npi: OrBlank[ShortLine] = None
    status: Annotated[ListedStatus, from_text(lambda text: "_".join(text.lower().split()))] = "active"
    expires_on: OrBlank[Day] = None

    @model_serializer(mode="wrap")
    def _keep_status_omitted(self, serialize: SerializerFunctionWrapHandler) -> Any:
        """Leave out the default status, which would otherwise be sent as a statement that ends a sanction."""
        values = serialize(self)
        if "status" not in self.model_fields_set:
            values.pop("status", None)
        return values


class PartlyReadHolder(CspHolder):
    """A holder whose invalid fields were dropped. ``left_out`` names them.

    An unknown ``status`` is named too, but keeps its text, because a holder without one would count as active.
    """

    left_out: tuple[str, ...] = Field(exclude=True)


def shorten_status(text: str) -> str:
    """Return an unknown status as one short line for an administrator's task."""
    printable = "".join(char if char.isprintable() or char.isspace() else "?" for char in text)
    return " ".join(printable.split())[:_STATUS_CHARS_MAX].strip()


def _drop_invalid_fields(raw_holder: object) -> object:
    """Parse a holder, dropping any invalid fields that do not affect whether the registration is valid.

    If that is not enough, return the input unchanged, so that normal validation rejects the roster with all its errors.
    """
    if not isinstance(raw_holder, dict):
        return raw_holder
    try:
        return CspHolder.model_validate(raw_holder)
    except ValidationError as error:
        invalid_fields = {fault["loc"][0] for fault in error.errors()}
    left_out = tuple(name for name in _DROPPABLE_FIELDS if name in invalid_fields)
    return _read_holder_without(left_out, raw_holder) or raw_holder


def _read_holder_without(left_out: tuple[str, ...], raw_holder: dict[str, Any]) -> PartlyReadHolder | None:
    """Return the holder without these fields, or None if the rest is invalid or does not show the registration's state."""
    has_unknown_status = "status" in left_out and isinstance(raw_holder["status"], str)
    # A name and a status are required, so the other fields are validated with stand-ins for these two.
    stand_ins = {"name": "-", "status": "lapsed"} if has_unknown_status else {"name": "-"}
    try:
        holder = CspHolder.model_validate(raw_holder | dict.fromkeys(left_out) | stand_ins)
    except ValidationError:
        return None
    # Whether an active registration is valid depends on its expiration date, so that date cannot be dropped.
    if "expires_on" in left_out and holder.status in ("active", IN_RENEWAL):
        return None
    fields: dict[str, Any] = vars(holder) | {
        "name": "" if "name" in left_out else raw_holder["name"].strip(),
        "status": shorten_status(raw_holder["status"]) if has_unknown_status else holder.status,
        "left_out": left_out,
    }
    return PartlyReadHolder.model_construct(holder.model_fields_set, **fields)


class CredentialRosterReceived(Message):
    """Loads the licensing system's list of state controlled substance registrations (rule 5).

    ``as_of`` is when the list was made. An expiration suspends an account only if ``as_of`` is on a later day (rule 21).

    Split a long list into several messages. Suspensions for an expiration can wait up to 15 minutes for the rest of the list,
    and are put on hold if there are too many. A registrant's status is saved even if ``name``, ``email`` or ``npi`` is invalid.
    An invalid ``expires_on`` is ignored only if the status is lapsed, suspended, surrendered or revoked. A holder with an unknown
    ``status`` is skipped, so the roster is ``partly_accepted``. Administrators get a task if an active account has that number.
    """

    rights = allow()
    events = publishes("account.reinstated", "account.suspended", "credential.roster_received")
    returns = AppliedRoster

    as_of: Timestamp
    holders: Annotated[tuple[Annotated[CspHolder, BeforeValidator(_drop_invalid_fields)], ...], Items(5000, least=1)]

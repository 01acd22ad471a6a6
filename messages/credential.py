"""Messages from the state's licensing system: CSP registrations, DEA numbers and licences (rules 5 and 21)."""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import BeforeValidator, Field, ValidationError, model_validator

from messages.message import (
    ANY_CASE,
    Day,
    Email,
    Items,
    Line,
    Message,
    Moment,
    OrBlank,
    Part,
    Reference,
    ShortLine,
    codes,
    from_text,
    publishes,
)
from messages.results import AppliedCredential, AppliedRoster
from messages.rights import allow
from messages.values.formats import Format

__all__ = ["CredentialChanged", "CredentialRosterReceived", "CspHolder", "Number", "PartlyReadHolder", "Status"]

Number = Annotated[
    str,
    Format(
        r"^[A-Za-z0-9][A-Za-z0-9 .\-/]{0,39}$",
        "must have up to 40 letters, digits, spaces, dots, dashes or slashes, like CSP.0012345",
    ),
    from_text(str.strip),
]
"""A number as the licensing system writes it. Comparisons ignore case, spaces, dots and dashes.

Those of CSP registrations also ignore ``CSP`` and leading zeros.
"""

Status = Literal["active", "lapsed", "suspended", "surrendered", "revoked"]


class CredentialChanged(Message):
    """A credential was issued or renewed, or is no longer valid (rule 21).

    ``number`` names the credential. With an ``account_id``, the credential belongs to that account from now on. Without a
    ``number``, it is the credential that the account already has. ``expires_on`` is the first day on which it is not valid.
    A later ``as_of`` wins over an earlier one, in whatever order the messages arrive. One of the account's further DEA
    numbers replaces the main one only if it is valid and the main one has lapsed. After a new DEA number, the earlier one
    stays as a further number, unless it has lapsed.
    """

    builds_on = "account_id"
    rights = allow()
    refusals = codes("account_unknown", "not_a_dea_number", "number_in_use", "number_unknown", "superseded")
    events = publishes("account.reinstated", "account.suspended", "credential.changed")
    returns = AppliedCredential

    credential: Literal["csp", "dea", "license"]
    status: Annotated[Status, ANY_CASE]
    account_id: Reference | None = None
    number: Number | None = None
    expires_on: OrBlank[Day] = None
    as_of: Moment | None = None

    @model_validator(mode="after")
    def _names_a_holder(self) -> CredentialChanged:
        if self.account_id is None and self.number is None:
            raise ValueError("needs an account_id or a number")
        return self

    @property
    def record(self) -> object:
        """Return the account. Without an account, return the number of the credential."""
        return self.account_id or self.number


class CspHolder(Part):
    """Describe one holder of a CSP registration."""

    csp_number: Number
    name: Line
    email: OrBlank[Email] = None
    npi: OrBlank[ShortLine] = None
    status: Annotated[Status, ANY_CASE] = "active"
    expires_on: OrBlank[Day] = None


class PartlyReadHolder(CspHolder):
    """A holder without the cells that could not be read. ``left_out`` names them."""

    left_out: tuple[str, ...] = Field(exclude=True)


def _without_wrong_cells(given: object) -> object:
    """Read a holder, and leave out wrong cells that do not decide whether the registration is valid."""
    if not isinstance(given, dict):
        return given
    try:
        return CspHolder.model_validate(given)
    except ValidationError as error:
        wrong = {fault["loc"][0] for fault in error.errors()}
    left_out = tuple(name for name in ("name", "email", "npi", "expires_on") if name in wrong)
    rest = given | dict.fromkeys(left_out) | {"name": "-"}
    try:
        holder = CspHolder.model_validate(rest)
    except ValidationError:
        return given  # the roster is refused, with all faults
    if "expires_on" in left_out and holder.status == "active":
        return given
    name = "" if "name" in left_out else given["name"].strip()
    return PartlyReadHolder.model_construct(**vars(holder) | {"name": name, "left_out": left_out})


class CredentialRosterReceived(Message):
    """The licensing system lists holders of CSP registrations (rule 5).

    A long list arrives in several messages. A holder's status is stored even if ``name``, ``email`` or ``npi`` is wrong, or the
    ``expires_on`` of a registration that has ended.
    """

    rights = allow()
    events = publishes("account.reinstated", "account.suspended", "credential.roster_received")
    returns = AppliedRoster

    as_of: Moment
    holders: Annotated[tuple[Annotated[CspHolder, BeforeValidator(_without_wrong_cells)], ...], Items(5000, least=1)]

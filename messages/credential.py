"""Messages from the state's licensing system: CSP registrations, DEA numbers and licences (rules 5 and 21)."""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import StringConstraints, model_validator

from messages.message import Day, Email, Items, Line, Message, Moment, Part, Reference, ShortLine, codes, publishes
from messages.results import AppliedCredential, AppliedRoster
from messages.rights import allow

Number = Annotated[str, StringConstraints(pattern=r"^[A-Za-z0-9][A-Za-z0-9 .\-/]{0,39}$")]
"""A number as the licensing system writes it. Comparisons ignore case, spaces, dots and dashes."""

Status = Literal["active", "lapsed", "suspended", "surrendered", "revoked"]


class CredentialChanged(Message):
    """A credential was issued or renewed, or is no longer valid (rule 21).

    ``number`` names the credential. With an ``account_id``, the credential belongs to that account from now on. Without a
    ``number``, it is the credential that the account already has. ``expires_on`` is the first day on which it is not valid.
    A later ``as_of`` wins over an earlier one, in whatever order the messages arrive.
    """

    builds_on = "account_id"
    rights = allow()
    refusals = codes("account_unknown", "not_a_dea_number", "number_in_use", "number_unknown", "superseded")
    events = publishes("account.reinstated", "account.suspended", "credential.changed")
    returns = AppliedCredential

    credential: Literal["csp", "dea", "license"]
    status: Status
    account_id: Reference | None = None
    number: Number | None = None
    expires_on: Day | None = None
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
    email: Email | None = None
    npi: ShortLine | None = None
    status: Status = "active"
    expires_on: Day | None = None


class CredentialRosterReceived(Message):
    """The licensing system lists holders of CSP registrations (rule 5).

    A long list arrives in several messages.
    """

    rights = allow()
    events = publishes("account.reinstated", "account.suspended", "credential.roster_received")
    returns = AppliedRoster

    as_of: Moment
    holders: Annotated[tuple[CspHolder, ...], Items(5000, least=1)]

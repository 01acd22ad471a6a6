"""Messages about dispensers: who must report, through which senders, and who is exempt (rules 40–43 and 61)."""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import model_validator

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
    Phone,
    ShortLine,
    codes,
    from_text,
    publishes,
)
from messages.results import RegisteredDispenser
from messages.rights import allow
from messages.values.formats import Format
from messages.values.typed import plain_number

Number = Annotated[
    str,
    Format(r"^[A-Z0-9]{7,10}$", "must be a DEA number, NPI or NCPDP number, like AB1234563"),
    from_text(plain_number),
]
"""Any of a registered dispenser's numbers: DEA, NPI or NCPDP."""

Exempt = Literal["inpatient", "treatment", "short_supply", "administered", "sample"]
"""The exemptions (a) to (e) of rule 43."""


class AboutDispenser(Message):
    """The base class of messages about a registered dispenser."""

    builds_on = "dispenser"
    about = "dispenser"
    rights = allow()
    refusals = codes("dispenser_unknown")

    dispenser: Number


class DispenserRegistered(Message):
    """A dispenser is new, or its data changed (rules 42 and 61).

    The message replaces all earlier data. ``submitters`` are the broker users that may send records for the dispenser. If the
    list is empty, nobody may. Only logins from ``pmp publishers add`` stay until ``pmp publishers remove``.
    ``facility`` decides about exemptions (rule 43).
    """

    rights = allow()
    refusals = codes("number_taken")
    events = publishes("dispenser.registered")
    returns = RegisteredDispenser

    dea: OrBlank[Dea] = None
    npi: OrBlank[Npi] = None
    ncpdp: OrBlank[Ncpdp] = None
    name: Line
    dispenser_kind: Literal["pharmacy", "practitioner", "veterinarian"]
    facility: Literal["institutional", "treatment_programme", "licensed_facility"] | None = None
    submitters: Annotated[tuple[ShortLine, ...], Items(50)] = ()
    contact_email: Email
    contact_phone: OrBlank[Phone] = None

    @model_validator(mode="after")
    def _has_a_number(self) -> DispenserRegistered:
        if not (self.dea or self.npi or self.ncpdp):
            raise ValueError("needs at least one of dea, npi and ncpdp")
        return self

    @property
    def record(self) -> object:
        """Return the number that identifies the dispenser in the store."""
        return self.dea or self.npi or self.ncpdp


class DispenserExemptionDeclared(AboutDispenser):
    """A dispenser does not have to report for some time (rule 43).

    Both days belong to the exemption. Without ``to_on`` it lasts until it is ended.
    """

    events = publishes("dispenser.exemption_declared")

    exemption: Exempt
    from_on: Day
    to_on: OrBlank[Day] = None

    @model_validator(mode="after")
    def _ends_after_it_begins(self) -> DispenserExemptionDeclared:
        if self.to_on is not None and self.to_on < self.from_on:
            raise ValueError("ends before it begins (to_on, from_on)")
        return self


class DispenserExemptionEnded(AboutDispenser):
    """The exemption of a dispenser ends on a day.

    The dispenser is still exempt on that day.
    """

    refusals = codes("no_exemption")
    events = publishes("dispenser.exemption_ended")

    ended_on: Day


class DispenserClosed(AboutDispenser):
    """A dispenser closes on a day.

    Reports are expected up to that day. Later reports are still stored.
    """

    refusals = codes("closed_before")
    events = publishes("dispenser.closed")

    closed_on: Day

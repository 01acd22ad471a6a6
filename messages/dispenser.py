"""Messages about dispensers: who must report, through which senders, and who is exempt (rules 40–43 and 61)."""

from __future__ import annotations

from typing import Annotated, Final, Literal, Self

from pydantic import Field, StringConstraints, model_validator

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
    Phone,
    Prose,
    ShortLine,
    codes,
    from_text,
    publishes,
)
from messages.results import RegisteredDispenser
from messages.rights import allow
from messages.values.formats import Format
from messages.values.typed import plain_number

__all__ = [
    "FURTHER_CONTACTS_MAX",
    "AboutDispenser",
    "Dea",
    "DispenserChanged",
    "DispenserClosed",
    "DispenserErrorDismissed",
    "DispenserErrorsClosed",
    "DispenserExemptionDeclared",
    "DispenserExemptionEnded",
    "DispenserRegistered",
    "DispenserSenderContactSet",
    "DispenserSenderDecided",
    "ErrorsOfFile",
    "Excused",
    "Exempt",
    "Ncpdp",
    "Npi",
    "Number",
    "Problem",
]

Number = Annotated[
    str,
    Format(r"^[A-Z0-9]{7,10}$", "must be a DEA number, NPI or NCPDP number, like AB1234563"),
    from_text(plain_number),
]
"""Any of a registered dispenser's numbers: DEA, NPI or NCPDP."""

Exempt = Literal["inpatient", "treatment", "short_supply", "administered", "sample"]
"""The exemptions (a) to (e) of rule 43."""

Excused = Literal[Exempt, "temporarily_closed"]
"""Why a dispenser need not report for some time."""

FURTHER_CONTACTS_MAX: Final = 9
"""Each contact gets an e-mail for each file."""


class _OfRegister(Message):
    """A change of the register. A portal must name the ``administrator``. Without one, the sender acts itself."""

    rights = allow(administrator="administrator")
    sender_may_act = True
    refusals = codes("not_an_administrator")

    administrator: Email | None = None


class AboutDispenser(_OfRegister):
    """The base class of messages about a registered dispenser."""

    builds_on = "dispenser"
    about = "dispenser"
    refusals = codes("dispenser_unknown")

    dispenser: Number


class _Particulars(_OfRegister):
    """What the register says of a dispenser."""

    refusals = codes("number_taken", "own_contact")

    dea: OrBlank[Dea] = None
    npi: OrBlank[Npi] = None
    ncpdp: OrBlank[Ncpdp] = None
    name: Line
    dispenser_kind: Literal["pharmacy", "practitioner", "veterinarian"]
    facility: Literal["institutional", "treatment_programme", "licensed_facility"] | None = None
    contact_email: Email
    further_contacts: Annotated[tuple[Email, ...], Items(FURTHER_CONTACTS_MAX)] | None = None
    contact_phone: OrBlank[Phone] = None

    @model_validator(mode="after")
    def _has_a_number(self) -> Self:
        if not (self.dea or self.npi or self.ncpdp):
            raise ValueError("needs at least one of dea, npi and ncpdp")
        return self


class DispenserRegistered(_Particulars):
    """A dispenser is new, or its data changed (rules 42 and 61).

    The message replaces all data of a dispenser that has any of its numbers, but ``further_contacts`` stay if the field is left
    out. ``submitters`` are the broker users that may send records for the dispenser. If the list is empty, nobody may. Only
    logins from ``pmp publishers add`` stay.
    ``facility`` decides about exemptions (rule 43). With ``is_new``, a number that is registered already is refused.
    """

    events = publishes("dispenser.registered")
    returns = RegisteredDispenser

    submitters: Annotated[tuple[ShortLine, ...], Items(50)] = ()
    is_new: bool = False

    @property
    def record(self) -> object:
        """Return the number that identifies the dispenser in the store."""
        return self.dea or self.npi or self.ncpdp


class DispenserChanged(_Particulars, AboutDispenser):
    """The name, numbers or contacts of a dispenser changed.

    Its submitters stay, and so do ``further_contacts`` if the field is left out. A closing stays unless the dispenser
    ``reopens``, which also cancels one that is yet to come.
    """

    events = publishes("dispenser.registered")
    sample = (
        '{"dispenser": "AB1234563", "dea": "AB1234563", "name": "EXAMPLE PHARMACY", "dispenser_kind": "pharmacy", '
        '"contact_email": "pharmacy@example.org", "further_contacts": ["robin@example.org"]}'
    )

    reopens: bool = False


class DispenserSenderDecided(AboutDispenser):
    """One broker user may report for a dispenser from now on, or no longer (rule 61)."""

    refusals = codes(sender_unknown=("No broker user of this name may send records.", "Check the name."))
    sample = '{"dispenser": "AB1234563", "sender": "gateway", "is_allowed": true}'

    sender: ShortLine
    is_allowed: bool


class DispenserSenderContactSet(_OfRegister):
    """An address gets the reports on a sender's files that would reach nobody else (rule 47).

    Without ``contact_email``, the sender has no such address any more.
    """

    about = "sender"
    refusals = codes("own_contact")
    sample = '{"sender": "gateway", "contact_email": "files@example.org"}'

    sender: ShortLine
    contact_email: OrBlank[Email] = None


Problem = Literal["records", "failed_file", "missing_days"]
"""What an open error is about: rejected records, a file that failed completely, or overdue days that were skipped."""


class ErrorsOfFile(Part):
    """The open errors of one pharmacy in one file, as the list ``uncorrected_files`` names them.

    Without ``problem``, all of them are meant.
    """

    file: Annotated[int, Field(ge=1, lt=1 << 62)]
    number: Annotated[str, StringConstraints(max_length=60, pattern=r"^[\x20-\x7e]*$")]
    problem: Problem | None = None


class DispenserErrorsClosed(_OfRegister):
    """Records in error need no correction any more (rule 47). They stay out of all histories.

    This also ends the reminders of a failed file or of missing days, but patient reports keep naming those days. With
    ``nothing_dispensed``, the message instead records a zero report for the missing days, even if their reminders have ended.
    """

    about = ""
    refusals = codes("no_open_errors")
    sample = (
        '{"administrator": "admin@example.org", "errors": [{"file": 4711, "number": "AB1234563"}], '
        '"reason": "Called the pharmacy. The records were tests."}'
    )

    errors: Annotated[tuple[ErrorsOfFile, ...], Items(50, least=1)]
    reason: Prose
    nothing_dispensed: bool | None = None


class DispenserErrorDismissed(Message):
    """A pharmacy's contact confirms that a rejected record was not dispensed, which closes its error (rule 47).

    ``error_id`` comes from the list ``open_errors``. No stored record changes.
    """

    about = ""
    rights = allow(contact="contact")
    refusals = codes("account_not_active", "no_open_errors")
    sample = '{"contact": "pharmacy@example.org", "error_id": 4711}'

    contact: Email
    error_id: Annotated[int, Field(ge=1, lt=1 << 62)]


class DispenserExemptionDeclared(AboutDispenser):
    """A dispenser does not have to report for some time (rule 43).

    Both days belong to the exemption. Without ``to_on`` it lasts until it is ended. ``temporarily_closed`` needs ``to_on``,
    and makes no record exempt.
    """

    events = publishes("dispenser.exemption_declared")

    exemption: Excused
    from_on: Day
    to_on: OrBlank[Day] = None

    @model_validator(mode="after")
    def _ends_after_it_begins(self) -> DispenserExemptionDeclared:
        if self.to_on is not None and self.to_on < self.from_on:
            raise ValueError("ends before it begins (to_on, from_on)")
        if self.to_on is None and self.exemption == "temporarily_closed":
            raise ValueError("a temporary closing needs its last day (to_on)")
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

    Reports are expected up to that day. Later reports are still stored. With ``stops_reminders``, nobody is asked for the
    missing ones any more. Only an ``administrator`` can correct a closing day that has passed.
    """

    refusals = codes("closed_before", "in_the_future")
    events = publishes("dispenser.closed")

    closed_on: Day
    stops_reminders: bool = False

"""The messages of a story. The system and the model get the same list."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import date, datetime
from typing import Literal, get_args

from messages.message import Message

Sender = Literal["portal", "gateway", "chain", "stranger"]
"""Broker users: the portal, the pharmacies' gateway, a chain's own gateway, and somebody who may hardly send anything."""

SENDERS: tuple[Sender, ...] = get_args(Sender)

Link = Literal["", "newest", "wrong"]
"""Which link's secret comes back: the newest that was mailed, or one that nobody mailed."""


@dataclass(frozen=True, slots=True)
class Line:
    """One record as its dispenser means it. ``is_good`` is false if a check must refuse it."""

    dispenser: str
    prescription: str
    patient: str
    prescriber: str
    written_on: date
    filled_on: date
    days: int
    ndc: str
    quantity: str = "30"
    status: Literal["new", "revise", "void"] = "new"
    is_good: bool = True

    @property
    def key(self) -> tuple[str, str, date, str]:
        """Return what makes two records the same (rule 48). Fill number and partial fill are always 0 here."""
        return self.dispenser, self.prescription, self.filled_on, self.quantity


@dataclass(frozen=True, slots=True)
class Submission:
    """The meaning of a submission: records, a period without any, or the withdrawal of a whole transaction."""

    transaction: str
    dispenser: str
    made_at: datetime
    lines: tuple[Line, ...] = ()
    zero: tuple[date, date] | None = None
    voids_transaction: bool = False
    is_broken: bool = False
    """The file fails. Its ``lines`` are those that can be read, and it has none if it is not an ASAP file."""


@dataclass(frozen=True, slots=True)
class SentMessage:
    """One message of the story. Its secrets are in clear here, for the model and for the search at the end."""

    at: datetime
    message_id: str
    message: Message | None
    """None: a body that no reader understands."""
    sender: Sender = "portal"
    password: str = field(default="", repr=False)
    secrets: Mapping[str, str] = field(default_factory=dict, repr=False)
    """Other secrets to seal, by field name."""
    link: Link = ""
    link_of: str = ""
    """PatientLookup link: the registration's id, or the address that it was mailed to."""
    handed: Submission | None = None
    patient: str = ""
    same_as: tuple[str, ...] = ()
    """Who else is this patient, or is no more; the stage puts the ids there that earlier answers told."""
    times: int = 1
    kind: str = ""
    """The routing key, where the message does not tell."""

    @property
    def sent_kind(self) -> str:
        return self.kind or (self.message.kind if self.message is not None else "")

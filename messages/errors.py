"""All errors of this system.

* ``Permanent``: The message is refused if its sender is known. Otherwise it becomes a dead letter. The sender learns why.
    * ``Malformed``: The body does not match its content type.
    * ``UnknownKind``: There is no kind with this name.
    * ``Invalid``: A field does not fit the kind.
    * ``NotAuthorised``: This sender may not send this (rule 61).
    * ``RecipientRefused``: The mail server refuses this address for good.
* ``Transient``: We wait and try again. No message becomes a dead letter.
    * ``StoreAway``: The database is down, locked, full or restarting.
        * ``StoreTooSlow``: It answers, but a statement took too long. A message that repeats this alone has failed.
        * ``StoreFull``: Its disk has no space left.
    * ``BrokerAway``: RabbitMQ is down or does not answer.
    * ``MailerMisconfigured``: The mail server refuses our login (454, 530, 535). Sending pauses.
* ``Misconfigured``: The process does not start (exit code 78).
    * ``StoreUnusable``: The database file is damaged. Running processes stop, too.

Any other exception is a bug. The message is tried again, the error is logged, and then the message becomes a dead letter.

The text of an error contains ids and field names, but never values of a message. They may be personal.
"""

from __future__ import annotations

from dataclasses import dataclass

__all__ = [
    "AuditKeyMissing",
    "BrokerAway",
    "FieldFault",
    "Invalid",
    "MailerMisconfigured",
    "Malformed",
    "Misconfigured",
    "NotAuthorised",
    "Permanent",
    "PmpError",
    "RecipientRefused",
    "StoreAway",
    "StoreFull",
    "StoreTooSlow",
    "StoreUnusable",
    "Transient",
    "Unanswered",
    "UnknownKind",
]


@dataclass(frozen=True, slots=True)
class FieldFault:
    """Describe one field at fault: its path (``applicant.email``), a fixed code, and a sentence without the value."""

    field: str
    code: str
    text: str


class PmpError(Exception):
    """The base class of all errors that this system raises on purpose."""


class Permanent(PmpError):
    """A new attempt cannot help. The message is refused if its sender is known, otherwise it becomes a dead letter.

    Args:
        code: For programs, such as ``unknown_kind``. It never changes.
        text: One sentence for a person, without values.
        field: The path of the field at fault (``applicant.email``). None if it is the whole message.
    """

    code = "permanent"
    faults: tuple[FieldFault, ...] = ()

    def __init__(self, text: str, *, field: str | None = None, code: str | None = None) -> None:
        super().__init__(text)
        self.text = text
        self.field = field
        if code is not None:
            self.code = code


class Malformed(Permanent):
    """The body does not match its content type."""

    code = "malformed"


class UnknownKind(Permanent):
    """There is no kind with this name."""

    code = "unknown_kind"


class Invalid(Permanent):
    """The message does not fit its kind. ``faults`` lists all fields at fault, without values."""

    code = "invalid"

    def __init__(self, text: str, *, faults: tuple[FieldFault, ...] = (), field: str | None = None) -> None:
        super().__init__(text, field=field or (faults[0].field if faults else None))
        self.faults = faults


class NotAuthorised(Permanent):
    """The sender may not send this kind, or not for this dispenser (rule 61)."""

    code = "not_authorised"


class RecipientRefused(Permanent):
    """The mail server refused the address for good (5yz), or the address is not possible."""

    code = "recipient_refused"


class Transient(PmpError):
    """A service is away. Wait and try again. No message becomes a dead letter because of it."""


class StoreAway(Transient):
    """The database cannot run a transaction now."""


class StoreTooSlow(StoreAway):
    """The database answers, but a statement took too long, and not because of a lock. The work itself may be the cause."""


class StoreFull(StoreAway):
    """The disk of the database has no space left."""


class AuditKeyMissing(StoreAway):
    """The database works, but this process lacks the audit trail's current key. Messages wait until it has the key."""


class BrokerAway(Transient):
    """RabbitMQ cannot be reached, or did not confirm in time."""


class Unanswered(BrokerAway):
    """RabbitMQ has confirmed a message, but the workers' answer did not come in time."""


class MailerMisconfigured(Transient):
    """The mail server refuses our login or TLS. Sending pauses, and no attempt is counted."""


class Misconfigured(PmpError):
    """The process cannot start. The text says which setting or which part of the broker is wrong."""


class StoreUnusable(Misconfigured):
    """The database file is damaged or not a database. Waiting does not help, so every process stops."""

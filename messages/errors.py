"""Define all exceptions that this system raises on purpose.

* ``Permanent``: A retry cannot help. The message is rejected with the reason, or dead-lettered if its sender is unknown.
    * ``Malformed``: The body does not match its content type.
    * ``UnknownKind``: There is no message type with this name.
    * ``Invalid``: A field fails validation.
    * ``NotAuthorised``: This sender may not send this message (rule 61 in docs/rules.md).
    * ``RecipientRefused``: The mail server permanently rejects this address.
* ``Transient``: A service is unavailable. The work is retried later, and no message is dead-lettered.
    * ``StoreAway``: The database is down, locked, full or restarting.
        * ``StoreTooSlow``: A statement timed out. A message that does so again when it runs alone counts as failed.
        * ``StoreFull``: The database's disk is full.
        * ``AuditKeyMissing``: This process lacks the audit trail's current key.
    * ``BrokerAway``: RabbitMQ is down or does not respond.
        * ``Unanswered``: No reply to a message arrived in time.
    * ``MailerMisconfigured``: The mail server rejects our login (454, 530, 535). Sending pauses.
* ``Misconfigured``: The process cannot start (exit code 78).
    * ``StoreUnusable``: The database file is damaged. Running processes stop, too.

Any other exception is a bug. The message is retried, the error is logged, and then the message is dead-lettered.

An error's text contains IDs and field names, but never values from a message, because they may be personal data.
"""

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
    """A validation error: the field's path (``applicant.email``), a stable code, and a text that omits the value."""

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
        field: The path of the invalid field (``applicant.email``). None if it is the whole message.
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
    """There is no message type with this name."""

    code = "unknown_kind"


class Invalid(Permanent):
    """The message fails validation. ``faults`` lists every invalid field, without its value."""

    code = "invalid"

    def __init__(self, text: str, *, faults: tuple[FieldFault, ...] = (), field: str | None = None) -> None:
        super().__init__(text, field=field or (faults[0].field if faults else None))
        self.faults = faults


class NotAuthorised(Permanent):
    """The sender may not send this kind, or not for this dispenser (rule 61)."""

    code = "not_authorised"


class RecipientRefused(Permanent):
    """The mail server permanently rejected the address (5xx), or the address is invalid."""

    code = "recipient_refused"


class Transient(PmpError):
    """A service is unavailable. The work is retried later, and no message is dead-lettered because of it."""


class StoreAway(Transient):
    """The database cannot run a transaction now."""


class StoreTooSlow(StoreAway):
    """The database responds, but a statement took too long, and not because of a lock. The work itself may be the cause."""


class StoreFull(StoreAway):
    """The disk of the database has no space left."""


class AuditKeyMissing(StoreAway):
    """The database works, but this process lacks the audit trail's current key. Messages wait until it has the key."""


class BrokerAway(Transient):
    """RabbitMQ cannot be reached, or did not confirm in time.

    If a message was being published, it may have arrived. Resend it with the same ``message_id``, which this error has.
    """

    def __init__(self, *args: object, message_id: str | None = None) -> None:
        super().__init__(*args)
        self.message_id = message_id


class Unanswered(BrokerAway):
    """RabbitMQ confirmed a message, but the workers' reply did not arrive in time."""


class MailerMisconfigured(Transient):
    """The mail server refuses our login or TLS. Sending pauses, and no attempt is counted."""


class Misconfigured(PmpError):
    """The process cannot start. The text says which setting or which part of the broker is wrong."""


class StoreUnusable(Misconfigured):
    """The database file is damaged or not a database. Waiting does not help, so every process stops."""

"""The outcome of a message. A handler returns ``Done``, or raises ``Refuse`` or ``Defer``. Neither is an error."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from pydantic import JsonValue

from messages.answer import Accepted
from messages.errors import FieldFault


@dataclass(frozen=True, slots=True)
class Done:
    """The message took effect."""

    result: Mapping[str, JsonValue] | None = None
    """The data for the reply, if the sender requested one."""
    provides: tuple[str, ...] = field(default=(), compare=False)
    """The prerequisites that this message has created. Deferred messages that wait for them become due immediately."""
    record: str = field(default="", compare=False)
    """The id of the affected record for the audit trail, if the message itself does not name it."""
    status: Accepted = "accepted"
    code: str | None = None
    text: str | None = None
    """``code`` and ``text`` tell the sender about any part that did not take effect."""


@dataclass
class Refuse(Exception):
    """A business rule rejects the message. The sender gets the code, the text and the field. This is not a dead letter."""

    code: str
    text: str
    field: str | None = None
    faults: tuple[FieldFault, ...] = ()
    """The validation errors of individual fields."""
    keeps_writes: bool = False
    """Whether the handler's writes are kept. Otherwise a handler must not write anything before it refuses. Some refusals have an
    effect: a failed login is counted (rule 37), and a refused query is recorded (rule 24)."""
    result: Mapping[str, JsonValue] | None = None
    """Additional machine-readable values for the reply."""
    superseded_by: int | None = None
    """The inbox number of a later message that the handler itself has found to take precedence."""


@dataclass
class Defer(Exception):
    """A prerequisite does not exist yet. The message waits in the store, and becomes a dead letter if it waits too long.

    ``waits_for`` names the prerequisite if it is not the message's own ``prerequisite``. Messages that wait for such a one have
    no order among themselves.
    """

    code: str
    text: str
    waits_for: str | None = None


Outcome = Done | Refuse | Defer
DONE = Done()

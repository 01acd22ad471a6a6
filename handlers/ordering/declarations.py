"""Let each message type declare which values and links it decides.

A message can run late, for example when an operator replays a dead letter. If a later message has decided the same *subject* by
then, that decision *supersedes* this one, which is not applied. For example, an old change of address must not undo a newer one.

The modules beside this one have the declarations. A test fails for a message type that has none.
"""

from collections.abc import AsyncIterator, Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from messages.errors import Misconfigured
from messages.message import Message
from store.messaging.decisions import StoredDecision, Subject

NO_WITHDRAWAL: Final = 0
"""The severity of a decision that takes no access away."""
WITHDRAWAL: Final = 1
"""The severity of a withdrawal of access that has no degrees."""


@dataclass(frozen=True, slots=True)
class Decision:
    """What a message says about one value or link."""

    subject: Subject
    severity: int = NO_WITHDRAWAL
    """How much access it takes away. A withdrawal gives way only to a more severe one, or to a ``NO_WITHDRAWAL``."""
    leave_out: Callable[[Any], Message] | None = field(default=None, kw_only=True)
    """Returns the message without this decision. If a superseded decision has no such function, the message is rejected."""
    row: int | None = field(default=None, kw_only=True)
    """Its position in a batch of an import. Only that row is rejected."""
    despite: str = field(default="", kw_only=True)
    """The error code that means "this is already so". A message that is rejected with it still supersedes earlier ones.

    For example, a supervisor removes a delegate who is missing only because the message that added her has failed.
    """
    outlasts: str = field(default="", kw_only=True)
    """A message type whose withdrawal does not supersede this one although it is more severe, because both have an effect."""
    can_supersede: bool = field(default=True, kw_only=True)
    """Whether it counts against earlier messages."""
    can_be_superseded: bool = field(default=True, kw_only=True)
    """Whether later messages count against it."""

    @classmethod
    def precondition(cls, subject: Subject) -> Decision:
        """Declare a subject on which the message only relies. A later decision stops the message, which itself stops none."""
        return cls(subject, can_supersede=False)

    @classmethod
    def unconditional(cls, subject: Subject, *, severity: int = NO_WITHDRAWAL, despite: str = "") -> Decision:
        """Declare a decision that applies however late it runs, and that stops earlier messages."""
        return cls(subject, severity, despite=despite, can_be_superseded=False)

    @property
    def is_withdrawal(self) -> bool:
        """Return whether it takes access away."""
        return self.severity > NO_WITHDRAWAL

    def gives_way_to(self, later: StoredDecision) -> bool:
        """Return whether a later decision on the same subject supersedes this one.

        A later grant always does. A later withdrawal does only if it is more severe: a replayed revocation still applies after
        a suspension, but not the other way around.
        """
        if not later.is_withdrawal:
            return True
        return later.severity > self.severity and later.kind != self.outlasts


ADDITION: Final = Decision(Subject("", ""), can_supersede=False, can_be_superseded=False)
"""Stands for a part of a message that only adds something. Nothing supersedes it, so the message always has a part to apply."""

ListDecisions = Callable[[Any], AsyncIterator[Decision]]
"""Takes a message's context before its handler runs. It only reads, and yields nothing about a record that is missing."""

declared: dict[str, ListDecisions] = {}
"""The function of each message type that decides something. It is complete once ``handlers()`` was called."""


def decides[F: ListDecisions](*models: type[Message]) -> Callable[[F], F]:
    """Register a function that yields the decisions of these message types.

    Raises:
        Misconfigured: a message type has two such functions.
    """

    def register(function: F) -> F:
        for model in models:
            if declared.setdefault(model.kind, function) is not function:
                raise Misconfigured(f"{model.kind} declares its decisions twice.")
        return function

    return register


def replacing(values: Mapping[str, object]) -> Callable[[Message], Message]:
    """Return a ``leave_out`` function that gives fields the values with which they change nothing."""
    return lambda message: message.model_copy(update=values)


def without(name: str, item: object) -> Callable[[Message], Message]:
    """Return a ``leave_out`` function that removes an item from a list field."""

    def remove_item(message: Message) -> Message:
        remaining = tuple(other for other in getattr(message, name) if other != item)
        return message.model_copy(update={name: remaining})

    return remove_item

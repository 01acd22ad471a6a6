"""One try to handle messages, and the decision about a message that failed or must wait."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from handlers.outcomes import Defer, Refuse
from handlers.program.policy import Policy
from messages.envelope import Envelope
from messages.errors import Permanent, StoreUnusable, Transient
from messages.message import Message, is_private
from store.contract import Conflict
from store.messaging.backlog import Turn
from store.messaging.dead_letters import Origin, Reason
from store.messaging.deferred import CHECK_AGAIN, Deferred
from store.operations.overview import RETRIED
from workers.consumer.sources import BacklogTurn, DeferredRow, Redelivery, Source
from workers.infrastructure.logs import place_of

SERVICE_AWAY = (Transient, StoreUnusable)
"""Errors that no message caused. A service is away, or the database is damaged."""

LOST_ATTEMPTS_MAX = 3
"""A message is a dead letter after the process has ended during so many of its attempts. This is less than the broker's delivery
limit of 10, so the sender gets our answer."""


@dataclass(frozen=True, slots=True)
class Attempt:
    """One try to handle messages. New messages share an attempt. A redelivered or deferred message has its own."""

    envelopes: Sequence[Envelope]
    received_at: datetime
    """When the messages first arrived. Deadlines count from it."""
    number: int = 1
    """How many attempts the message had, with this one."""
    is_counted: bool = False
    """Whether the number is stored. It is deleted with the outcome."""
    deferred: Deferred | None = None
    """The message as it waited in the store."""
    turn: Turn | None = None
    """The messages as they waited in the backlog."""
    source: Source = field(init=False, compare=False, repr=False)

    def __post_init__(self) -> None:
        if self.deferred is not None:
            source: Source = DeferredRow(self.deferred)
        elif self.turn is not None:
            source = BacklogTurn(self.turn)
        else:
            source = Redelivery(lost_attempts=self.number - 1) if self.is_counted else Source()
        object.__setattr__(self, "source", source)

    def received_at_of(self, envelope: Envelope) -> datetime:
        """Return when one of the messages first arrived. Those of a turn arrived on one day, but not together."""
        return self.source.received_at_of(envelope.key) or self.received_at

    @property
    def sent_times(self) -> list[datetime | None]:
        """Return when the messages were sent, for the metric of waits. Only their first outcome counts there."""
        return [envelope.sent_at for envelope in self.envelopes] if self.source.is_first_outcome else []

    @property
    def failures(self) -> int:
        """Return how many attempts in a row have failed if this one fails. Waiting for a prerequisite is no failure."""
        return self.number if self.source.follows_failure else 1

    @property
    def gives_up_at(self) -> datetime | None:
        """Return when the message stops waiting, if it has waited before."""
        return self.source.gives_up_at

    @property
    def is_sender_informed(self) -> bool:
        """Return whether the sender knows already that the message waits."""
        return not self.source.follows_failure


@dataclass(frozen=True, slots=True)
class Wait:
    """The message waits in the store until ``due_at``. After ``gives_up_at`` it becomes a dead letter.

    ``waits_for`` and ``is_ordered`` have the same meaning as in ``store.messaging.deferred.put``.
    """

    code: str
    text: str
    due_at: datetime
    gives_up_at: datetime
    attempts: int = 1
    waits_for: str | None = None
    is_ordered: bool = False
    place: str = ""
    """The line of our code that failed."""

    @property
    def is_retry(self) -> bool:
        """Return whether an attempt failed. Then the next one comes soon, and the sender gets no interim answer."""
        return self.code in RETRIED


@dataclass(frozen=True, slots=True)
class Dead:
    """The message becomes a dead letter."""

    reason: Reason
    attempts: int = 1
    origin: Origin = "process"


class PreparedMessage(NamedTuple):
    """A message that is ready for its transaction."""

    envelope: Envelope
    message: Message | None = None
    """The decoded message. None if it cannot be read, or if its handler failed before."""
    prepared: Any = None
    """The result of the handler's ``prepare`` function."""
    decision: Refuse | Wait | Dead | None = None
    """The outcome, if it is already known. Then no handler runs."""


def reason_of(error: Permanent) -> Reason:
    """Return the reason for a dead letter."""
    return Reason(error.code, error.text, error.field, error.faults, is_senders_mistake=True)


def if_poison(attempt: Attempt) -> Dead | None:
    """Return the decision about a message that has ended the process too often, and None for any other."""
    lost = attempt.source.lost_attempts
    return after_lost_attempts(lost) if lost >= LOST_ATTEMPTS_MAX else None


def after_lost_attempts(attempts: int) -> Dead:
    """Return the decision about a message that ended the process in each attempt."""
    return Dead(Reason("ends_the_process", f"The process ended during each of {attempts} attempts."), attempts)


def after_failure(error: Exception, attempt: Attempt, now: datetime, policy: Policy) -> Wait | Dead:
    """Decide about a message whose attempt failed.

    A permanent error makes a dead letter at once. Any other error is a bug or a conflict. Then the message is tried again after
    growing pauses. At the end it is a dead letter. A question about a patient never waits in the store (rule 111).
    """
    assert not isinstance(error, SERVICE_AWAY)
    failures = attempt.failures
    if isinstance(error, Permanent):
        return Dead(reason_of(error), failures)
    code = "conflict" if isinstance(error, Conflict) else "handler_failed"
    if is_private(attempt.envelopes[0].kind):
        text = f"Handling failed with {type(error).__name__}. Ask again with a new message_id."
        return Dead(Reason(code, text, place=place_of(error)), failures)
    if failures >= policy.retry_attempts_max:
        text = f"Handling failed {failures} times, last with {type(error).__name__}."
        return Dead(Reason(code, text, place=place_of(error)), failures)
    return Wait(
        code,
        f"Handling failed with {type(error).__name__}.",
        due_at=now + timedelta(seconds=policy.retry_seconds * 4 ** (failures - 1)),
        gives_up_at=attempt.gives_up_at or now + timedelta(days=policy.defer_days),
        attempts=failures,
        waits_for=attempt.source.waits_for,
        is_ordered=attempt.source.is_ordered,
        place=place_of(error),
    )


def after_defer(
    outcome: Defer, prerequisite: str | None, attempt: Attempt, now: datetime, policy: Policy
) -> Wait | Dead:
    """Decide about a message whose prerequisite is missing. Each pause is longer, and at the end it is a dead letter."""
    gives_up_at = attempt.gives_up_at or now + timedelta(days=policy.defer_days)
    if now >= gives_up_at:
        text = f"{outcome.text} It did not arrive by {gives_up_at:%Y-%m-%d %H:%M} UTC."
        return Dead(Reason(outcome.code, text), attempt.number)
    pause = timedelta(seconds=min(policy.defer_seconds * 2 ** max(attempt.number - 1, 0), 6 * 3600))
    return Wait(
        outcome.code,
        outcome.text,
        due_at=min(now + pause, gives_up_at),
        gives_up_at=gives_up_at,
        attempts=attempt.number,
        waits_for=outcome.waits_for or prerequisite,
        is_ordered=outcome.waits_for is None and prerequisite is not None,
    )


def behind_others(prerequisite: str, now: datetime, policy: Policy) -> Wait:
    """Let a message wait behind earlier ones with the same prerequisite. It is due when they are gone."""
    text = "Earlier messages wait for the same prerequisite."
    gives_up_at = now + timedelta(days=policy.defer_days)
    return Wait("in_line", text, now + CHECK_AGAIN, gives_up_at, waits_for=prerequisite, is_ordered=True)

"""Log each message that failed or was rejected, so that an operator can find it by its ID.

A line has no error text or field name, because both can repeat what the sender wrote. `pmp trace` shows them. The
exception is the text of a ``Conflict``, which names only the constraint.
"""

import asyncio
import shlex
from collections import Counter
from collections.abc import Iterable
from typing import Final, Literal, NamedTuple

import structlog

from handlers.operations.operator_alerts import sanitize_kind
from messages.envelope import Envelope
from store.contract import Conflict
from workers.infrastructure.logs import find_code_location, find_statement, list_frames

log = structlog.get_logger("pmp.process")

_LINES_MAX: Final = 60
"""The most lines of one event and one sender in a window. A flood then hides neither other events nor other senders."""
_WINDOW_SECONDS: Final = 60.0

_Event = Literal[
    "message_rejected",
    "message_invalid",
    "dead_letter",
    "handler_failed",
    "request_invalid",
    "not_published",
    "mail_not_sent",
    "mail_failed",
]
_LIST_COMMANDS: Final[dict[_Event, str]] = {
    "message_rejected": "pmp messages --state refused",
    "message_invalid": "pmp dead-letters list --state refused",
    "dead_letter": "pmp dead-letters list",
    "handler_failed": "pmp messages",
}
_ASK_SENDER: Final = "Nothing was stored. Ask the sender for the HTTP response, which has the reason."


class Rejection(NamedTuple):
    """A message that was answered with an error."""

    event: Literal["message_rejected", "message_invalid", "dead_letter"]
    """A business rule rejected the message, its sender must correct it, or it needs an operator."""
    envelope: Envelope
    code: str


class FailureLog:
    """Writes one line for each failure, up to a rate, and counts the rest."""

    def __init__(self) -> None:
        self._counts = Counter[tuple[_Event, str]]()
        """The failures in the current window, by event and sender."""

    def log_rejections(self, rejections: Iterable[Rejection]) -> None:
        """Log committed rejections. Those of business rules, such as a wrong password, are routine, and are no warnings."""
        for event, envelope, code in rejections:
            if not self.admit(event, envelope.sender):
                continue
            if event == "message_rejected":
                _describe(envelope).info(event, code=code)
            else:
                next_step = f"Run `{_LIST_COMMANDS[event]}` to see the reason."
                _describe(envelope).warning(event, code=code, next_step=next_step)

    def log_invalid_request(self, envelope: Envelope, code: str) -> None:
        """Log a message that the HTTP API rejected before publishing it. This line is its only trace."""
        if self.admit("request_invalid", envelope.sender):
            _describe(envelope).warning("request_invalid", code=code, next_step=_ASK_SENDER)

    def log_crash(self, envelope: Envelope, error: Exception) -> None:
        """Log an attempt that raised an error. The text of any error but a ``Conflict`` may contain the message's values."""
        if not self.admit("handler_failed", envelope.sender):
            return
        _describe(envelope).error(
            "handler_failed",
            error=type(error).__name__,
            location=find_code_location(error),
            statement=find_statement(error),
            reason=str(error) if isinstance(error, Conflict) else None,
            where=list_frames(error),
        )

    def end_window(self) -> None:
        """Log how many lines were omitted, with the command that lists their messages, and begin to count anew."""
        for (event, sender), count in self._counts.items():
            if count > _LINES_MAX:
                next_step = _advise_on_omitted(event, sender)
                log.warning(
                    "lines_omitted", outcome=event, sender=sender, messages=count - _LINES_MAX, next_step=next_step
                )
        self._counts.clear()

    def admit(self, event: _Event, sender: str) -> bool:
        """Count a failure, and return whether it gets a line of its own."""
        if not self._counts:
            asyncio.get_running_loop().call_later(_WINDOW_SECONDS, self.end_window)
        self._counts[event, sender] += 1
        return self._counts[event, sender] <= _LINES_MAX


def _advise_on_omitted(event: _Event, sender: str) -> str:
    if event == "request_invalid":
        return _ASK_SENDER
    if event in ("mail_not_sent", "mail_failed"):
        return "Run `pmp outbox list` to list the emails."
    if event == "not_published":
        return (
            "Run `pmp outbox list --state refused` to list them. Replies with personal data are not stored or listed."
        )
    return f"Run `{_LIST_COMMANDS[event]} --sender {shlex.quote(sender)}` to list the messages."


def _describe(envelope: Envelope) -> structlog.typing.FilteringBoundLogger:
    """Return a logger whose lines name the message, by the ID that its sender knows."""
    message_id = envelope.own_id or envelope.message_id
    described: structlog.typing.FilteringBoundLogger = log.bind(
        message_id=message_id, kind=sanitize_kind(envelope.kind), sender=envelope.sender
    )
    return described

"""Define the answer to a message. Senders that set ``reply_to`` get it.

``Status`` is the only word for the outcome. The answer, ``pmp submit``, ``pmp check``, ``pmp submissions list`` and the e-mail
report all show it.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Literal

from pydantic import BaseModel, ConfigDict, JsonValue

__all__ = ["ANSWER_KIND", "Accepted", "Answer", "AnsweredField", "Status", "status_of"]

ANSWER_KIND = "pmp.answer"

Accepted = Literal["accepted", "partly_accepted"]
Status = Literal[Accepted, "refused", "waiting", "failed"]
"""The outcome of a message.

accepted: all of it took effect, or it is a test file without errors.
partly_accepted: some of it took effect. ``result`` says what did not, and why.
refused: nothing of it took effect. The sender can correct it and send it again, as a new message.
waiting: something that it needs is missing. It waits until ``until`` at the latest. The final answer follows.
failed: it could not be processed. It is a dead letter, and an operator must act.
"""


def status_of(parts: int, in_error: int) -> Status:
    """Return the status of a message from the number of its parts and of those in error."""
    if not in_error:
        return "accepted"
    return "partly_accepted" if in_error < parts else "refused"


class AnsweredField(BaseModel):
    """Name a field with an error, without its value."""

    model_config = ConfigDict(frozen=True)

    field: str
    code: str
    text: str


class Answer(BaseModel):
    """Tell the sender the outcome of one message. It is sent after the commit.

    ``correlation_id`` is the ``message_id`` of the message. ``code`` is for programs and never changes. ``text`` is for people.
    ``result`` depends on the kind. An interim answer and the final one have the same ``correlation_id`` and different ids.
    """

    model_config = ConfigDict(frozen=True)

    status: Status
    message_id: str
    kind: str
    code: str | None = None
    field: str | None = None
    text: str | None = None
    until: datetime | None = None
    faults: tuple[AnsweredField, ...] = ()
    result: Mapping[str, JsonValue] | None = None

    @property
    def is_final(self) -> bool:
        """Return whether this is the last answer to the message."""
        return self.status != "waiting"

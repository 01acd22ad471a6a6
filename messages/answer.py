"""Define the reply to a message. A sender receives it if it sets ``reply_to``.

``Status`` is the only vocabulary for outcomes. The reply, ``pmp submit``, ``pmp check``, ``pmp submissions list`` and the
emailed file status report all show it.
"""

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
refused: none of it took effect. The sender can correct it and send it again as a new message.
waiting: a prerequisite is missing. The final reply follows, by ``until`` at the latest.
failed: it could not be processed and was dead-lettered. An operator must act.
"""


def status_of(parts: int, in_error: int) -> Status:
    """Return the status of a message that has ``parts`` items, such as records, of which ``in_error`` were rejected."""
    if not in_error:
        return "accepted"
    return "partly_accepted" if in_error < parts else "refused"


class AnsweredField(BaseModel):
    """A validation error in one field. It never includes the field's value."""

    model_config = ConfigDict(frozen=True)

    field: str
    code: str
    text: str


class Answer(BaseModel):
    """The outcome of one message. It is sent after the transaction has committed.

    ``correlation_id`` is the ``message_id`` of the original message. ``code`` is a stable error code, and ``text`` is for
    display. ``result`` depends on the message type. An interim reply and the final one have the same ``correlation_id``
    but different IDs.
    """

    model_config = ConfigDict(frozen=True)

    status: Status
    message_id: str
    # The type of the original message. The HTTP API leaves it empty in the replies that it builds itself.
    kind: str
    code: str | None = None
    field: str | None = None
    text: str | None = None
    until: datetime | None = None
    faults: tuple[AnsweredField, ...] = ()
    result: Mapping[str, JsonValue] | None = None

    @property
    def is_final(self) -> bool:
        """Return whether this is the final reply to the message."""
        return self.status != "waiting"

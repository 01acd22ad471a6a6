"""Ask for patients' histories and for lists as a portal does, and open the encrypted answers (rules 80–93, 108)."""

from __future__ import annotations

import secrets
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, TypeVar

from handlers.history.sealing import make_key, open_sealed, public_part
from messages.answer import Answer
from messages.errors import Malformed, Permanent
from messages.history import AnswerKey, Criteria, HistoryPersonChosen, HistoryReportReopened, HistoryRequested
from messages.history_report import HistoryAnswer
from messages.list import ListPage
from messages.message import Message
from workers.client import Publisher, new_message_id

__all__ = ["A", "HistoryClient", "NotAnswered", "ask_privately"]

A = TypeVar("A", HistoryAnswer, ListPage)

_SECONDS = 30.0
"""The workers answer within a second, and an answer expires after 30 seconds (rule 110)."""


class NotAnswered(Permanent):
    """The question was refused, or it waits. ``answer`` says why."""

    def __init__(self, answer: Answer) -> None:
        super().__init__(answer.text or "There is no report.", field=answer.field, code=answer.code)
        self.answer = answer


@dataclass(frozen=True, slots=True)
class HistoryClient:
    """One request of one account. Each message has a new key, which opens its answer only."""

    publisher: Publisher
    account: str
    request_id: str = field(default_factory=lambda: f"request-{secrets.token_hex(8)}")

    async def request(self, patient: Criteria, **facts: Any) -> HistoryAnswer:
        """Ask for a current patient. ``facts`` has further fields of the request, such as ``on_behalf_of``.

        Raises:
            NotAnswered: there is no encrypted answer.
        """
        return await self.ask(HistoryRequested, is_current_patient=True, patient=patient, **facts)

    async def choose(self, numbers: Sequence[int]) -> HistoryAnswer:
        """Ask for the report of persons on the list that answered the request.

        Raises:
            NotAnswered: there is no encrypted answer.
        """
        return await self.ask(HistoryPersonChosen, persons=tuple(numbers))

    async def ask(self, kind: type[Message], **fields: Any) -> HistoryAnswer:
        """Send a message about this request with a new key, and open the answer.

        Raises:
            NotAnswered: there is no encrypted answer.
        """
        about = {"request_id": self.request_id, "requester": self.account}
        opened = await ask_privately(self.publisher, kind, HistoryAnswer, **about | fields)
        if opened.request_id != self.request_id:
            raise _another()
        return opened


async def ask_privately(publisher: Publisher, kind: type[Message], answers: type[A], **fields: Any) -> A:
    """Send a message with a new key, and return the opened answer.

    Raises:
        NotAnswered: there is no encrypted answer.
        Malformed: the answer belongs to another question.
    """
    key, message_id = make_key(), new_message_id()
    message = kind.model_validate(fields | {"answer_key": AnswerKey.model_validate(public_part(key))})
    answer = await publisher.ask(message, message_id=message_id, timeout_seconds=_SECONDS)
    sealed = (answer.result or {}).get("sealed")
    if not isinstance(sealed, str):
        raise NotAnswered(answer)
    opened = answers.model_validate_json(open_sealed(sealed, key))
    if isinstance(message, HistoryReportReopened):  # The answer is as it was, so it names the first message (rule 112).
        is_ours = getattr(opened, "request_id", None) == message.request_id
    else:
        is_ours = opened.message_id == message_id
    if not is_ours:
        raise _another()
    return opened


def _another() -> Malformed:
    return Malformed("This is the answer to another question.")  # anyone can encrypt to a public key

"""Request patient reports and lists as a portal does, and decrypt the replies (rules 80–93, 108).

Each message carries a new public key (``answer_key``). The workers encrypt the reply to it, and only this client can decrypt it.
"""

import secrets
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from messages.answer import Answer
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.errors import Malformed
from messages.history import AnswerKey, Criteria, HistoryPersonChosen, HistoryReportReopened, HistoryRequested
from messages.history_report import HistoryAnswer
from messages.list import ListPage
from messages.message import Message
from workers.client import Publisher, Rejected, new_message_id

__all__ = ["HistoryClient", "NotAnswered", "ask_privately"]


_TIMEOUT_SECONDS = 30.0
"""The workers answer within a second, and an answer expires after 30 seconds (rule 110)."""


class NotAnswered(Rejected):
    """A reply arrived without a result, because the request was refused or deferred. ``answer`` is that reply."""

    def __init__(self, answer: Answer) -> None:
        super().__init__(answer)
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
        request_fields = {"request_id": self.request_id, "requester": self.account}
        decrypted = await ask_privately(self.publisher, kind, HistoryAnswer, **request_fields | fields)
        if decrypted.request_id != self.request_id:
            raise _build_mismatch_error()
        return decrypted


async def ask_privately[A: (HistoryAnswer, ListPage)](
    publisher: Publisher, kind: type[Message], answers: type[A], **fields: Any
) -> A:
    """Send a message of the class ``kind`` with a new key, and return the decrypted reply as the model ``answers``.

    Raises:
        NotAnswered: there is no encrypted answer.
        Malformed: the answer belongs to another question.
    """
    # The key pair is used only once. The reply's field ``sealed`` is encrypted with its public half.
    private_key = make_key()
    message_id = new_message_id()
    public_key = AnswerKey.model_validate(public_part(private_key))
    message = kind.model_validate(fields | {"answer_key": public_key})
    answer = await publisher.ask(message, message_id=message_id, timeout_seconds=_TIMEOUT_SECONDS)
    ciphertext = (answer.result or {}).get("sealed")
    if not isinstance(ciphertext, str):
        raise NotAnswered(answer)
    decrypted = answers.model_validate_json(open_sealed(ciphertext, private_key))
    if isinstance(message, HistoryReportReopened):  # A stored report still names the original message (rule 112).
        matches_request = getattr(decrypted, "request_id", None) == message.request_id
    else:
        matches_request = decrypted.message_id == message_id
    if not matches_request:
        raise _build_mismatch_error()
    return decrypted


def _build_mismatch_error() -> Malformed:
    return Malformed("This reply belongs to a different request.")  # Anyone can encrypt to a public key.

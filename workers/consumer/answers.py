"""Serialize the reply to a message as JSON. The sender gets it if it has set ``reply_to``."""

from typing import Final, Literal

from pydantic_core import to_json

from handlers.outcomes import Done, Refuse
from messages.answer import ANSWER_KIND, Answer, AnsweredField
from messages.envelope import Envelope
from store.messaging.dead_letters import Reason
from store.messaging.outbox import OutgoingMessage
from workers.consumer.attempt import Wait

DISCARDED: Final = Reason(
    "discarded",
    "An operator has discarded this message. Only if it is still needed, send the current values with a new message ID.",
)


def accepted(envelope: Envelope, outcome: Done) -> str:
    """Return the reply to an accepted message.

    Nearly every message gets this reply, so it skips the ``Answer`` model. The text is the same as the model's.
    """
    reason = {"code": outcome.code, "text": outcome.text} if outcome.code else {}
    reply = {"status": outcome.status, "message_id": envelope.own_id, "kind": envelope.kind, **reason, "faults": ()}
    return to_json(reply if outcome.result is None else reply | {"result": outcome.result}).decode()


def rejected(envelope: Envelope, status: Literal["refused", "failed"], reason: Refuse | Reason) -> str:
    """Return the reply to a refused or failed message, with the reason and the invalid fields."""
    answer = Answer(
        status=status,
        message_id=envelope.own_id,
        kind=envelope.kind,
        code=reason.code,
        text=reason.text,
        field=reason.field,
        faults=tuple(AnsweredField(field=fault.field, code=fault.code, text=fault.text) for fault in reason.faults),
        result=reason.result if isinstance(reason, Refuse) else None,
    )
    return answer.model_dump_json(exclude_none=True)


def waiting(envelope: Envelope, wait: Wait) -> str:
    """Return the interim reply to a deferred message. The final reply follows later."""
    answer = Answer(
        status="waiting",
        message_id=envelope.own_id,
        kind=envelope.kind,
        code=wait.code,
        text=wait.text,
        until=wait.gives_up_at,
    )
    return answer.model_dump_json(exclude_none=True)


def finalize_stored(reply_json: str, state: str) -> str:
    """Return the reply to a message in this state. Earlier releases kept the reply ``failed`` when they discarded one."""
    if state != "discarded" or (stored := Answer.model_validate_json(reply_json)).status != "failed":
        return reply_json
    refusal = {"status": "refused", "code": DISCARDED.code, "text": DISCARDED.text}
    return stored.model_copy(update=refusal).model_dump_json(exclude_none=True)


def build_outgoing(seq: int, envelope: Envelope, reply_json: str) -> OutgoingMessage:
    """Return the outbox's entry for the reply to a message that has ``reply_to``."""
    return OutgoingMessage(
        channel="answer",
        name=ANSWER_KIND,
        destination=envelope.reply_to,
        # The payload is already serialized, so it goes in ``facts_json`` instead.
        facts={},
        seq=seq,
        correlation_id=envelope.own_id or None,  # This is the message id as the sender wrote it.
        facts_json=reply_json,
    )

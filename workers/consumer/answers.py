"""Write the answer to a message as JSON. The sender gets it if it has set ``reply_to``."""

from __future__ import annotations

from typing import Literal

from pydantic_core import to_json

from handlers.outcomes import Done, Refuse
from messages.answer import Answer, AnsweredField
from messages.envelope import Envelope
from store.messaging.dead_letters import Reason
from workers.consumer.attempt import Wait


def accepted(envelope: Envelope, outcome: Done) -> str:
    """Return the same text as ``Answer.model_dump_json``, but faster, because nearly every message gets this answer."""
    reason = {"code": outcome.code, "text": outcome.text} if outcome.code else {}
    answer = {"status": outcome.status, "message_id": envelope.own_id, "kind": envelope.kind, **reason, "faults": ()}
    return to_json(answer if outcome.result is None else answer | {"result": outcome.result}).decode()


def rejected(envelope: Envelope, status: Literal["refused", "failed"], why: Refuse | Reason) -> str:
    """Return the answer that names the reason, and the fields at fault."""
    answer = Answer(
        status=status, message_id=envelope.own_id, kind=envelope.kind, code=why.code, text=why.text, field=why.field,
        faults=tuple(AnsweredField(field=fault.field, code=fault.code, text=fault.text) for fault in why.faults),
        result=why.result if isinstance(why, Refuse) else None,
    )  # fmt: skip
    return answer.model_dump_json(exclude_none=True)


def waiting(envelope: Envelope, wait: Wait) -> str:
    """Return the interim answer. The final one follows."""
    answer = Answer(
        status="waiting", message_id=envelope.own_id, kind=envelope.kind, code=wait.code, text=wait.text,
        until=wait.gives_up_at,
    )  # fmt: skip
    return answer.model_dump_json(exclude_none=True)

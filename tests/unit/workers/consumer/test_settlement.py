"""Settlement: the answer that nearly every message gets is the model's, although the model does not write it."""

import pytest
from pydantic import JsonValue

from handlers.outcomes import Done
from messages.answer import Answer
from messages.envelope import Envelope
from workers.consumer.answers import accepted


@pytest.mark.parametrize(
    "result", [None, {"verdict": "stored"}, {"text": 'Zoë "x" \n', "none": None, "list": [1, 2.5, {}]}]
)
def test_an_accepted_answer_is_written_as_the_model_writes_it(result: dict[str, JsonValue] | None) -> None:
    """Byte for byte, so that whoever reads answers by the model reads these."""
    envelope = Envelope("m-1", "ticket.opened", "portal", b"{}")
    answer = Answer(status="accepted", message_id="m-1", kind="ticket.opened", result=result)
    assert accepted(envelope, Done(result)) == answer.model_dump_json(exclude_none=True)
    assert Answer.model_validate_json(accepted(envelope, Done(result))).result == result

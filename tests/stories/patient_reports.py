"""Request a patient report from a running site, and open it."""

from datetime import date
from typing import Any

from messages.answer import Answer
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.history import AnswerKey, Criteria
from messages.history_report import HistoryAnswer
from messages.message import Message
from tests.stories.system import RunningSystem


def robin(last_name: str) -> Criteria:
    """Return the patient as Sam types the name."""
    return Criteria(last_name=last_name, first_name="Robin", date_of_birth=date(1980, 1, 1))


def fills_of(answer: HistoryAnswer) -> list[str]:
    """Return the prescription numbers in the report."""
    assert answer.report is not None
    return [one.prescription_number for one in answer.report.fills]


async def opens(system: RunningSystem, kind: type[Message], *, message_id: str, **fields: Any) -> HistoryAnswer:
    """Send a message twice, as a portal does that got no answer, and open both answers. They are the same."""
    key = make_key()
    fields["answer_key"] = AnswerKey.model_validate(public_part(key))
    answers: list[Answer] = [await system.portal.ask(kind, message_id=message_id, **fields) for _ in range(2)]
    opened = []
    for answer in answers:
        assert answer.status == "accepted", answer
        assert answer.result is not None
        opened.append(HistoryAnswer.model_validate_json(open_sealed(str(answer.result["sealed"]), key)))
    assert opened[0] == opened[1]
    return opened[0]

"""Find the type of the result in the reply to a message."""

from pydantic import BaseModel

from messages.history_report import HistoryAnswer
from messages.list import ListPage
from messages.message import Message
from messages.results import SealedResult


def sealed_content(model: type[Message]) -> type[BaseModel] | None:
    """Return the type of what is encrypted in the answers to a kind, or None if they are not encrypted."""
    if "answer_key" not in model.model_fields:
        return None
    # A kind's family is the part before the dot. Without a declared type, the reply is a list's page or a patient history.
    return model.returns or (ListPage if model.family == "list" else HistoryAnswer)


def result_type(model: type[Message]) -> type[BaseModel] | None:
    """Return the type of ``result`` in the answer that accepts a message, or None if it has no result."""
    return SealedResult if sealed_content(model) else model.returns

"""Request a list as the portal does."""

from typing import Any

from handlers.outcomes import Done, Refuse
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.list import ListPage, ListRequested
from tests.helpers.histories import SearchOffice, a_key

ADMINISTRATOR = "a@example.org"


async def read(office: SearchOffice, name: str, **fields: Any) -> Any:
    """Return a page of a list, as the portal opens it. The type of its items depends on the list."""
    key = make_key()
    message = ListRequested.model_validate({"list": name, "answer_key": public_part(key)} | fields)
    outcome = await office.send(message)
    assert isinstance(outcome, Done), outcome
    assert outcome.result is not None
    return ListPage.model_validate_json(open_sealed(str(outcome.result["sealed"]), key))


async def refused(office: SearchOffice, name: str, **fields: Any) -> str:
    """Return the code with which a list is refused."""
    outcome = await office.send(ListRequested.model_validate({"list": name, "answer_key": a_key()} | fields))
    assert isinstance(outcome, Refuse), outcome
    return outcome.code

"""Mistakes in the registration of handlers are found when the module is imported."""

import pytest

from handlers.registry import handles
from messages.errors import Misconfigured
from messages.message import Message


def test_a_message_whose_name_does_not_begin_with_its_family_is_an_error() -> None:
    """Without this check, the class would get no kind, and nobody would notice."""
    model = type("OpenTicket", (Message,), {"__module__": "messages.ticket"})
    with pytest.raises(Misconfigured, match=r"OpenTicket .* must begin with Ticket"):
        handles(model)

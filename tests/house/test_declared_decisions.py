"""Every message type says what it decides, so that no retry or replay of a new one can undo later work."""

import pytest

from handlers.ordering.declarations import decides, declared
from handlers.ordering.exempt import EXEMPT_KINDS
from handlers.registry import handlers
from messages.errors import Misconfigured
from messages.ticket import TicketResolved


def test_every_message_type_declares_its_decisions_or_has_one_reason_not_to():
    kinds = sorted(handlers())
    exempt = [kind for group in EXEMPT_KINDS.values() for kind in group]
    advice = "Write a function with @decides in handlers/ordering/, or list the type in handlers/ordering/exempt.py."
    assert sorted([*declared, *exempt]) == kinds, advice


def test_a_second_declaration_is_rejected():
    handlers()
    with pytest.raises(Misconfigured, match=r"ticket\.resolved"):
        decides(TicketResolved)(lambda _: None)

"""The tables of states have every state and every step."""

from typing import get_args

import pytest

from handlers.help_desk import states
from handlers.outcomes import Refuse
from messages.message import kinds
from store.help_desk import conduct, tickets


def _acts(family: str) -> set[str]:
    return {kind.removeprefix(f"{family}.") for kind, model in kinds().items() if model.family == family}


@pytest.mark.parametrize("state", get_args(tickets.State))
def test_rule_75_the_table_of_tickets_has_every_step(state: tickets.State) -> None:
    """Each step is a kind of message. A kind that leaves the state and the history alone is no step."""
    assert set(states.NEXT_TICKET_STATE[state]) == set(get_args(tickets.Act)) <= _acts("ticket") - {"opened"}


@pytest.mark.parametrize("state", get_args(conduct.State))
def test_rule_25_the_table_of_cases_has_every_step(state: conduct.State) -> None:
    assert set(states.NEXT_CASE_STATE[state]) == set(get_args(conduct.Act)) == _acts("conduct") - {"reported"}


def test_every_state_of_a_ticket_can_be_reached() -> None:
    """A closed ticket can be reopened. A closed case stays closed."""
    reached = {to for row in states.NEXT_TICKET_STATE.values() for to in row.values() if not isinstance(to, Refuse)}
    assert reached == set(get_args(tickets.State))
    left = {to for to in states.NEXT_CASE_STATE["closed"].values() if not isinstance(to, Refuse)}
    assert left == {"closed"}

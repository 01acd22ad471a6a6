"""Define the state machines of help desk tickets and misconduct cases (rules 25, 64, 73 to 75).

Each table maps a state and an action (``Act``) to the next state, or to the refusal that explains why the action is not
allowed.
"""

from collections.abc import Mapping
from datetime import date, datetime, timedelta
from types import MappingProxyType
from typing import Final, get_args

from handlers.outcomes import Refuse
from handlers.program.policy import Policy
from messages.ticket import Category
from store.help_desk.conduct import Act as CaseAct
from store.help_desk.conduct import State as CaseState
from store.help_desk.tickets import Act, State, Ticket

IS_RESOLVED = Refuse(
    "ticket_resolved", "This ticket has been resolved. Please reopen it first (rule 75).", field="ticket_id"
)
IS_CLOSED = Refuse(
    "ticket_closed", "This ticket is closed. Please reopen it or open a new ticket (rule 75).", field="ticket_id"
)
IS_OPEN = Refuse("ticket_open", "This ticket is already open.", field="ticket_id")
NOT_RESOLVED = Refuse(
    "ticket_not_resolved", "A ticket must be resolved before it can be closed (rule 74).", field="ticket_id"
)
CASE_IS_CLOSED = Refuse(
    "case_closed", "An outcome has already been recorded for this complaint. You can only add notes.", field="case_id"
)


def _build_transitions(otherwise: State | Refuse, **exceptions: State | Refuse) -> Mapping[Act, State | Refuse]:
    """Return the result of every action in one state. Actions without a keyword argument lead to ``otherwise``."""
    actions: tuple[Act, ...] = get_args(Act)
    return MappingProxyType({act: exceptions.get(act, otherwise) for act in actions})


NEXT_TICKET_STATE: Final[Mapping[State, Mapping[Act, State | Refuse]]] = MappingProxyType({
    "open": _build_transitions("open", resolved="resolved", closed=NOT_RESOLVED, reopened=IS_OPEN),
    "resolved": _build_transitions(IS_RESOLVED, answered="resolved", closed="closed", reopened="open", reply_received="open"),
    "closed": _build_transitions(IS_CLOSED, reopened="open"),
})  # fmt: skip
"""The state of a ticket after each step. A reply of the requester reopens a resolved ticket, but not a closed one."""

NEXT_CASE_STATE: Final[Mapping[CaseState, Mapping[CaseAct, CaseState | Refuse]]] = MappingProxyType({
    "open": {"noted": "open", "referred": "referred", "outcome_recorded": "closed"},
    "referred": {"noted": "referred", "referred": "referred", "outcome_recorded": "closed"},
    "closed": {"noted": "closed", "referred": CASE_IS_CLOSED, "outcome_recorded": CASE_IS_CLOSED},
})  # fmt: skip
"""The state of a case after each step. It can be referred to several agencies. Its outcome is final."""


def next_ticket_state(ticket: Ticket, action: Act, today: date, policy: Policy) -> State | Refuse:
    """Return the state of a ticket after a step today, or why the step is not allowed."""
    new_state = NEXT_TICKET_STATE[ticket.state][action]
    # ``ended_at`` is when the ticket was resolved or closed.
    if new_state == "open" and ticket.ended_at is not None and today > compute_reopen_deadline(ticket.ended_at, policy):
        return Refuse(
            "reopening_over",
            f"A ticket can be reopened only within {policy.ticket_reopen_days} days after it is resolved or closed. "
            "Please open a new ticket (rule 75).",
            field="ticket_id",
        )
    return new_state


def compute_reopen_deadline(ended_at: datetime, policy: Policy) -> date:
    """Return the last day on which a ticket can be reopened (rule 75)."""
    return policy.local_date(ended_at) + timedelta(days=policy.ticket_reopen_days)


def category_name(category: Category) -> str:
    """Return a category as people read it (rule 70)."""
    return category.capitalize()

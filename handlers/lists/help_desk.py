"""The lists of tickets and misconduct cases (rules 25, 64, 70 to 75)."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, get_args

from handlers.context import AnyContext
from handlers.help_desk.states import NEXT_OF_CASE, next_state
from handlers.lists import owners
from handlers.lists.reading import newest_first, oldest_first, shown
from handlers.outcomes import Refuse
from handlers.rights.subjects import is_about
from messages.list import ConductCase, ListedStep, ListedTicket, ListRequested
from store.contract import Row
from store.help_desk import tickets as stored
from store.help_desk.tickets import Act

_OF_REQUESTER: Final = frozenset({"answered", "resolved", "closed", "reopened", "reply_received"})
"""The steps of a ticket that its requester sees. The others have texts that the staff wrote for each other."""
_OF_STAFF: Final[tuple[Act, ...]] = tuple(act for act in get_args(Act) if act != "reply_received")
_ONLY_FOR_STAFF: Final = dict.fromkeys(("assignee", "escalated_to", "respond_by", "resolve_by"))


@newest_first(owners.requester, page=20, query="lists_help_desk.own_tickets")
async def tickets(context: AnyContext, rows: Sequence[Row]) -> Sequence[ListedTicket]:
    """One's own tickets with the answers."""
    found = []
    for row in rows:
        steps = [
            shown(ListedStep, one, by=None, to=None, category=None)
            for one in await context.tx.rows("lists_help_desk.ticket_steps", no=row["no"])
            if one["act"] in _OF_REQUESTER
        ]
        next_acts = await _possible(context, row, ["reply_received"])
        found.append(shown(ListedTicket, row, steps=steps, next_acts=next_acts, **_ONLY_FOR_STAFF))
    return found


def _tickets_query(asked: ListRequested) -> str:
    if asked.only or asked.search:
        return "lists_help_desk.found_tickets"
    return "lists_help_desk.ended_tickets" if asked.state in ("resolved", "closed") else "lists_help_desk.open_tickets"


@oldest_first(
    owners.staff, page=20, states=("open", "urgent", "resolved", "closed"), is_searchable=True, query=_tickets_query
)
async def open_tickets(context: AnyContext, rows: Sequence[Row]) -> Sequence[ListedTicket]:
    """All open tickets, or those of a `state`; `search` takes a ticket's number or its requester's address."""
    return [await _for_staff(context, row) for row in rows]


def _cases_query(asked: ListRequested) -> str:
    if asked.only:
        return "lists_help_desk.one_case"
    return "lists_help_desk.closed_cases" if asked.state == "closed" else "lists_help_desk.unclosed_cases"


@oldest_first(owners.administrator, page=20, states=("open", "referred", "closed"), query=_cases_query)
async def conduct_cases(context: AnyContext, rows: Sequence[Row]) -> Sequence[ConductCase]:
    """Misconduct cases without an outcome, or those of a `state`; never one about the reader."""
    reader = context.message.administrator
    return [
        await _case(context, row)
        for row in rows
        if not await is_about(context, reader, row["account_id"], row["account_email"])
    ]


async def _for_staff(context: AnyContext, row: Row) -> ListedTicket:
    steps = await context.tx.rows("lists_help_desk.ticket_steps", no=row["no"])
    due = {one["what"]: one["due_at"] for one in await context.tx.rows("lists_help_desk.ticket_targets", no=row["no"])}
    return shown(
        ListedTicket,
        row,
        steps=[shown(ListedStep, one) for one in steps],
        next_acts=await _possible(context, row, _OF_STAFF),
        respond_by=due.get("response"),
        resolve_by=due.get("resolution"),
    )


async def _possible(context: AnyContext, row: Row, acts: Iterable[Act]) -> list[Act]:
    ticket = await stored.get(context.tx, row["ticket_id"])
    assert ticket is not None, "the query found it"
    return [act for act in acts if not isinstance(next_state(ticket, act, context.today, context.policy), Refuse)]


async def _case(context: AnyContext, row: Row) -> ConductCase:
    steps = await context.tx.rows("lists_help_desk.case_steps", no=row["no"])
    return shown(
        ConductCase,
        row,
        steps=[shown(ListedStep, one, category=None) for one in steps],
        is_automatic=row["occasion"] is not None,
        next_acts=[act for act, to in NEXT_OF_CASE[row["state"]].items() if not isinstance(to, Refuse)],
    )

"""Define the lists of help desk tickets and misconduct cases (rules 25, 64, 70 to 75)."""

from collections.abc import Iterable, Sequence
from itertools import accumulate
from typing import Any, Final, get_args

from handlers.context import AnyContext
from handlers.help_desk.states import NEXT_CASE_STATE, next_ticket_state
from handlers.lists import owners
from handlers.lists.reading import newest_first, oldest_first, row_to_model
from handlers.outcomes import Refuse
from handlers.rights.subjects import is_same_person
from messages.list import ConductCase, ListedStep, ListedTicket, ListRequested
from store.contract import Row
from store.help_desk import tickets as tickets_store
from store.help_desk.tickets import Act

_ACTIONS_SHOWN_TO_REQUESTER: Final = frozenset({"answered", "resolved", "closed", "reopened", "reply_received"})
"""The steps of a ticket that its requester sees. The others have texts that the staff wrote for each other."""
_STAFF_ACTIONS: Final[tuple[Act, ...]] = tuple(action for action in get_args(Act) if action != "reply_received")
_FIELDS_SHOWN_TO_REQUESTER: Final = (
    "ticket_id",
    "number",
    "category",
    "state",
    "requester_name",
    "requester_email",
    "requester_phone",
    "subject",
    "description",
    "opened_at",
)
"""Who works on a ticket, and its deadlines, are only for the staff."""
_STEP_FIELDS_SHOWN_TO_REQUESTER: Final = ("act", "text", "at")
_HISTORY_BYTES_MAX: Final = 400_000
"""A page of 20 such histories stays well below the 12 MiB that an encrypted reply can have."""


@newest_first(owners.requester, page=20, query="lists_help_desk.own_tickets")
async def tickets(context: AnyContext, rows: Sequence[Row]) -> Sequence[ListedTicket]:
    """Your help desk tickets and their responses."""
    return [await _describe_ticket_for_requester(context, row) for row in rows]


def _choose_ticket_query(request: ListRequested) -> str:
    if request.only or request.search:
        return "lists_help_desk.found_tickets"
    return (
        "lists_help_desk.ended_tickets" if request.state in ("resolved", "closed") else "lists_help_desk.open_tickets"
    )


@oldest_first(
    owners.staff,
    page=20,
    states=("open", "urgent", "resolved", "closed"),
    is_searchable=True,
    query=_choose_ticket_query,
)
async def open_tickets(context: AnyContext, rows: Sequence[Row]) -> Sequence[ListedTicket]:
    """All open tickets, or tickets filtered by `state`; `search` accepts a ticket number or the requester's email address."""
    return [await _describe_ticket_for_staff(context, row) for row in rows]


def _choose_case_query(request: ListRequested) -> str:
    if request.only:
        return "lists_help_desk.one_case"
    return "lists_help_desk.closed_cases" if request.state == "closed" else "lists_help_desk.unclosed_cases"


@oldest_first(owners.administrator, page=20, states=("open", "referred", "closed"), query=_choose_case_query)
async def conduct_cases(context: AnyContext, rows: Sequence[Row]) -> Sequence[ConductCase]:
    """Complaints without an outcome, or filtered by `state`. Complaints about the reader are excluded."""
    reader = context.message.administrator
    return [
        await _describe_case(context, row)
        for row in rows
        if not await is_same_person(context, reader, account_id=row["account_id"], account_email=row["account_email"])
    ]


async def _describe_ticket_for_requester(context: AnyContext, row: Row) -> ListedTicket:
    """Copy only the listed fields, so that a new one is not shown by accident."""
    step_rows = await context.tx.rows("lists_help_desk.ticket_steps", no=row["no"])
    steps = [
        ListedStep.model_validate({name: step_row[name] for name in _STEP_FIELDS_SHOWN_TO_REQUESTER}, strict=False)
        for step_row in step_rows
        if step_row["act"] in _ACTIONS_SHOWN_TO_REQUESTER
    ]
    next_actions = await _filter_allowed_actions(context, row, ["reply_received"])
    fields = {name: row[name] for name in _FIELDS_SHOWN_TO_REQUESTER}
    return ListedTicket.model_validate(
        {**fields, **_fit_history(context, steps), "next_acts": next_actions}, strict=False
    )


async def _describe_ticket_for_staff(context: AnyContext, row: Row) -> ListedTicket:
    steps = await context.tx.rows("lists_help_desk.ticket_steps", no=row["no"])
    targets = await context.tx.rows("lists_help_desk.ticket_targets", no=row["no"])
    # A target is the deadline for the first response or for the resolution.
    deadlines = {target["what"]: target["due_at"] for target in targets}
    return row_to_model(
        ListedTicket,
        row,
        **_fit_history(context, [row_to_model(ListedStep, step_row) for step_row in steps]),
        next_acts=await _filter_allowed_actions(context, row, _STAFF_ACTIONS),
        respond_by=deadlines.get("response"),
        resolve_by=deadlines.get("resolution"),
    )


def _fit_history(context: AnyContext, steps: Sequence[ListedStep]) -> dict[str, Any]:
    """Return the fields ``steps`` and ``earlier_steps``: the latest of the requested steps that fit, and how many do not."""
    requested = steps[: context.message.earlier_steps]
    sizes = accumulate(len(step.model_dump_json().encode()) for step in reversed(requested))
    omitted_count = sum(size > _HISTORY_BYTES_MAX for size in sizes)
    return {"steps": requested[omitted_count:], "earlier_steps": omitted_count or None}


async def _filter_allowed_actions(context: AnyContext, row: Row, actions: Iterable[Act]) -> list[Act]:
    ticket = await tickets_store.get(context.tx, row["ticket_id"])
    assert ticket is not None, "the query found it"
    return [
        action
        for action in actions
        if not isinstance(next_ticket_state(ticket, action, context.today, context.policy), Refuse)
    ]


async def _describe_case(context: AnyContext, row: Row) -> ConductCase:
    steps = await context.tx.rows("lists_help_desk.case_steps", no=row["no"])
    return row_to_model(
        ConductCase,
        row,
        **_fit_history(context, [row_to_model(ListedStep, step_row, category=None) for step_row in steps]),
        is_automatic=row["occasion"] is not None,  # only cases that the system opened have a deduplication key
        next_acts=[
            action for action, outcome in NEXT_CASE_STATE[row["state"]].items() if not isinstance(outcome, Refuse)
        ],
    )

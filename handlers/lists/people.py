"""Lists about people and their requests: registrations, tickets and misconduct cases (rules 6, 7, 25, 75)."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from handlers.context import AnyContext
from handlers.lists import owners
from handlers.lists.delegates import delegates as delegates  # noqa: PLC0414 - its place in version 0.2.0
from handlers.lists.reading import newest_first, oldest_first, shown
from handlers.lists.registrations import registration, registrations  # noqa: F401 - released under these names
from messages.list import (
    ConductCase,
    ListedStep,
    ListedTicket,
)
from store.contract import Row

_OF_REQUESTER: Final = frozenset({"answered", "resolved", "closed", "reopened", "reply_received"})
"""The steps of a ticket that its requester sees. The others have texts that the staff wrote for each other."""


@newest_first(owners.requester, page=20)
async def tickets(context: AnyContext, rows: Sequence[Row]) -> Sequence[ListedTicket]:
    """One's own tickets with the answers."""
    found = []
    for row in rows:
        steps = [
            one for one in await context.tx.rows("lists.ticket_steps", no=row["no"]) if one["act"] in _OF_REQUESTER
        ]
        found.append(shown(ListedTicket, row, steps=[shown(ListedStep, one, by=None, to=None) for one in steps]))
    return found


@oldest_first(owners.administrator, page=20)
async def open_tickets(context: AnyContext, rows: Sequence[Row]) -> Sequence[ListedTicket]:
    """All open tickets."""
    return [
        shown(ListedTicket, row, steps=_steps(await context.tx.rows("lists.ticket_steps", no=row["no"])))
        for row in rows
    ]


@oldest_first(owners.administrator, page=20)
async def conduct_cases(context: AnyContext, rows: Sequence[Row]) -> Sequence[ConductCase]:
    """Misconduct cases without an outcome."""
    return [
        shown(ConductCase, row, steps=_steps(await context.tx.rows("lists.case_steps", no=row["no"]))) for row in rows
    ]


def _steps(rows: Iterable[Row]) -> list[ListedStep]:
    return [shown(ListedStep, one) for one in rows]

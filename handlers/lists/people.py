"""Lists about people and their requests: registrations, tickets and misconduct cases (rules 6, 7, 25, 75)."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from handlers.context import AnyContext
from handlers.lists import owners
from handlers.lists.delegates import delegates as delegates  # noqa: PLC0414 - its place in version 0.2.0
from handlers.lists.reading import newest_first, oldest_first, shown
from handlers.registration.states import PENDING, STEPS, expires_on, missing
from handlers.registration.transitions import facts_of, role_of
from messages.list import (
    AskedSupervisor,
    ConductCase,
    ListedDocument,
    ListedRegistration,
    ListedStep,
    ListedTicket,
    Question,
)
from store.accounts import delegates as links
from store.contract import Row
from store.registration import documents
from store.registration import registrations as stored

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


@oldest_first(owners.applicant, page=1)
async def registration(context: AnyContext, rows: Sequence[Row]) -> Sequence[ListedRegistration]:
    """One's own registration: its state, and what is missing."""
    return [await _registration(context, row) for row in rows]


@oldest_first(owners.administrator, page=20)
async def registrations(context: AnyContext, rows: Sequence[Row]) -> Sequence[ListedRegistration]:
    """Registrations that wait for a decision, with form and documents."""
    return [await _registration(context, row) for row in rows]


async def _registration(context: AnyContext, row: Row) -> ListedRegistration:
    known = await stored.get(context.tx, row["registration_id"])
    assert known is not None, "the query found it"
    lacks = missing(await facts_of(context.tx, known), role_of(context, known)) if known.state in PENDING else ()
    may_expire = STEPS["time_is_up"][known.state] == "possible"
    papers = await documents.listed(context.tx, known.registration_id)
    questions = await stored.questions(context.tx, known.registration_id)
    return shown(
        ListedRegistration, row, form=known.applicant, missing=[one.text for one in lacks],
        expires_on=expires_on(known.state_since, context.policy) if may_expire else None,
        supervisors=[
            AskedSupervisor(id=one.supervisor_id, name=one.name, email=one.email, state=one.state)
            for one in await links.links(context.tx, known.registration_id)
        ],
        documents=[shown(ListedDocument, one, lacks=(one["lacks"] or "").split()) for one in papers],
        questions=[shown(Question, one) for one in questions],
    )  # fmt: skip


def _steps(rows: Iterable[Row]) -> list[ListedStep]:
    return [shown(ListedStep, one) for one in rows]

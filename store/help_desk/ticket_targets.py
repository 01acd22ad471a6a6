"""Store the target times of tickets for response and resolution, and which warnings were sent (rule 71).

A ticket gets new targets when it is reopened or its category changes. ``period`` counts these.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from messages.ticket import Category
from store.contract import Transaction, as_moment, as_text
from store.fields import read, values_of
from store.help_desk.tickets import Act, Ticket
from store.paging import Key, paged

TargetName = Literal["response", "resolution"]


@dataclass(frozen=True, slots=True)
class TargetTimes:
    """The time of the warning, and the time when the target is missed."""

    warn_at: datetime
    due_at: datetime


@dataclass(frozen=True, slots=True)
class TargetNotice:
    """A target that is missed or soon will be. The administrators get a notice."""

    no: int
    number: str
    period: int
    what: TargetName
    category: Category
    due_at: datetime


@dataclass(frozen=True, slots=True)
class MissedTarget:
    """A target that was missed and is still open."""

    number: str
    category: Category
    what: TargetName
    due_at: datetime


async def begin(tx: Transaction, ticket: Ticket, what: TargetName, promise: TargetTimes, now: datetime) -> None:
    """Start a target of a ticket."""
    values = values_of(
        "ticket_targets.begin", ticket, promise, ticket_no=ticket.no, what=what, begun_at=now, speaks_at=promise.warn_at
    )
    await tx.run("ticket_targets.begin", **values)


async def end(tx: Transaction, ticket: Ticket, act: Act, now: datetime, *, what: TargetName | None = None) -> None:
    """End one target of a ticket, or all. If it was missed and no notice was sent yet, the notice is still sent."""
    await tx.run("ticket_targets.end", ticket_no=ticket.no, what=what or "", ended_at=as_text(now), ended_by=act)


async def due_notices(
    tx: Transaction, now: datetime, *, page: int = 500
) -> AsyncIterator[Sequence[tuple[TargetNotice, datetime]]]:
    """Yield the notices that are due, each with the time when it became due, page by page."""
    after: Key = {"after_at": ("speaks_at", ""), "after_no": ("no", 0)}
    async for rows in paged(tx, "ticket_targets.speaking", page=page, after=after, now=as_text(now)):
        yield [(read(TargetNotice, row), as_moment(row["speaks_at"])) for row in rows]


async def take_notice(tx: Transaction, notice: TargetNotice, next_notice_at: datetime, now: datetime) -> bool:
    """Mark a notice as sent. Return False if it was sent since it was read, or its target has ended."""
    next_at = None if notice.due_at <= now else as_text(notice.due_at)
    return await tx.run("ticket_targets.spoken", no=notice.no, speaks_at=as_text(next_notice_at), next_at=next_at) == 1


async def missed(tx: Transaction, now: datetime, *, page: int = 500) -> AsyncIterator[Sequence[MissedTarget]]:
    """Yield the open targets that were missed, oldest first, page by page."""
    after: Key = {"after_due": ("due_at", ""), "after_no": ("no", 0)}
    async for rows in paged(tx, "ticket_targets.past", page=page, after=after, now=as_text(now)):
        yield [MissedTarget(r["number"], r["category"], r["what"], as_moment(r["due_at"])) for r in rows]

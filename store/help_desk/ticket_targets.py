"""Store each ticket's response and resolution deadlines (targets), and which notifications about them were sent (rule 71).

Administrators are notified twice about a target: shortly before it is due, and when it is missed. The column
``speaks_at`` holds the time of the next notification, or NULL after the last one. A ticket gets new targets when it is
reopened or its category changes.
"""

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from messages.ticket import Category
from store.contract import Transaction, format_db_timestamp, parse_timestamp
from store.fields import build_from_row, collect_parameters
from store.help_desk.tickets import Act, Ticket
from store.paging import PageKey, SortColumn, paged

# A ticket has a time limit for its first response, and one for its resolution.
TargetName = Literal["response", "resolution"]


@dataclass(frozen=True, slots=True)
class TargetTimes:
    """The time of the warning, and the time when the target is missed."""

    warn_at: datetime
    due_at: datetime


@dataclass(frozen=True, slots=True)
class TargetNotice:
    """A target that is missed or soon will be, about which the administrators must be notified."""

    no: int
    """The row number of the target."""
    number: str
    """The ticket number that people see."""
    period: int
    """How many times the ticket's targets have started."""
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


async def begin(tx: Transaction, ticket: Ticket, target: TargetName, times: TargetTimes, now: datetime) -> None:
    """Start a target of a ticket."""
    values = collect_parameters(
        "ticket_targets.begin", ticket, times, ticket_no=ticket.no, what=target, begun_at=now, speaks_at=times.warn_at
    )
    await tx.run("ticket_targets.begin", **values)


async def end(tx: Transaction, ticket: Ticket, act: Act, now: datetime, *, target: TargetName | None = None) -> None:
    """End one target of a ticket, or all. If it was missed and no notification was sent yet, the notification is still sent."""
    await tx.run(
        # An empty ``what`` matches both targets.
        "ticket_targets.end",
        ticket_no=ticket.no,
        what=target or "",
        ended_at=now,
        ended_by=act,
    )


async def iter_due_notifications(
    tx: Transaction, now: datetime, *, page: int = 500
) -> AsyncIterator[Sequence[tuple[TargetNotice, datetime]]]:
    """Yield the notifications that are due, each with the time when it became due, page by page."""
    after: PageKey = {
        "after_at": SortColumn("speaks_at", starts_after=""),
        "after_no": SortColumn("no", starts_after=0),
    }
    async for rows in paged(tx, "ticket_targets.speaking", page=page, after=after, now=now):
        yield [(build_from_row(TargetNotice, row), parse_timestamp(row["speaks_at"])) for row in rows]


async def mark_notified(tx: Transaction, notice: TargetNotice, scheduled_at: datetime, now: datetime) -> bool:
    """Mark a notification as sent, and schedule the next one if this was only the warning.

    ``scheduled_at`` is the time for which this notification was scheduled. Return False if it was sent since it was
    read, or if its target has ended.
    """
    next_at = None if notice.due_at <= now else format_db_timestamp(notice.due_at)
    changed_count = await tx.run("ticket_targets.spoken", no=notice.no, speaks_at=scheduled_at, next_at=next_at)
    return changed_count == 1


async def iter_missed(tx: Transaction, now: datetime, *, page: int = 500) -> AsyncIterator[Sequence[MissedTarget]]:
    """Yield the open targets that were missed, oldest first, page by page."""
    after: PageKey = {"after_due": SortColumn("due_at", starts_after=""), "after_no": SortColumn("no", starts_after=0)}
    async for rows in paged(tx, "ticket_targets.past", page=page, after=after, now=now):
        yield [
            MissedTarget(row["number"], row["category"], row["what"], parse_timestamp(row["due_at"])) for row in rows
        ]


async def is_open(tx: Transaction, number: str, period: int, what: str) -> bool:
    """Return whether the ticket with this number still has to meet a target."""
    return await tx.row("ticket_targets.open", number=number, period=period, what=what) is not None

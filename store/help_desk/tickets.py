"""Store help desk tickets and every step taken on them (rules 70–75)."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Literal

from messages.message import normalize_address
from messages.ticket import Category, TicketOpened
from messages.values.ticket_turns import select_unanswered
from store.contract import Conflict, Transaction
from store.fields import build_from_row, collect_parameters, read_one, run_with_attribute_parameters

State = Literal["open", "resolved", "closed"]
Act = Literal["answered", "recategorised", "assigned", "escalated", "resolved", "closed", "reopened", "reply_received"]


@dataclass(frozen=True, slots=True)
class Ticket:
    """One ticket."""

    no: int
    """Its row number."""
    ticket_id: str
    number: str
    """The ticket number that people see, such as ``T2026-000042``."""
    category: Category
    state: State
    requester_email: str
    requester_name: str = ""
    requester_phone: str | None = None
    revision: int = 0
    """The number of steps so far, for optimistic locking."""
    period: int = 1
    """How many times its response and resolution deadlines have started."""
    answered_at: datetime | None = None
    """The time of the first answer since the ticket was last opened."""
    ended_at: datetime | None = None
    """When it was resolved or closed, since it was last opened."""
    assignee: str | None = None
    escalated_to: str | None = None


@dataclass(frozen=True, slots=True)
class TicketStep:
    """One step of a ticket. ``target`` says to whom it was assigned or escalated."""

    act: Act | Literal["opened"]
    actor: str
    at: datetime
    seq: int
    text: str | None = None
    target: str | None = None


async def insert(tx: Transaction, message: TicketOpened, *, year: int, now: datetime, seq: int) -> Ticket | None:
    """Store a new ticket. Return None if it exists already.

    Its number contains the number of its row, so it is unique (rule 70).
    """
    # The statement's other parameters are the message's fields of the same names.
    row = await tx.row("tickets.insert", **collect_parameters("tickets.insert", message, opened_at=now, seq=seq))
    if row is None:
        return None
    number = f"T{year}-{row['no']:06d}"
    await tx.run("tickets.number", no=row["no"], number=number)
    ticket = Ticket(
        no=row["no"],
        ticket_id=message.ticket_id,
        number=number,
        category=message.category,
        state="open",
        requester_email=message.requester_email,
        requester_name=message.requester_name,
        requester_phone=message.requester_phone,
    )
    await _insert_step(tx, ticket, TicketStep("opened", actor=message.requester_email, at=now, seq=seq))
    return ticket


async def get(tx: Transaction, ticket_id: str) -> Ticket | None:
    """Return a ticket, or None."""
    return await read_one(tx, Ticket, "tickets.one", ticket_id=ticket_id)


async def store_step(tx: Transaction, after: Ticket, step: TicketStep) -> Ticket:
    """Store a step, together with ``after``, the ticket as the step leaves it. Return the ticket with its new revision.

    Raises:
        Conflict: Another step was stored since the ticket was read. Read it again and decide again.
    """
    is_updated = await run_with_attribute_parameters(tx, "tickets.move", after)
    if not is_updated:
        raise Conflict("Another step of this ticket was stored first.")
    after = replace(after, revision=after.revision + 1)
    await _insert_step(tx, after, step)
    return after


async def list_steps(tx: Transaction, ticket: Ticket) -> list[TicketStep]:
    """Return a ticket's steps, oldest first."""
    return [build_from_row(TicketStep, row) for row in await tx.rows("tickets.steps", ticket_no=ticket.no)]


@dataclass(frozen=True, slots=True)
class UnansweredStep:
    """A step of an open ticket. ``list_unanswered_steps`` returns the oldest one to which staff have not responded."""

    number: str
    category: Category
    act: Act | Literal["opened"]
    acted_at: datetime


async def list_unanswered_steps(tx: Transaction) -> Sequence[UnansweredStep]:
    """Return one step for each ticket that awaits a response."""
    histories: dict[str, list[UnansweredStep]] = defaultdict(list)
    for row in sorted(await tx.rows("tickets.awaiting"), key=lambda row: row["revision"]):
        histories[row["number"]].append(build_from_row(UnansweredStep, row))
    return [unanswered[0] for steps in histories.values() if (unanswered := select_unanswered(steps))]


async def change_requester(tx: Transaction, old_email: str, new_email: str, *, ended_since: datetime) -> None:
    """Move an address's open tickets, and those that were resolved or closed since a time, to another address."""
    await tx.run(
        "tickets.change_requester",
        email_key=normalize_address(old_email),
        new_email=new_email,
        ended_since=ended_since,
    )


async def get_subject(tx: Transaction, number: str) -> str | None:
    """Return the subject of the ticket with this number."""
    row = await tx.row("tickets.subject", number=number)
    return None if row is None else row["subject"]


async def _insert_step(tx: Transaction, ticket: Ticket, step: TicketStep) -> None:
    await run_with_attribute_parameters(tx, "tickets.record", step, ticket, ticket_no=ticket.no, acted_at=step.at)

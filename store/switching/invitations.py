"""Store which imported users wait for their invitation, and who got it on which day (rule 130)."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from datetime import date

from messages.lists.accounts import NO_PASSWORD_ON
from store.contract import Transaction
from store.fields import count_with, read
from store.paging import paged


@dataclass(frozen=True, slots=True)
class Invitee:
    """A user who waits for an invitation."""

    account_id: str
    email: str
    first_name: str
    last_name: str
    per_day: int


async def line_up(tx: Transaction, per_day: int) -> int:
    """Let all wait who have neither password nor invitation; with 0 a day, nobody. Return how many wait."""
    await forget_waiting(tx)
    return per_day and await tx.run("invitations.line_up", per_day=per_day, never=NO_PASSWORD_ON.isoformat())


async def forget_waiting(tx: Transaction) -> None:
    """Let nobody wait any more."""
    await tx.run("invitations.forget_waiting")


async def in_line(tx: Transaction, *, page: int = 1000) -> AsyncIterator[Sequence[str]]:
    """Yield the accounts that are in line, whether or not they still need an invitation, page by page."""
    async for rows in paged(tx, "invitations.in_line", page=page, after={"after": ("no", 0)}):
        yield [row["account_id"] for row in rows]


async def forget_if_needless(tx: Transaction, account_id: str) -> None:
    """Take a user out of the line who has set a password, or has lost access."""
    await tx.run("invitations.forget_if_needless", account_id=account_id)


async def count_in_line(tx: Transaction) -> int:
    """Return how many are in line."""
    return await count_with(tx, "invitations.count_in_line")


async def count_on(tx: Transaction, day: date) -> int:
    """Return how many were invited on a day."""
    return await count_with(tx, "invitations.count_on", invited_on=day)


async def waiting(tx: Transaction, *, limit: int) -> Sequence[Invitee]:
    """Return those next in line who are still active and still have no password."""
    return [read(Invitee, row) for row in await tx.rows("invitations.waiting", most=limit)]


async def mark(tx: Transaction, account_id: str, day: date) -> bool:
    """Store the day of an invitation. Return False if the user does not wait any more."""
    return await tx.run("invitations.mark", account_id=account_id, invited_on=day.isoformat()) == 1

"""Store the queue of imported users who await an invitation, and the day on which each one was invited (rule 130).

Accounts from the state's previous system have no password. The invitation is an email that explains how to set one. Only a
limited number are sent each day.
"""

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from datetime import date

from messages.lists.accounts import NO_PASSWORD_ON
from store.contract import Transaction
from store.fields import build_from_row, read_count
from store.paging import SortColumn, paged


@dataclass(frozen=True, slots=True)
class Invitee:
    """A user who waits for an invitation."""

    account_id: str
    email: str
    first_name: str
    last_name: str
    per_day: int
    """How many invitations may be sent each day. It is the same for the whole queue."""


async def fill_queue(tx: Transaction, per_day: int) -> int:
    """Replace the queue with all users who have neither a password nor an invitation. Return its length.

    With ``per_day=0``, the queue stays empty.
    """
    await clear_queue(tx)
    if not per_day:
        return 0
    # ``never`` is the placeholder date of accounts whose password was never set.
    return await tx.run("invitations.line_up", per_day=per_day, never=NO_PASSWORD_ON)


async def clear_queue(tx: Transaction) -> None:
    """Empty the queue."""
    await tx.run("invitations.forget_waiting")


async def page_queue(tx: Transaction, *, page: int = 1000) -> AsyncIterator[Sequence[str]]:
    """Yield the IDs of the queued accounts, whether or not they still need an invitation, page by page."""
    async for rows in paged(tx, "invitations.in_line", page=page, after={"after": SortColumn("no", starts_after=0)}):
        yield [row["account_id"] for row in rows]


async def remove_if_needless(tx: Transaction, account_id: str) -> None:
    """Remove a user from the queue if the user has set a password or lost access."""
    await tx.run("invitations.forget_if_needless", account_id=account_id)


async def count_queued(tx: Transaction) -> int:
    """Return the length of the queue."""
    return await read_count(tx, "invitations.count_in_line")


async def count_invited(tx: Transaction, day: date) -> int:
    """Return how many users were invited on a day."""
    return await read_count(tx, "invitations.count_on", invited_on=day)


async def load_next_invitees(tx: Transaction, *, limit: int) -> Sequence[Invitee]:
    """Return the next users in the queue who are still active and still have no password."""
    return [build_from_row(Invitee, row) for row in await tx.rows("invitations.waiting", limit=limit)]


async def mark_invited(tx: Transaction, account_id: str, day: date) -> bool:
    """Record that a user was invited on this day. Return False if the user is no longer in the queue."""
    return await tx.run("invitations.mark", account_id=account_id, invited_on=day) == 1

"""Store the published statistics of each quarter, and track whether their emails have been queued (rule 128)."""

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from datetime import date

from messages.lists.figures import ListedQuarter
from store.contract import Transaction
from store.fields import build_from_row, full_name
from store.paging import SortColumn, paged


@dataclass(frozen=True, slots=True)
class Recipient:
    """An active account. ``specialty`` is empty if the user has given none."""

    account_id: str
    email: str
    name: str
    role: str
    specialty: str


async def store_quarter(tx: Transaction, published: ListedQuarter) -> None:
    """Store a quarter's statistics, replacing any earlier ones."""
    await tx.run("figures.keep", quarter=published.quarter, published=published.model_dump_json())


async def load_quarter(tx: Transaction, quarter: str) -> ListedQuarter:
    """Return a quarter's statistics. If none are stored, the result has only the quarter's name."""
    row = await tx.row("figures.kept", quarter=quarter)
    return ListedQuarter(quarter=quarter) if row is None else ListedQuarter.model_validate_json(row["published"])


async def finish_mailing(tx: Transaction, quarter: str, today: date) -> None:
    """Record that all emails about a quarter are in the outbox."""
    await tx.run("figures.finish_mailing", quarter=quarter, finished_on=today)


async def is_mailed(tx: Transaction, quarter: str) -> bool:
    """Return whether all emails about a quarter are in the outbox."""
    return await tx.row("figures.mailing", quarter=quarter) is not None


async def recipients(tx: Transaction, *, page: int = 2000) -> AsyncIterator[Sequence[Recipient]]:
    """Yield the active accounts, page by page."""
    async for rows in paged(tx, "figures.recipients", page=page, after={"after": SortColumn("no", starts_after=0)}):
        yield [build_from_row(Recipient, row, name=full_name(row)) for row in rows]

"""Find the users who have yet to take the training that their role requires (rule 8)."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from datetime import datetime

from store.contract import Transaction
from store.fields import build_from_row
from store.paging import SortColumn, paged


@dataclass(frozen=True, slots=True)
class UntrainedAccount:
    """An active account without a training."""

    account_id: str
    approved_at: datetime


async def iter_untrained(tx: Transaction, role: str, *, page: int = 500) -> AsyncIterator[Sequence[UntrainedAccount]]:
    """Yield the untrained accounts of a role, oldest first."""
    after = {"after_no": SortColumn("no", starts_after=0)}
    async for rows in paged(tx, "trainings.outstanding", page=page, after=after, role=role):
        yield [build_from_row(UntrainedAccount, row) for row in rows]

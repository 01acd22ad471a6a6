"""Find the users who have yet to take the training that their role requires (rule 8)."""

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
    role_changed_at: datetime | None = None
    has_grace: bool = False
    """Whether the account had its role before release 0.15.0, which began to enforce the training for all roles."""

    @property
    def role_approved_at(self) -> datetime:
        """Return when the account got its current role."""
        return self.role_changed_at or self.approved_at


async def iter_untrained(tx: Transaction, role: str, *, page: int = 500) -> AsyncIterator[Sequence[UntrainedAccount]]:
    """Yield the untrained accounts of a role, oldest first."""
    after = {"after_no": SortColumn("no", starts_after=0)}
    async for rows in paged(tx, "trainings.outstanding", page=page, after=after, role=role):
        yield [build_from_row(UntrainedAccount, row, has_grace=row["training_grace_role"] == role) for row in rows]


async def has_grace(tx: Transaction, account_id: str) -> bool:
    """Return ``UntrainedAccount.has_grace`` of one account."""
    return await tx.row("trainings.grace", account_id=account_id) is not None

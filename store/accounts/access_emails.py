"""Read the emails that tell a user of losing or regaining access (rules 20, 21 and 23)."""

from dataclasses import dataclass
from datetime import date

from store.accounts.suspensions import Cause
from store.contract import Transaction
from store.fields import build_from_row


@dataclass(frozen=True, slots=True)
class AccessEmail:
    """A row of the outbox."""

    no: int
    name: str
    key: str | None
    state: str
    reply: str | None
    unknowns: int
    """How many attempts ended without a result, so that the email may have arrived."""
    leased_by: str | None


async def list_for_address(tx: Transaction, address: str) -> list[AccessEmail]:
    """Return the emails to one address in any state, oldest first."""
    return [build_from_row(AccessEmail, row) for row in await tx.rows("access_emails.to_address", destination=address)]


async def load_end_dates(tx: Transaction, account_id: str) -> dict[Cause, date | None]:
    """Return why an account is suspended, each cause with the day on which it ends, if it has one."""
    rows = await tx.rows("access_emails.causes", account_id=account_id)
    return {row["cause"]: date.fromisoformat(row["until_on"]) if row["until_on"] else None for row in rows}

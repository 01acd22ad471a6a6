"""Store the last day on which each user used the system. A delegate's search is not the supervisor's use."""

from datetime import date

from store.contract import Transaction


async def get(tx: Transaction, account_id: str) -> date | None:
    """Return the day of a user's last use, or None if none is recorded."""
    row = await tx.row("last_uses.one", account_id=account_id)
    return None if row is None else date.fromisoformat(row["used_on"])


async def record(tx: Transaction, account_id: str, used_on: date) -> None:
    """Record a use. Only the first of a day writes, so that a user's searches do not wait for each other's row lock."""
    last_used_on = await get(tx, account_id)
    if last_used_on is None or last_used_on < used_on:
        await tx.run("last_uses.save", account_id=account_id, used_on=used_on)

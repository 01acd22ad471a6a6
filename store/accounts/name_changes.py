"""Find the names that users have reported and no administrator has confirmed (rule 22)."""

from datetime import datetime

from store.contract import Transaction, parse_timestamp


async def list_unconfirmed(tx: Transaction, since: datetime, until: datetime) -> dict[str, datetime]:
    """Return when each user last reported a name between two times, if no administrator has confirmed it."""
    rows = await tx.rows("name_changes.unconfirmed", since=since, until=until)
    return {row["account_id"]: parse_timestamp(row["changed_at"]) for row in rows}

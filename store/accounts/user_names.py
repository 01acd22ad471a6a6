"""Read only the name of a user or an applicant, for pages that show many of them."""

from messages.values.sentences import format_full_name
from store.contract import Transaction


async def get(tx: Transaction, user_id: str) -> str | None:
    """Return the current name of an account or a registration, or None if the ID is unknown."""
    row = await tx.row("user_names.one", user_id=user_id)
    return None if row is None else format_full_name(row["first_name"], row["last_name"])

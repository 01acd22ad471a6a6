"""Store when a user got a new role, and find the requests for reports that came before it (rule 97)."""

from store.contract import Transaction


async def record(tx: Transaction, change_id: str, *, seq: int) -> None:
    """Store the message that approved a request for a new role."""
    await tx.run("role_changes.set_seq", change_id=change_id, seq=seq)


async def has_changed_since(tx: Transaction, account_id: str, request_id: str) -> bool:
    """Return whether an account got a new role after this request for a report."""
    return await tx.row("role_changes.after_request", account_id=account_id, request_id=request_id) is not None


async def list_open_request_ids(tx: Transaction, account_id: str) -> list[str]:
    """Return an investigator's requests that wait for a decision, or for the report to be collected."""
    return [row["request_id"] for row in await tx.rows("role_changes.open_requests", account_id=account_id)]

"""Let a message end a delegate's link although one of the two addresses has changed since it was sent (rule 20)."""

from __future__ import annotations

from dataclasses import replace

from handlers.context import AnyContext
from messages.delegate import DelegateUnlinked
from store.accounts import accounts, addresses, applicants
from store.contract import Transaction


async def follow_address_changes(context: AnyContext) -> AnyContext:
    """Return the context, with the present addresses of the people whose link its message ends."""
    message = context.message
    if not isinstance(message, DelegateUnlinked):
        return context
    present_addresses = {}
    for field in ("delegate", "supervisor"):
        account_id = None if field == message.by else message.linked_id
        present_addresses[field] = await _find_present_address(context.tx, getattr(message, field), account_id)
    return replace(context, message=message.model_copy(update=present_addresses))


async def _find_present_address(tx: Transaction, address: str, account_id: str | None) -> str:
    """Return the address of the person who has this one or had it last. With an ID, only that person counts."""
    if account_id is None and await applicants.find_by_address(tx, address):
        return address
    holders = [
        holder for holder in await addresses.list_accounts(tx, address) if account_id in (None, holder.account_id)
    ]
    if not holders or any(holder.is_present for holder in holders):
        return address
    account = await accounts.get(tx, holders[0].account_id)
    assert account is not None  # accounts are never deleted
    return account.email

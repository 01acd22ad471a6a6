"""Let a message end a delegate's link, or add to a user's tickets, although an address in it has changed (rules 20, 75)."""

from __future__ import annotations

from dataclasses import replace

from handlers.context import AnyContext
from handlers.replays.declarations import Decision
from messages.delegate import DelegateUnlinked
from messages.message import normalize_address
from messages.ticket import TicketOpened, TicketReplyReceived
from store.accounts import accounts, addresses, applicants
from store.contract import Transaction
from store.messaging import decisions
from store.messaging.decisions import Subject


async def declare_move(tx: Transaction, account_id: str) -> Decision:
    """Return the decision that an account leaves its present address."""
    return Decision(_name_move(account_id, await _load_address(tx, account_id)), can_be_superseded=False)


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


async def follow_requester(context: AnyContext) -> AnyContext:
    """Return the context of a late message, with the present address of its ticket's requester."""
    message = context.message
    if not isinstance(message, TicketOpened | TicketReplyReceived) or message.requester_email is None:
        return context
    address = await _follow_later_move(context, message.requester_email)
    return replace(context, message=message.model_copy(update={"requester_email": address}))


async def _follow_later_move(context: AnyContext, address: str) -> str:
    """Return where the holder of an address has moved since the message was received, or else the same address.

    An earlier move does not count, because the message may then be from the mailbox's next owner.
    """
    for holder in await addresses.list_accounts(context.tx, address):
        move = _name_move(holder.account_id, address)
        async for _ in decisions.iter_later(context.tx, move, context.seq, context.sent_by):
            return await _load_address(context.tx, holder.account_id)
    return address


def _name_move(account_id: str, former_address: str) -> Subject:
    return Subject("former address", account_id, normalize_address(former_address))


async def _find_present_address(tx: Transaction, address: str, account_id: str | None) -> str:
    """Return the address of the person who has this one or had it last. With an ID, only that person counts."""
    if account_id is None and await applicants.find_by_address(tx, address):
        return address
    holders = [
        holder for holder in await addresses.list_accounts(tx, address) if account_id in (None, holder.account_id)
    ]
    if not holders or any(holder.is_present for holder in holders):
        return address
    return await _load_address(tx, holders[0].account_id)


async def _load_address(tx: Transaction, account_id: str) -> str:
    account = await accounts.get(tx, account_id)
    assert account is not None  # accounts are never deleted
    return account.email

"""Let a message about a delegate's link or a ticket reach the right people, although an address has changed (rules 20, 75).

These messages name people by their email addresses. If Ann moves from ann@old.example to ann@new.example, the old address is
replaced in two cases:

* A message that ends her link follows her whenever she moved, so that no access remains (``follow_address_changes``).
* Any message that runs late follows her only if she moved after it was received (``follow_later_moves``).
"""

from dataclasses import replace
from typing import Final

from handlers.context import AnyContext
from handlers.ordering.declarations import Decision
from messages.approval import ApprovalSupervisorDecided
from messages.delegate import DelegateDecided, DelegateLinked, DelegateUnlinked
from messages.message import normalize_address
from messages.ticket import TicketOpened, TicketReplyReceived
from store.accounts import accounts, addresses, applicants
from store.contract import Transaction
from store.messaging import decisions
from store.messaging.decisions import Subject

_ADDRESS_FIELDS: Final = {
    ApprovalSupervisorDecided.kind: ("supervisor",),
    DelegateDecided.kind: ("delegate", "supervisor"),
    DelegateLinked.kind: ("delegate", "supervisor"),
    DelegateUnlinked.kind: ("delegate", "supervisor"),
    TicketOpened.kind: ("requester_email",),
    TicketReplyReceived.kind: ("requester_email",),
}


async def declare_move(tx: Transaction, account_id: str) -> Decision:
    """Return the decision that an account leaves its present address."""
    return Decision.unconditional(_name_move(account_id, await _load_address(tx, account_id)))


async def follow_address_changes(context: AnyContext) -> AnyContext:
    """Give a ``DelegateUnlinked`` the present addresses of both people. Return any other context unchanged."""
    message = context.message
    if not isinstance(message, DelegateUnlinked):
        return context
    present_addresses = {}
    for field in ("delegate", "supervisor"):
        is_other_party = field != message.by  # ``linked_id`` identifies only the person who did not end the link.
        account_id = message.linked_id if is_other_party else None
        present_addresses[field] = await _find_present_address(context.tx, getattr(message, field), account_id)
    return replace(context, message=message.model_copy(update=present_addresses))


async def follow_later_moves(context: AnyContext) -> AnyContext:
    """Replace each address in a late message whose holder has moved since the message was received."""
    message = context.message
    present_addresses = {
        field: await _find_address_after_move(context, address)
        for field in _ADDRESS_FIELDS.get(message.kind, ())
        if (address := getattr(message, field)) is not None
    }
    return replace(context, message=message.model_copy(update=present_addresses)) if present_addresses else context


async def _find_address_after_move(context: AnyContext, address: str) -> str:
    """Return where the holder of an address has moved since the message was received, or else the same address.

    An earlier move does not count, because the message may then be from the mailbox's next owner.
    """
    for holder in await addresses.list_accounts(context.tx, address):
        if await _has_moved_since_receipt(context, holder.account_id, address):
            return await _load_address(context.tx, holder.account_id)
    return address


async def _has_moved_since_receipt(context: AnyContext, account_id: str, address: str) -> bool:
    move = _name_move(account_id, address)
    later_moves = decisions.iter_later(context.tx, move, context.seq, context.sent_by, context.journal_place)
    return await anext(later_moves, None) is not None


def _name_move(account_id: str, former_address: str) -> Subject:
    return Subject("former address", account_id, normalize_address(former_address))


async def _find_present_address(tx: Transaction, address: str, account_id: str | None) -> str:
    """Return the address of the person who has this one or had it last. With an ID, only that person counts."""
    if account_id is None and await applicants.find_by_address(tx, address):
        return address
    holders = await addresses.list_accounts(tx, address)
    if account_id is not None:
        holders = [holder for holder in holders if holder.account_id == account_id]
    if not holders or any(holder.is_present for holder in holders):
        return address
    last_holder = holders[0]
    return await _load_address(tx, last_holder.account_id)


async def _load_address(tx: Transaction, account_id: str) -> str:
    account = await accounts.get(tx, account_id)
    assert account is not None  # accounts are never deleted
    return account.email

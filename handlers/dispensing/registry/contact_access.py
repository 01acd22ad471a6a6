"""Find the pharmacies' contacts who have lost access or changed address, and let administrators confirm them (rule 61).

Such a contact is *in question* until an administrator replaces or confirms it. Its emails continue, because the mailbox may be
the pharmacy's only one. A confirmation covers the situation at that time, so a later loss of access raises the question again.
An address is *vacant* if an account has moved away from it, and nobody has confirmed the contact since.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime

from pydantic import JsonValue

from handlers.context import AnyContext, Context
from handlers.rights.users import describe_situation, is_banned, is_barred
from messages.lists.dispensers import ContactProblem
from messages.message import normalize_address
from store.accounts import accounts, addresses
from store.accounts.addresses import KnownAccount
from store.dispensing import contact_access
from store.dispensing.contact_access import Vacancy


@dataclass(frozen=True, slots=True)
class _Holder:
    """An account that has or had a contact's address."""

    account_id: str
    situation: str
    problem: ContactProblem | None
    lost_access_at: datetime | None = None


async def find_contact_problems(context: Context, contacts: Iterable[str]) -> Mapping[str, ContactProblem]:
    """Return why each of these contacts is in question, by normalized address. Most contacts are not."""
    problems = {}
    for address in await contact_access.select_without_active_holder(context.tx, contacts):
        if problem := await _find_problem(context, address):
            problems[address] = problem
    return problems


@dataclass(frozen=True, slots=True)
class ContactAdvice:
    """The recipients whose emails say whom to ask, because they are in question or cannot submit."""

    addresses: frozenset[str]

    @classmethod
    async def load(cls, context: Context, recipients: Iterable[str]) -> ContactAdvice:
        """Check these recipients. That usually takes one query."""
        candidates = await contact_access.select_without_active_holder(context.tx, recipients)
        advised = [
            address
            for address in candidates
            if await _find_problem(context, address) or await is_barred(context, address)
        ]
        return cls(frozenset(advised))

    def variables_for(self, address: str) -> dict[str, JsonValue]:
        """Return the template variables to add for one recipient."""
        return {"contact_in_question": 1} if normalize_address(address) in self.addresses else {}


async def confirm_contact(context: AnyContext, address: str) -> None:
    """Keep a contact despite what has happened to its holders."""
    known_accounts = await addresses.list_accounts(context.tx, address)
    holders = [await _describe_holder(context, address, known) for known in known_accounts]
    vacancy = await contact_access.get_vacancy(context.tx, address)
    if _has_changed_since(context.received_at, holders, vacancy):
        return  # The message is delayed or replayed, so its sender has not seen the present situation.
    await contact_access.end_vacancy(context.tx, address)
    for holder in holders:
        await contact_access.confirm(context.tx, address, holder.account_id, holder.situation)


def _has_changed_since(moment: datetime, holders: Iterable[_Holder], vacancy: Vacancy | None) -> bool:
    """Return whether an account has lost its access, or has moved away from the address, after a moment."""
    change_times = [vacancy.moved_at if vacancy else None, *(holder.lost_access_at for holder in holders)]
    return any(changed_at and changed_at > moment for changed_at in change_times)


async def _find_problem(context: Context, address: str) -> ContactProblem | None:
    confirmed = await contact_access.load_confirmations(context.tx, address)
    known_accounts = await addresses.list_accounts(context.tx, address)
    # As for the mailbox's access, an open account that has the address now is the only one that counts.
    present_accounts = [known for known in known_accounts if known.is_present]
    for known in present_accounts or known_accounts:
        holder = await _describe_holder(context, address, known)
        if holder.problem and confirmed.get(holder.account_id) != holder.situation:
            return holder.problem
    is_vacant = await contact_access.get_vacancy(context.tx, address) is not None
    return "moved" if is_vacant else None


async def _describe_holder(context: Context, address: str, known: KnownAccount) -> _Holder:
    account = await accounts.get(context.tx, known.account_id)
    assert account is not None  # Accounts are never deleted.
    has_ban = await is_banned(context, known)
    if normalize_address(account.email) != normalize_address(address):
        return _Holder(known.account_id, contact_access.MOVED_AWAY, "former_holder_barred" if has_ban else None)
    lost_at = await contact_access.find_last_loss(context.tx, known.account_id)
    situation = await describe_situation(context, known)
    if known.state == "deactivated" and has_ban:
        return _Holder(known.account_id, situation, "deactivated_and_barred", lost_at)
    return _Holder(known.account_id, situation, None if known.state == "active" else known.state, lost_at)

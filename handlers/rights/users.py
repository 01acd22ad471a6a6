"""Check the permissions of applicants and account holders, and find on whose behalf they act (rules 7, 20, 23).

The checks of a user's own account differ in which states they admit:

    check                       active    suspended    closed    no account
    check_user                  admit     refuse       refuse    refuse
    check_active_holder         admit     refuse       refuse    wait
    check_holder                admit     admit        refuse    wait
    check_holder_by_address     admit     admit        refuse    refuse
    check_applicant_or_user     admit     refuse       refuse    admit
    check_applicant             admit     refuse       refuse    admit

An approved registration becomes an account with the same ID. So the last two keep a suspended or closed account from acting
under its registration ID.
"""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Final

from handlers.context import AnyContext, Context
from handlers.outcomes import Defer, Refuse
from handlers.program.roles import Role
from messages.message import normalize_address
from store.accounts import accounts, addresses, credentials, delegates, suspensions
from store.accounts.accounts import Account
from store.accounts.addresses import KnownAccount
from store.contract import Transaction
from store.dispensing import contact_access
from store.registration import agencies, registrations, trainings

ACCOUNT_UNKNOWN: Final = Defer("account_unknown", "No account with this ID exists.")


@dataclass(frozen=True, slots=True)
class Actor:
    """An active user, and the account on whose behalf they act."""

    account_id: str
    role: Role
    acts_for: str
    """The supervisor's account ID for a delegate, and the user's own ID for anyone else."""
    linked_since: datetime | None = None
    """For a delegate, when the link to the supervisor began."""
    name: str = field(default="", compare=False)
    """The user's first and last name, if the account was loaded."""
    supervisor_role: Role | None = field(default=None, compare=False)
    """For a delegate, the role of the supervisor."""


async def require_active_account(context: AnyContext, account_id: str, *, field: str) -> Account:
    """Return the active account that a field of the message names.

    Raises:
        Refuse: there is none.
    """
    account = await accounts.get(context.tx, account_id)
    if account is None or account.state != "active":
        raise _not_active_refusal(field)
    return account


async def lock_account(context: Context, account_id: str) -> Account:
    """Return an account that no other transaction can change until this one ends. If it is unknown, the message waits."""
    account = await accounts.get_for_update(context.tx, account_id)
    if account is None:
        raise ACCOUNT_UNKNOWN
    return account


async def resolve_actor(context: AnyContext, account_id: str, on_behalf_of: str | None, *, field: str) -> Actor:
    """Return who acts and on whose behalf. Refuse a delegate who is not linked to that supervisor (rules 7, 23)."""
    account = await require_active_account(context, account_id, field=field)
    role = context.programme.roles.named(account.role)
    name = f"{account.first_name} {account.last_name}"
    if not role.is_delegate:
        if on_behalf_of not in (None, account_id):
            raise Refuse("not_a_delegate", "Only a delegate can act on behalf of another user.", field="on_behalf_of")
        return Actor(account_id, role, acts_for=account_id, name=name)
    if on_behalf_of is None:
        raise Refuse(
            "supervisor_missing",
            "A delegate must specify the supervisor on whose behalf the request is made.",
            field="on_behalf_of",
        )
    # This is None unless the supervisor has approved a link to this delegate.
    linked_since = await delegates.get_approval_time(context.tx, account_id, on_behalf_of)
    supervisor_role = await _load_role(context, on_behalf_of) if linked_since else None
    if supervisor_role is None or not supervisor_role.delegates:
        raise Refuse(
            "not_linked",
            "This delegate is not authorized to act on behalf of this supervisor (rules 7, 23).",
            field="on_behalf_of",
        )
    return Actor(
        account_id, role, acts_for=on_behalf_of, linked_since=linked_since, name=name, supervisor_role=supervisor_role
    )


async def can_have_delegates(context: Context, account_id: str) -> bool:
    """Return whether the account's role may supervise today. Its links stay stored while it may not (rule 7)."""
    role = await _load_role(context, account_id)
    return role is not None and role.delegates


async def _load_role(context: Context, account_id: str) -> Role | None:
    account = await accounts.get(context.tx, account_id)
    return None if account is None else context.programme.roles.named_or_removed(account.role)


async def has_full_access(tx: Transaction, account_id: str, role: Role) -> bool:
    """Return whether an account may do all that its role allows. Some roles need a training first (rules 8, 9)."""
    if not role.training or await agencies.is_trained(tx, account_id):
        return True
    return allows_training_grace(role) and await trainings.has_grace(tx, account_id)


def allows_training_grace(role: Role) -> bool:
    """Return whether a role's users from before release 0.15.0 keep their access without the training, which they had then."""
    return role.queries != "with_case"


async def check_applicant(context: AnyContext, registration_id: str, field: str) -> None:
    """Check a step that only applicants take. Whoever has lost an account was approved, so the refusal says that."""
    if await _has_lost_access(context, registration_id):
        raise Refuse("not_pending", "This registration has already been approved.", field=field)


async def check_applicant_or_user(context: AnyContext, registration_id: str, field: str) -> None:
    """Check a step that both applicants and active users take."""
    if await _has_lost_access(context, registration_id):
        raise _not_active_refusal(field)


async def check_holder(context: AnyContext, account_id: str, field: str) -> Account:
    """Return an active or suspended account. Wait for one that does not exist yet."""
    account = await lock_account(context, account_id)
    if not account.is_open:
        raise Refuse("account_closed", f"This account is {account.state} (rule 20).", field=field)
    return account


async def check_active_holder(context: AnyContext, account_id: str, field: str) -> None:
    """Refuse an account that is not active. Wait for one that does not exist yet."""
    account = await check_holder(context, account_id, field)
    if account.state != "active":
        raise _not_active_refusal(field)


async def check_holder_by_address(context: AnyContext, address: str, field: str) -> None:
    """Refuse an address without an active or suspended account."""
    if await accounts.find_by_address(context.tx, address) is None:
        raise Refuse("account_unknown", "No open account was found for this email address.", field=field)


async def check_user(context: AnyContext, account_id: str, field: str) -> None:
    """Refuse an account that is not active."""
    await require_active_account(context, account_id, field=field)


async def check_supervisor(context: AnyContext, address: str, field: str) -> Account:
    """Return the account of a supervisor. Refuse an address that has no account, or a role without delegates (rule 7)."""
    account = await accounts.find_by_address(context.tx, address)
    if account is None or account.state != "active":
        raise Refuse("supervisor_unknown", "No active account was found for this email address (rule 7).", field=field)
    if not context.programme.roles.named(account.role).delegates:
        raise Refuse("not_a_supervisor", "This account's role cannot have delegates (rule 7).", field=field)
    return account


async def check_delegate(context: AnyContext, address: str, field: str) -> Account:
    """Return the account of a delegate. Refuse an address that has no account, or another role (rules 7, 23)."""
    account = await accounts.find_by_address(context.tx, address)
    if account is None or account.state != "active":
        raise Refuse("delegate_unknown", "No active account was found for this email address (rule 23).", field=field)
    if not context.programme.roles.named(account.role).is_delegate:
        raise Refuse("not_a_delegate", "This account does not have a delegate role (rule 7).", field=field)
    return account


async def _has_lost_access(context: AnyContext, account_id: str) -> bool:
    account = await accounts.get(context.tx, account_id)
    return account is not None and account.state != "active"


def _not_active_refusal(field: str) -> Refuse:
    return Refuse("account_not_active", f"The {field} does not have an active account.", field=field)


async def check_address_free(tx: Transaction, address: str, *, field: str) -> None:
    """Refuse an address that a pending registration or an open account has (rule 2)."""
    if await registrations.address_in_use(tx, address):
        text = "This email address is already used by a pending registration or an active account (rule 2)."
        raise Refuse("address_in_use", text, field=field)


async def is_address_reused(tx: Transaction, account: Account) -> bool:
    """Return whether an account is closed, and a pending registration or an open account has its address now (rule 2)."""
    return not account.is_open and await registrations.address_in_use(tx, account.email)


async def is_barred(context: Context, address: str) -> bool:
    """Return whether the account of an email address is suspended or revoked, or is deactivated but still under a ban.

    If an open account has the address now, only that one counts. Otherwise, all accounts that ever had it do, except
    those that had moved away when an administrator confirmed the address as a pharmacy's contact (rule 61).

    For example, a pharmacist moves her account away from the pharmacy's mailbox, and is then revoked. The mailbox is barred
    until her successor has an open account there, or an administrator confirms it.
    """
    all_accounts = await addresses.list_accounts(context.tx, address)
    # ``is_present`` marks the open account that has the address now.
    current_accounts = [account for account in all_accounts if account.is_present]
    for account in current_accounts or all_accounts:
        if await is_banned(context, account) and not await _had_moved_away_at_confirmation(context, address, account):
            return True
    return False


async def _had_moved_away_at_confirmation(context: Context, address: str, account: KnownAccount) -> bool:
    confirmations = await contact_access.load_confirmations(context.tx, address)
    return confirmations.get(account.account_id) == contact_access.MOVED_AWAY


async def needs_confirmation(context: Context, address: str) -> bool:
    """Return whether a contact's mailbox must wait for a confirmation, because its account has moved away or was deactivated.

    A dismissed user, or whoever reads the mailbox next, could otherwise submit with a one-time link, without a password or MFA.
    """
    known_accounts = await addresses.list_accounts(context.tx, address)
    if any(known.is_present for known in known_accounts):
        return False
    vacancy = await contact_access.get_vacancy(context.tx, address)
    if vacancy is not None and vacancy.moved_at is not None:
        return True
    confirmations = await contact_access.load_confirmations(context.tx, address)
    for known in known_accounts:
        account = await accounts.get(context.tx, known.account_id)
        has_address = account is not None and normalize_address(account.email) == normalize_address(address)
        if has_address and confirmations.get(known.account_id) != await describe_situation(context, known):
            return True
    return False


async def describe_situation(context: Context, account: KnownAccount) -> str:
    """Return a text that changes whenever a contact's confirmation must no longer apply. Its wording is stored."""
    lost_at = await contact_access.find_last_loss(context.tx, account.account_id)
    return f"{account.state}, {'barred' if await is_banned(context, account) else 'not barred'}, since {lost_at}"


async def is_banned(context: Context, account: KnownAccount) -> bool:
    """Return whether an account bars its user. Deactivation ends no sanction and no administrator's suspension (rule 20)."""
    if account.state != "deactivated":
        return account.state != "active"
    if "administrator" in await suspensions.list_causes(context.tx, account.account_id):
        return True
    sanctioned_kinds = await credentials.list_sanctioned_kinds(context.tx, account.account_id)
    return any(kind in context.programme.roles.named_or_removed(account.role).credentials for kind in sanctioned_kinds)


async def check_contact(context: AnyContext, address: str, field: str) -> None:
    """Refuse the contact of a pharmacy whose access was taken away. The register says for which pharmacies they act."""
    if await is_barred(context, address):
        raise Refuse(
            "account_not_active", "The account with this email address is suspended or revoked (rule 20).", field=field
        )
    if await needs_confirmation(context, address):
        text = (
            "This contact's account was deactivated, or has moved to another email address. "
            "An administrator must confirm the contact, in the portal or with confirmed_contacts (rule 61)."
        )
        raise Refuse("account_not_active", text, field=field)

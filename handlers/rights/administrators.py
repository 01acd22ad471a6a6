"""Determine who is currently an administrator, and therefore who gets the administrators' emails (rules 10, 20).

People are identified by email address. An administrator either has an active account with the Admin role, or is named
in the settings. The state of an account overrides the settings: a named person whose account is suspended or closed has
no access.
"""

from collections.abc import Iterable
from typing import Literal

from handlers.context import Context
from messages.message import normalize_address
from store.accounts import addresses

AddressStatus = Literal["nothing", "admin_account", "other_account", "ended"]
"""What an address has: no account ever, an active Admin account, another active account, or access that has ended."""


async def is_administrator(context: Context, address: str) -> bool:
    """Return whether an address has an active Admin account, or is named by the site and has not lost its access."""
    return is_address_allowed(await classify_address(context, address), address, context.programme.administrators)


async def list_administrator_addresses(context: Context) -> list[str]:
    """Return the address of each administrator once. Whoever may act as one gets their emails, and nobody else."""
    recipients = [address for address in context.programme.administrators if await is_administrator(context, address)]
    for role_name in context.programme.roles.list_names(lambda role: role.is_admin):
        role_addresses = await addresses.list_by_role(context.tx, role_name)
        recipients += [address for address in role_addresses if not is_address_listed(address, recipients)]
    return recipients


async def list_on_call_addresses(context: Context) -> list[str]:
    """Return who gets emails about critical tickets: the people on call who still have access, or else the administrators."""
    on_call = [address for address in context.programme.on_call if await classify_address(context, address) != "ended"]
    return on_call or await list_administrator_addresses(context)


async def classify_address(context: Context, address: str) -> AddressStatus:
    """Classify an address by the accounts that have it or once had it.

    An Admin who has lost access cannot regain it by changing addresses or by opening an account with another role.
    """
    # The accounts come newest first, and ``is_present`` marks the open account that has the address now.
    accounts = await addresses.list_accounts(context.tx, address)
    if not accounts:
        return "nothing"
    admin_accounts = [
        account for account in accounts if context.programme.roles.named_or_removed(account.role).is_admin
    ]
    if any(account.state == "active" and account.is_present for account in admin_accounts):
        return "admin_account"
    current_account = next((account for account in accounts if account.is_present), accounts[0])
    if current_account.state != "active":
        return "ended"
    if admin_accounts and admin_accounts[0].state != "active":
        return "ended"
    return "other_account"


def is_address_allowed(status: AddressStatus, address: str, configured_addresses: Iterable[str]) -> bool:
    """Return whether an address may act: by its Admin account, or because a setting names it."""
    return status == "admin_account" or (status != "ended" and is_address_listed(address, configured_addresses))


def is_address_listed(address: str, listed_addresses: Iterable[str]) -> bool:
    """Return whether the address is among these, however it is written."""
    return normalize_address(address) in map(normalize_address, listed_addresses)

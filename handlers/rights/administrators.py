"""Determine who is currently an administrator, and therefore who gets the administrators' emails (rules 10, 20).

People are identified by email address. An administrator either has an active account with the Admin role, or is named
in the settings. The state of an account overrides the settings: a named person whose account is suspended or closed has
no access.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal

from handlers.context import Context
from messages.message import normalise_address
from store.accounts import addresses

Held = Literal["nothing", "admin_account", "other_account", "ended"]
"""What an address has: no account ever, an active Admin account, another active account, or access that has ended."""


async def is_administrator(context: Context, address: str) -> bool:
    """Return whether an address has an active Admin account, or is named by the site and has not lost its access."""
    return is_allowed(await held_by(context, address), address, context.programme.administrators)


async def administrators_to_tell(context: Context) -> list[str]:
    """Return the address of each administrator once. Whoever may act as one gets their emails, and nobody else."""
    recipients = [address for address in context.programme.administrators if await is_administrator(context, address)]
    for role in context.programme.roles:
        if role.is_admin:
            role_addresses = await addresses.of_role(context.tx, role.name)
            recipients += [address for address in role_addresses if not is_named(address, recipients)]
    return recipients


async def on_call_to_tell(context: Context) -> list[str]:
    """Return who gets emails about critical tickets: the people on call who still have access, or else the administrators."""
    on_call = [address for address in context.programme.on_call if await held_by(context, address) != "ended"]
    return on_call or await administrators_to_tell(context)


async def held_by(context: Context, address: str) -> Held:
    """Classify an address by the accounts that have it or once had it.

    An Admin who has lost access cannot regain it by changing addresses or by opening an account with another role.
    """
    # The accounts come newest first, and ``is_present`` marks the open account that has the address now.
    accounts = await addresses.accounts_of(context.tx, address)
    if not accounts:
        return "nothing"
    admin_accounts = [account for account in accounts if context.programme.roles.named(account.role).is_admin]
    if any(account.state == "active" and account.is_present for account in admin_accounts):
        return "admin_account"
    current_account = next((account for account in accounts if account.is_present), accounts[0])
    if current_account.state != "active":
        return "ended"
    if admin_accounts and admin_accounts[0].state != "active":
        return "ended"
    return "other_account"


def is_allowed(held: Held, address: str, named: Iterable[str]) -> bool:
    """Return whether an address may act: by its Admin account, or because a setting names it."""
    return held == "admin_account" or (held != "ended" and is_named(address, named))


def is_named(address: str, named: Iterable[str]) -> bool:
    """Return whether the address is among these, however it is written."""
    return normalise_address(address) in map(normalise_address, named)

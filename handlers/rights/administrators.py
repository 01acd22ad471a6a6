"""Find who is an administrator now, and so who gets their e-mails (rules 10, 20). An account's state wins over every setting."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal

from handlers.context import Context
from messages.message import normalise_address
from store.accounts import addresses

Held = Literal["nothing", "admin_account", "other_account", "ended"]


async def is_administrator(context: Context, address: str) -> bool:
    """Return whether an address has an active Admin account, or is named by the site and has not lost its access."""
    return is_allowed(await held_by(context, address), address, context.programme.administrators)


async def administrators_to_tell(context: Context) -> list[str]:
    """Return the address of each administrator once. Whoever may act as one gets their e-mails, and nobody else."""
    found = [one for one in context.programme.administrators if await is_administrator(context, one)]
    for role in context.programme.roles:
        if role.is_admin:
            found += [one for one in await addresses.of_role(context.tx, role.name) if not is_named(one, found)]
    return found


async def on_call_to_tell(context: Context) -> list[str]:
    """Return who gets e-mails about critical tickets: the people on call who still have access, or else the administrators."""
    on_call = [one for one in context.programme.on_call if await held_by(context, one) != "ended"]
    return on_call or await administrators_to_tell(context)


async def held_by(context: Context, address: str) -> Held:
    """Return what the accounts that have or had an address say about it.

    Neither a new address nor a new account of another role brings back what an Admin has lost.
    """
    known = await addresses.accounts_of(context.tx, address)
    if not known:
        return "nothing"
    admins = [one for one in known if context.programme.roles.named(one.role).is_admin]
    if any(one.state == "active" and one.is_present for one in admins):
        return "admin_account"
    present = next((one for one in known if one.is_present), known[0])
    has_ended = present.state != "active" or (bool(admins) and admins[0].state != "active")
    return "ended" if has_ended else "other_account"


def is_allowed(held: Held, address: str, named: Iterable[str]) -> bool:
    """Return whether an address may act: by its Admin account, or because a setting names it."""
    return held == "admin_account" or (held != "ended" and is_named(address, named))


def is_named(address: str, named: Iterable[str]) -> bool:
    """Return whether the address is among these, however it is written."""
    return normalise_address(address) in map(normalise_address, named)

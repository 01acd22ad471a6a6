"""Check administrators, support staff and the programme manager (rules 6, 10, 20, 73).

They act by an e-mail address, which a setting may name. The state of their account wins over every setting.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal

from handlers.context import Context
from handlers.outcomes import Refuse
from messages.message import normalise_address
from store.accounts import addresses

_Held = Literal["nothing", "admin_account", "other_account", "ended"]


async def is_administrator(context: Context, address: str) -> bool:
    """Return whether an address has an active Admin account, or is named by the site and has not lost its access."""
    return _is_allowed(await _held_by(context, address), address, context.programme.administrators)


async def administrators_to_tell(context: Context) -> list[str]:
    """Return the address of each administrator once. Whoever may act as one gets their e-mails, and nobody else."""
    found = [one for one in context.programme.administrators if await is_administrator(context, one)]
    for role in context.programme.roles:
        if role.is_admin:
            found += [one for one in await addresses.of_role(context.tx, role.name) if not _is_named(one, found)]
    return found


async def on_call_to_tell(context: Context) -> list[str]:
    """Return who gets e-mails about critical tickets: the people on call who still have access, or else the administrators."""
    on_call = [one for one in context.programme.on_call if await _held_by(context, one) != "ended"]
    return on_call or await administrators_to_tell(context)


async def check_administrator(context: Context, address: str, field: str = "administrator") -> None:
    """Refuse the message unless the address belongs to an administrator."""
    if not await is_administrator(context, address):
        raise Refuse(
            "not_an_administrator",
            f"The {field} is no active administrator (rules 6 and 10). Administrators are active accounts of the role "
            "Admin, and the addresses in PMP_ADMINISTRATORS unless their account is suspended or closed.",
            field=field,
        )


async def check_staff(context: Context, address: str, field: str) -> None:
    """Refuse the message unless the address belongs to support staff or an administrator (rule 73)."""
    listed, held = context.programme.support_staff, await _held_by(context, address)
    if held == "nothing" and not listed:
        return
    if not _is_allowed(held, address, (*listed, *context.programme.administrators)):
        raise Refuse(
            "not_an_administrator",
            f"The {field} is neither an active administrator nor support staff (rules 10 and 73). "
            "The setting PMP_SUPPORT_STAFF names the staff. A suspended or closed account never acts.",
            field=field,
        )


async def check_programme_manager(context: Context, address: str, field: str) -> None:
    """Refuse the message unless the address is the programme manager's. Without one, administrators act (rule 10)."""
    manager = context.programme.programme_manager
    if manager is None:
        await check_administrator(context, address, field)
    elif not _is_named(address, [manager]):
        raise Refuse(
            "not_the_programme_manager", "Only the programme manager authorises an Admin (rule 10).", field=field
        )
    elif await _held_by(context, address) == "ended":
        text = "The account of the program manager is suspended or closed (rule 20)."
        raise Refuse("not_an_administrator", text, field=field)


async def _held_by(context: Context, address: str) -> _Held:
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


def _is_allowed(held: _Held, address: str, named: Iterable[str]) -> bool:
    return held == "admin_account" or (held != "ended" and _is_named(address, named))


def _is_named(address: str, named: Iterable[str]) -> bool:
    return normalise_address(address) in map(normalise_address, named)

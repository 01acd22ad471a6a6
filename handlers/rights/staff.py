"""Check administrators, support staff and the programme manager (rules 6, 10, 20, 73).

They act by an e-mail address, which a setting may name. The state of their account wins over every setting.
"""

from __future__ import annotations

from handlers.context import Context
from handlers.outcomes import Refuse
from handlers.rights.administrators import held_by, is_administrator, is_allowed, is_named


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
    listed, held = context.programme.support_staff, await held_by(context, address)
    if held == "nothing" and not listed:
        return
    if not is_allowed(held, address, (*listed, *context.programme.administrators)):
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
    elif not is_named(address, [manager]):
        raise Refuse(
            "not_the_programme_manager", "Only the programme manager authorises an Admin (rule 10).", field=field
        )
    elif await held_by(context, address) == "ended":
        text = "The account of the program manager is suspended or closed (rule 20)."
        raise Refuse("not_an_administrator", text, field=field)

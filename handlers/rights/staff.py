"""Check the permissions of administrators, support staff and the program manager (rules 6, 10, 20, 73).

They are identified by an email address, which the settings may name. The state of their account overrides the settings.
"""

from handlers.context import Context
from handlers.outcomes import Refuse
from handlers.rights.administrators import classify_address, is_address_allowed, is_address_listed, is_administrator


async def check_administrator(context: Context, address: str, field: str = "administrator") -> None:
    """Refuse the message unless the address belongs to an administrator."""
    if not await is_administrator(context, address):
        raise Refuse(
            "not_an_administrator",
            f"The {field} is not an active administrator (rules 6 and 10). Administrators are active accounts with the "
            "Admin role, and the email addresses in PMP_ADMINISTRATORS unless their account is suspended or closed.",
            field=field,
        )


async def check_staff(context: Context, address: str, field: str) -> None:
    """Refuse the message unless the address belongs to support staff or an administrator (rule 73)."""
    support_staff = context.programme.support_staff
    address_status = await classify_address(context, address)
    if not is_address_allowed(address_status, address, (*support_staff, *context.programme.administrators)):
        raise Refuse(
            "not_an_administrator",
            f"The {field} is neither an active administrator nor a member of the support staff (rules 10 and 73). "
            "Support staff are listed in PMP_SUPPORT_STAFF. A suspended or closed account cannot perform any action.",
            field=field,
        )


async def list_support_staff_addresses(context: Context) -> list[str]:
    """Return the support staff whom the settings name and who still have access, except those who are administrators too."""
    return [
        address
        for address in context.programme.support_staff
        if await classify_address(context, address) != "ended" and not await is_administrator(context, address)
    ]


async def check_programme_manager(context: Context, address: str, field: str) -> None:
    """Refuse the message unless the address is the program manager's. Without one, administrators act (rule 10)."""
    manager = context.programme.programme_manager
    if manager is None:
        await check_administrator(context, address, field)
    elif not is_address_listed(address, [manager]):
        raise Refuse(
            "not_the_programme_manager",
            "Only the program manager can authorize an administrator (rule 10).",
            field=field,
        )
    elif await classify_address(context, address) == "ended":
        text = "The program manager's account is suspended or closed (rule 20)."
        raise Refuse("not_an_administrator", text, field=field)

"""Compare the roles file with the roles that the database needs. Closed accounts and decided registrations need none."""

from handlers.program.roles import MissingRole, Roles
from store.contract import Transaction


async def refuse_missing_roles(tx: Transaction, roles: Roles) -> None:
    """Check that the role of every open account, pending registration and pending role change exists.

    Raises:
        MissingRole: names each role that does not.
    """
    used_names = sorted(row["role"] for row in await tx.rows("roles_in_use.all"))
    if missing_names := [name for name in used_names if roles.find(name) is None]:
        raise MissingRole(*missing_names)

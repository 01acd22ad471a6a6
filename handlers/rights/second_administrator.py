"""Check that two administrators are really two people (rule 125).

Someone who both authorized and approved an Admin account could also be its user. Each administrator therefore stands
for everyone who could control the account, and two are independent if nobody could control both. For example, if Ann
alone authorized and approved Bob's account, Ann and Bob are not independent. If Ann authorized it and Carl approved it,
they are.

The operator vouches for the administrators who are named in the settings.
"""

from handlers.context import Context
from handlers.rights.administrators import is_address_listed
from handlers.rights.subjects import find_own_account_ids
from messages.message import normalize_address
from store.registration import registrations


async def are_independent(context: Context, first: str, second: str) -> bool:
    """Return whether no single person can act with both addresses."""
    shared_controllers = await _find_possible_controllers(context, first) & await _find_possible_controllers(
        context, second
    )
    # One person can act with both addresses if a shared controller is one of the two, or can sign in.
    for address in shared_controllers:
        # An address without an account cannot sign in, so it does not count. The operator approves the first administrators
        # in the name of such an address.
        if is_address_listed(address, (first, second)) or await find_own_account_ids(context, address):
            return False
    return True


async def _find_possible_controllers(context: Context, address: str, seen: frozenset[str] = frozenset()) -> set[str]:
    """Return all addresses of a person, and of everybody who could have made the person's Admin account alone."""
    controllers = {normalize_address(address)}
    for account_id in await find_own_account_ids(context, address) - seen:
        registration = await registrations.get(context.tx, account_id)
        assert registration is not None, "every account began as a registration"
        controllers.add(normalize_address(registration.email))  # it stays the same when the account's address changes
        is_admin = context.programme.roles.named_or_removed(registration.role).is_admin
        if is_admin and not is_address_listed(address, context.programme.administrators):
            deciders = await registrations.list_deciders(context.tx, account_id)
            controllers_per_decider = [
                await _find_possible_controllers(context, decider, seen | {account_id}) for decider in deciders
            ]
            if controllers_per_decider:
                controllers |= set.intersection(
                    *controllers_per_decider
                )  # only someone behind every decision could have acted alone
    return controllers

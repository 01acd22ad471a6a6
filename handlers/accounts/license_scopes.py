"""Decide whom the status of a professional license concerns (rule 21).

A dentist and a pharmacist can both have the license number 012345. So a status that names an account is that person's alone,
and a status that names only the number is every holder's. A sanction that names only a number which several people have is
nobody's, and "Access to verify" lists them all.

The *scope* of a stored status says whose it is: one person's, or else ``SHARED_SCOPE``. An account has the shared status until
one is reported for its user. For example, the dentist's license is revoked by account ID, and a later message calls 012345
active. That message may mean the pharmacist, so it reaches the shared status, and the dentist's revocation remains.
"""

from dataclasses import dataclass, replace
from itertools import pairwise

from handlers.context import Context
from handlers.outcomes import Refuse
from messages.credential import SANCTIONS
from store.accounts import credentials, license_scopes
from store.accounts.accounts import OPEN_STATES
from store.accounts.credentials import CredentialStatus
from store.accounts.license_scopes import SHARED_SCOPE, UNASSIGNED_SCOPE, LicenseHolder, build_scope, get_owner_id
from store.accounts.numbers import PersonDetails
from store.registration import registrations
from store.registration.registrations import Registration


@dataclass(frozen=True, slots=True)
class Reach:
    """The stored statuses that a message concerns."""

    scopes: tuple[str, ...] = (SHARED_SCOPE,)
    """The scopes in which the message's status is stored and judged."""
    keeps_sanction: bool = False
    """Whether a sanction was left out, because the message may be about another person."""
    account_ids: tuple[str, ...] = ()
    """The accounts of the person whom the message names. Those without a status of their own get the first scope's."""
    assigns_sanction: bool = False
    """Whether the message says whose sanction it was that an earlier one reported for the number alone."""


async def find_reach(context: Context, status: CredentialStatus, account_id: str | None) -> Reach:
    """Return which stored statuses a message about any kind of credential concerns."""
    if status.kind != "license":
        return Reach()
    await credentials.lock_all(context.tx, "license", [status.key])  # Messages about one number take turns.
    if account_id is not None:
        unassigned_status = (await license_scopes.load_statuses(context.tx, status.key)).get(UNASSIGNED_SCOPE)
        reach = await find_persons_reach(context, status.key, account_id)
        return replace(reach, assigns_sanction=status.status in SANCTIONS and status.status == unassigned_status)
    if status.status == "active" or not await _has_several_licensees(context, status.key):
        return await _find_numbers_reach(context, status)
    if status.status not in SANCTIONS:
        text = "Several users have this license number. Send account_id to say whose license has lapsed."
        raise Refuse("field_missing", text, field="account_id")
    return Reach((UNASSIGNED_SCOPE,))


async def _has_several_licensees(context: Context, key: str) -> bool:
    """Return whether the open accounts of different people have this number as their license."""
    holders = await license_scopes.list_holders(context.tx, key)
    open_ids = [holder.account_id for holder in holders if _is_open(holder)]
    return not all([await _has_same_name_and_birth_date(context, *pair) for pair in pairwise(open_ids)])


async def _find_numbers_reach(context: Context, status: CredentialStatus) -> Reach:
    """Return the reach of a message that names only a number: every status of it, except a sanction that it must not end."""
    holders = await license_scopes.list_holders(context.tx, status.key)
    status_by_scope = await license_scopes.load_statuses(context.tx, status.key)
    status_by_scope.pop(UNASSIGNED_SCOPE, None)
    scopes = []
    keeps_sanction = False
    for scope, personal_status in status_by_scope.items():
        would_end_sanction = status.status == "active" and personal_status in SANCTIONS
        if would_end_sanction and await _has_other_holder(context, scope, holders):
            keeps_sanction = True
        else:
            scopes.append(scope)
    is_shared_status_in_use = any(holder.scope == SHARED_SCOPE for holder in holders)
    if is_shared_status_in_use or not scopes:  # A status must be stored somewhere, even if nobody has it yet.
        scopes.append(SHARED_SCOPE)
    return Reach(tuple(scopes), keeps_sanction)


async def find_persons_reach(context: Context, key: str, account_id: str) -> Reach:
    """Return the reach of a message that names an account.

    It includes the person's other accounts, because the licensing system may not know that someone has registered again.
    """
    holders = await license_scopes.list_holders(context.tx, key)
    named = [holder for holder in holders if holder.account_id == account_id]
    is_named_open = any(map(_is_open, named))
    own_accounts = list(named)
    second_accounts = []  # These are open at the same time as the named one.
    for holder in holders:
        if holder in named:
            continue
        if is_named_open and _is_open(holder):
            if await _has_same_name_and_birth_date(context, holder.account_id, account_id):
                second_accounts.append(holder)
        elif await _is_same_licensee(context, holder.account_id, account_id):
            own_accounts.append(holder)
    # The named account takes the first scope, which must not be that of a second account with a newer status.
    scopes = _list_personal_scopes(own_accounts) or [build_scope(account_id)]
    scopes += _list_personal_scopes(second_accounts)
    account_ids = {account_id, *(holder.account_id for holder in (*own_accounts, *second_accounts))}
    return Reach(tuple(dict.fromkeys(scopes)), account_ids=tuple(sorted(account_ids)))


def _list_personal_scopes(holders: list[LicenseHolder]) -> list[str]:
    return [holder.scope for holder in holders if holder.scope != SHARED_SCOPE]


async def share_license_status(context: Context, reach: Reach) -> None:
    """Give the status that a message has stored for a person to all accounts of that person."""
    for account_id in reach.account_ids:
        await license_scopes.follow(context.tx, account_id, reach.scopes[0])


async def inherit_license_status(context: Context, account_id: str) -> None:
    """Give an account the license status of the same person's other account, so that registering again ends no sanction."""
    number = await credentials.get_number(context.tx, account_id, "license")
    if number is None:
        return
    for scope in await license_scopes.load_statuses(context.tx, number):
        if await _is_same_licensee(context, account_id, get_owner_id(scope)):
            await license_scopes.follow(context.tx, account_id, scope)
            return


async def _has_other_holder(context: Context, scope: str, holders: list[LicenseHolder]) -> bool:
    """Return whether the number may also be another person's. The owner's own closed accounts do not count."""
    for holder in holders:
        if holder.scope == scope:
            continue
        if _is_open(holder) or not await _is_same_licensee(context, holder.account_id, get_owner_id(scope)):
            return True
    return False


def _is_open(holder: LicenseHolder) -> bool:
    return holder.state in OPEN_STATES


async def _is_same_licensee(context: Context, account_id: str, other_id: str) -> bool:
    """Compare two accounts or applicants by their registrations. An account has the ID of its registration."""
    registration = await registrations.get(context.tx, account_id)
    other = await registrations.get(context.tx, other_id)
    if registration is None or other is None:
        return False
    # The license type does not count, because an applicant could escape a sanction by typing another one.
    return describe_person(registration).is_same(describe_person(other))


async def _has_same_name_and_birth_date(context: Context, account_id: str, other_id: str) -> bool:
    """Compare the approved forms. An email address proves nothing here, because it may have passed to a colleague."""
    forms = [await registrations.get(context.tx, registration_id) for registration_id in (account_id, other_id)]
    person, other = (describe_person(form) for form in forms if form is not None)
    has_same_birth_date = person.born_on is not None and person.born_on == other.born_on
    return has_same_birth_date and person.name.casefold() == other.name.casefold()


def describe_person(registration: Registration) -> PersonDetails:
    """Return the details by which the same person's registrations are recognized."""
    return PersonDetails(registration.name, registration.email, registration.applicant.date_of_birth)

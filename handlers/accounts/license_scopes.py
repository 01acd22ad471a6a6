"""Decide whom the status of a professional license concerns (rule 21).

A dentist and a pharmacist can both have the license number 012345. So a status that names an account is that person's alone,
and a status that names only the number is every holder's.
"""

from __future__ import annotations

from dataclasses import dataclass

from handlers.context import Context
from messages.credential import SANCTIONS
from store.accounts import credentials, license_scopes
from store.accounts.accounts import OPEN_STATES
from store.accounts.credentials import CredentialStatus
from store.accounts.license_scopes import LicenseHolder, build_scope, get_owner_id
from store.accounts.numbers import PersonDetails
from store.registration import registrations
from store.registration.registrations import Registration


@dataclass(frozen=True, slots=True)
class Reach:
    """The stored statuses that a message concerns."""

    scopes: tuple[str, ...] = ("",)
    """The scopes of those that are in force for someone."""
    keeps_sanction: bool = False
    """Whether a sanction was left out, because the message may be about another person."""
    account_ids: tuple[str, ...] = ()
    """The accounts of the person whom the message names. Those without a status of their own get the first scope's."""


async def find_reach(context: Context, status: CredentialStatus, account_id: str | None) -> Reach:
    """Return which stored statuses a message about any kind of credential concerns."""
    if status.kind != "license":
        return Reach()
    await credentials.lock_all(context.tx, "license", [status.key])  # Messages about one number take turns.
    if account_id is not None:
        return await find_persons_reach(context, status.key, account_id)
    holders = await license_scopes.list_holders(context.tx, status.key)
    own_statuses = await license_scopes.load_statuses(context.tx, status.key)
    scopes = []
    for scope, own_status in own_statuses.items():
        would_end_sanction = status.status == "active" and own_status in SANCTIONS
        if not would_end_sanction or not await _has_other_holder(context, scope, holders):
            scopes.append(scope)
    keeps_sanction = len(scopes) < len(own_statuses)
    if not scopes or any(holder.scope == "" for holder in holders):
        scopes.append("")
    return Reach(tuple(scopes), keeps_sanction)


async def find_persons_reach(context: Context, key: str, account_id: str) -> Reach:
    """Include the person's other accounts, because the licensing system may not know that someone has registered again."""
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
    # A newer status of a second account must not keep this one from the named account.
    scopes = _list_scopes(own_accounts) or [build_scope(account_id)]
    scopes += _list_scopes(second_accounts)
    account_ids = {account_id, *(holder.account_id for holder in (*own_accounts, *second_accounts))}
    return Reach(tuple(dict.fromkeys(scopes)), account_ids=tuple(sorted(account_ids)))


def _list_scopes(holders: list[LicenseHolder]) -> list[str]:
    return [holder.scope for holder in holders if holder.scope]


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


async def _is_same_licensee(context: Context, registration_id: str, other_id: str) -> bool:
    registration = await registrations.get(context.tx, registration_id)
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

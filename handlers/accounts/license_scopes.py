"""Decide whom the status of a professional license concerns (rule 21).

A dentist and a pharmacist can both have the license number 012345. So a status that names an account is that person's alone,
and a status that names only the number is every holder's.
"""

from __future__ import annotations

from dataclasses import dataclass

from handlers.context import Context
from messages.credential import SANCTIONS
from store.accounts import credentials, license_scopes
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


async def find_reach(context: Context, status: CredentialStatus, account_id: str | None) -> Reach:
    """Return which stored statuses a message about any kind of credential concerns."""
    if status.kind != "license":
        return Reach()
    await credentials.lock_all(context.tx, "license", [status.key])  # Messages about one number take turns.
    holders = await license_scopes.list_holders(context.tx, status.key)
    if account_id is not None:
        scope = next((holder.scope for holder in holders if holder.account_id == account_id), "")
        return Reach((scope or build_scope(account_id),))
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
        is_open = holder.state in ("active", "suspended")
        if is_open or not await _is_same_licensee(context, holder.account_id, get_owner_id(scope)):
            return True
    return False


async def _is_same_licensee(context: Context, registration_id: str, other_id: str) -> bool:
    one = await registrations.get(context.tx, registration_id)
    other = await registrations.get(context.tx, other_id)
    if one is None or other is None:
        return False
    # The license type does not count, because an applicant could escape a sanction by typing another one.
    return _describe_person(one).is_same(_describe_person(other))


def _describe_person(registration: Registration) -> PersonDetails:
    return PersonDetails(registration.name, registration.email, registration.applicant.date_of_birth)

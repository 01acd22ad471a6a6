"""Find a practitioner's account from all the identifiers that an EHR system has for that person (rule 94).

An identifier is an account ID, an NPI, a DEA number or a state license number. Each identifier yields a set of
candidate accounts, and exactly one account must be in all the sets. For example, if a license matches the accounts A
and B, and the NPI matches only A, the result is A.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple, Protocol

from handlers.patients.names import name_words, surname
from messages.values.identifier_systems import ACCOUNT, DEA, LICENSE, NPI
from store.accounts import numbers
from store.accounts.numbers import NumberHolder
from store.contract import Transaction

_PREFIXES: Final = {NPI: "NPI:", DEA: "DEA:", LICENSE: "license:", ACCOUNT: "account:"}
"""With such a prefix, an identifier cannot be the ID of any account, so the workers refuse the request."""
_VALUE_LENGTH_MAX: Final = 56
"""With the longest prefix, this fills the 64 characters of an ID."""
_SHARED_NUMBER: Final = (
    "More than one account has this NPI, DEA number or license number, so the requester cannot be identified. "
    "Please call the program office, or send the account ID."
)
_DIFFERENT_PERSONS: Final = (
    "The identifiers sent for this practitioner belong to different people. Please correct them in the EHR."
)


class _Identifier(Protocol):
    @property
    def system(self) -> str: ...
    @property
    def value(self) -> str: ...


class _User(Protocol):
    """A practitioner, as a FHIR request or a launch describes them."""

    @property
    def identifiers(self) -> Sequence[_Identifier]: ...
    @property
    def last_names(self) -> Sequence[str]: ...


@dataclass(frozen=True, slots=True)
class AccountMatch:
    """The result of looking up a practitioner."""

    account_id: str
    """The account's ID. If there is no single match, it is a prefixed identifier, so that the refusal records who asked."""
    doubt: str = ""
    """The reason why the identifiers do not point to one person. Empty if there is no conflict."""


class _NumberLookup(NamedTuple):
    """The accounts that have one NPI, DEA number or license number. A pending registration is neither open nor closed."""

    open_holders: dict[str, NumberHolder]
    """The active and suspended accounts, by ID. An account has the ID of its registration."""
    former_holder: NumberHolder | None = None
    """The newest revoked or deactivated account, if the number is unique and no open account has it."""


async def find_practitioner_account(tx: Transaction, user: _User) -> AccountMatch:
    """Return the one account that the identifiers point to. An identifier that no account has is ignored."""
    account_ids = [identifier for identifier in user.identifiers if identifier.system == ACCOUNT]
    other_identifiers = [identifier for identifier in user.identifiers if identifier.system != ACCOUNT]
    preferred = (account_ids or other_identifiers)[0]
    placeholder_id = f"{_PREFIXES[preferred.system]}{preferred.value[:_VALUE_LENGTH_MAX]}"

    lookups = []
    for identifier in other_identifiers:
        # If several accounts claim the same number, only an account ID can tell which of them is meant.
        if not account_ids and _is_unique(identifier) and await numbers.find_competing_accounts(tx, identifier.value):
            return AccountMatch(placeholder_id, _SHARED_NUMBER)
        lookups.append(await _look_up_number(tx, identifier, user.last_names))
    return _choose_account(account_ids, lookups, placeholder_id)


def _is_unique(identifier: _Identifier) -> bool:
    """Return whether a number is issued to only one person, as an NPI and a DEA number are."""
    return identifier.system != LICENSE


async def _look_up_number(tx: Transaction, identifier: _Identifier, last_names: Sequence[str]) -> _NumberLookup:
    holders = await _find_holders(tx, identifier, last_names)
    open_holders = {holder.registration_id: holder for holder in holders if holder.is_open}
    closed_holders = [holder for holder in holders if holder.is_closed]
    if closed_holders and not open_holders and _is_unique(identifier):
        return _NumberLookup(open_holders={}, former_holder=closed_holders[-1])
    return _NumberLookup(open_holders)


def _choose_account(
    account_ids: Sequence[_Identifier], lookups: Sequence[_NumberLookup], placeholder_id: str
) -> AccountMatch:
    """Return the only account that fits every account ID, and every number that an open account has."""
    candidate_sets = [{identifier.value} for identifier in account_ids]
    candidate_sets += [set(lookup.open_holders) for lookup in lookups if lookup.open_holders]
    if not candidate_sets:
        return AccountMatch(placeholder_id)
    common_ids = set.intersection(*candidate_sets)
    if not common_ids:
        return AccountMatch(placeholder_id, _DIFFERENT_PERSONS)
    if len(common_ids) > 1:
        return AccountMatch(placeholder_id, _SHARED_NUMBER)
    (account_id,) = common_ids
    if _has_number_of_another_person(account_id, lookups):
        return AccountMatch(placeholder_id, _DIFFERENT_PERSONS)
    return AccountMatch(account_id)


def _has_number_of_another_person(account_id: str, lookups: Sequence[_NumberLookup]) -> bool:
    """Return whether one of the numbers belonged to the closed account of somebody other than this account's user."""
    own_holders = [lookup.open_holders[account_id] for lookup in lookups if account_id in lookup.open_holders]
    if not own_holders:
        return False
    # An identity is the name, email address and birth date by which two accounts are recognized as one person's.
    identity = own_holders[-1].identity
    former_holders = [lookup.former_holder for lookup in lookups if lookup.former_holder is not None]
    return not all(identity.is_same(holder.identity) for holder in former_holders)


async def _find_holders(tx: Transaction, identifier: _Identifier, last_names: Sequence[str]) -> list[NumberHolder]:
    """Return who has an identifier. Boards and states reuse each other's numbers, so a license must match the last name too."""
    if identifier.system != LICENSE:
        holders = await numbers.find_holders(tx, identifier.value)
        # ``is_replaced`` means that the number is only on the original form, and the account now has another one.
        return [holder for holder in holders if not holder.is_replaced]
    user_names = set(map(_normalize_last_name, last_names))
    licensees = await numbers.find_license_holders(tx, identifier.value)
    return [holder for holder in licensees if not user_names.isdisjoint(map(_normalize_last_name, holder.last_names))]


def _normalize_last_name(last_name: str) -> str:
    return "".join(name_words(surname(last_name)))

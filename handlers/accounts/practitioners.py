"""Find a practitioner's account from all the identifiers that an EHR system has for that person (rule 94).

An identifier is an account ID, an NPI, a DEA number or a state license number. Each identifier yields a set of
candidate accounts, and exactly one account must be in all the sets. For example, if a license matches the accounts A
and B, and the NPI matches only A, the result is A.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, Protocol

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


async def find_practitioner_account(tx: Transaction, user: _User) -> AccountMatch:
    """Return the one account that the identifiers point to. An identifier that no account has is ignored."""
    account_ids = [identifier for identifier in user.identifiers if identifier.system == ACCOUNT]
    other_identifiers = [identifier for identifier in user.identifiers if identifier.system != ACCOUNT]
    preferred = (account_ids or other_identifiers)[0]
    placeholder_id = f"{_PREFIXES[preferred.system]}{preferred.value[:_VALUE_LENGTH_MAX]}"

    candidate_sets = [{identifier.value} for identifier in account_ids]
    open_holders: dict[str, NumberHolder] = {}
    former_holders: list[NumberHolder] = []
    for identifier in other_identifiers:
        is_unique_number = identifier.system != LICENSE
        # If several accounts claim the same number, only an account ID can tell which of them is meant.
        if not account_ids and is_unique_number and await numbers.find_competing_accounts(tx, identifier.value):
            return AccountMatch(placeholder_id, _SHARED_NUMBER)
        holders = await _find_holders(tx, identifier, user.last_names)
        # An account has the ID of its registration. It is open if it is active or suspended, and closed if it is revoked or
        # deactivated. A pending registration is neither.
        candidates = {holder.registration_id: holder for holder in holders if holder.is_open}
        if candidates:
            candidate_sets.append(set(candidates))
            open_holders |= candidates
        elif is_unique_number:
            closed_holders = [holder for holder in holders if holder.is_closed]
            former_holders += closed_holders[-1:]  # only the newest
    return _choose_account(candidate_sets, open_holders, former_holders, placeholder_id)


def _choose_account(
    candidate_sets: list[set[str]],
    open_holders: dict[str, NumberHolder],
    former_holders: list[NumberHolder],
    placeholder_id: str,
) -> AccountMatch:
    """Return the only account that is in every set, unless one of the numbers belonged to another person's closed account."""
    if not candidate_sets:
        return AccountMatch(placeholder_id)
    common_ids = set.intersection(*candidate_sets)
    if not common_ids:
        return AccountMatch(placeholder_id, _DIFFERENT_PERSONS)
    if len(common_ids) > 1:
        return AccountMatch(placeholder_id, _SHARED_NUMBER)
    (account_id,) = common_ids
    if account_id in open_holders and not all(map(open_holders[account_id].is_same_person, former_holders)):
        return AccountMatch(placeholder_id, _DIFFERENT_PERSONS)
    return AccountMatch(account_id)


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

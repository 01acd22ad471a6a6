"""Find the bans that concern one account (rule 21).

A *ban* is an administrator's suspension or revocation, or a *sanction* by the office that issued one of the user's numbers.
A sanction is *certain* if it names the account or its exact number. License numbers have several spellings, so one that only
has the same digits (its *serial*) is an uncertain ban. For example, a revocation of 012345 may concern the holder of MD012345.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final, Self

from handlers.accounts.states import CREDENTIAL_NAMES
from handlers.context import Context
from handlers.registration.license_spellings import may_be_same_license, split_license
from store.accounts import bans, known_numbers, license_scopes, suspensions
from store.accounts.accounts import Account
from store.accounts.bans import Sanction
from store.accounts.credentials import UNDATED, Kind
from store.accounts.known_numbers import KnownNumber
from store.accounts.license_scopes import UNASSIGNED_SCOPE, build_scope, get_owner_id

_BOARD_ACCOUNTS_MIN: Final = 20
"""Once this many accounts have a prefix, their roles show which professions its board licenses."""


@dataclass(frozen=True, slots=True)
class Ban:
    """A reason why the user of an account should have no access."""

    key: str
    began_at: datetime
    sanction: Sanction | None = None
    decision: str = ""
    """What an administrator did to the account, if the ban is no sanction."""
    is_certain: bool = True
    """False if the sanctioned number only has the same digits as one of the account's."""

    def describe(self, person: str) -> str:
        """Return the ban as a clause about "this user" or "the same person"."""
        if self.sanction is None:
            return f"an administrator has {self.decision} {person}’s other account"
        credential = f"{CREDENTIAL_NAMES[self.sanction.kind]} {self.sanction.key}"
        if self.sanction.scope == UNASSIGNED_SCOPE:
            return f"{person} is one of several with the {credential}, and one of those was {self.sanction.status}"
        if self.is_certain:
            return f"{person}’s {credential} was {self.sanction.status}"
        return f"{person} has a number with the same digits as the {self.sanction.status} {credential}"


@dataclass(frozen=True, slots=True)
class BanFinder:
    """An index of all sanctions on file, in which the numbers of accounts are looked up."""

    _context: Context
    _sanctions_by_serial: dict[tuple[Kind, str], list[Sanction]]
    _sanctions_by_scope: dict[str, list[Sanction]]
    _role_counts_by_prefix: dict[str, dict[str, int]] = field(default_factory=dict)
    """Each prefix is counted once, because that reads all license numbers."""

    @classmethod
    async def load(cls, context: Context) -> Self:
        """Return a finder for this transaction."""
        finder = cls(context, defaultdict(list), defaultdict(list))
        for sanction in await bans.list_sanctions(context.tx):
            finder._sanctions_by_serial[_get_serial(sanction)].append(sanction)
            if sanction.scope:
                finder._sanctions_by_scope[sanction.scope].append(sanction)
        return finder

    def select_possibly_sanctioned(self, numbers_by_id: Mapping[str, Sequence[KnownNumber]]) -> set[str]:
        """Return the accounts that a sanction names, or that have the serial of a sanctioned number. This needs no query."""
        account_ids = {get_owner_id(scope) for scope in self._sanctions_by_scope}
        for account_id, numbers in numbers_by_id.items():
            if any(_get_serial(number) in self._sanctions_by_serial for number in numbers):
                account_ids.add(account_id)
        return account_ids

    async def list_bans(self, account: Account) -> list[Ban]:
        """Return an administrator's ban of this account, if any, and those for sanctions."""
        tx, account_id = self._context.tx, account.account_id
        decisions = []
        if account.state == "revoked" or "administrator" in await suspensions.list_causes(tx, account_id):
            decision = "revoked" if account.state == "revoked" else "suspended"
            barred_at = await bans.get_barred_at(tx, account_id) or UNDATED
            decisions.append(Ban(f"account {account_id}", barred_at, decision=decision))
        return decisions + await self.list_sanction_bans(account)

    async def list_sanction_bans(self, account: Account) -> list[Ban]:
        """Return a ban for each sanction that concerns this account, or may."""
        tx, account_id = self._context.tx, account.account_id
        # A sanction that names the account concerns its user, even if the number was corrected afterward.
        is_certain_by_sanction = dict.fromkeys(self._sanctions_by_scope.get(build_scope(account_id), ()), True)
        numbers = await known_numbers.load(tx, account_id)
        for number in numbers:
            for sanction in self._sanctions_by_serial.get(_get_serial(number), ()):
                if sanction.key == number.key:
                    scope, _status = await known_numbers.get_status(tx, account_id, number)
                    if sanction.scope in (scope, UNASSIGNED_SCOPE):
                        is_certain_by_sanction[sanction] = True
                elif await self._may_be_misspelled(account, numbers, sanction):
                    is_certain_by_sanction.setdefault(sanction, False)
        return [
            self._build_ban(sanction, is_certain=is_certain) for sanction, is_certain in is_certain_by_sanction.items()
        ]

    async def _may_be_misspelled(self, account: Account, numbers: Sequence[KnownNumber], sanction: Sanction) -> bool:
        """Return whether a license that has the digits of one of the account's may be that one, and not another board's."""
        own_keys = [number.key for number in numbers if _get_serial(number) == _get_serial(sanction)]
        if sanction.scope or sanction.key in own_keys:  # It is known whom it concerns.
            return False
        prefix = split_license(sanction.key).prefix
        if not prefix:
            return True
        if prefixed_keys := [key for key in own_keys if split_license(key).prefix]:
            return any(may_be_same_license(key, sanction.key) for key in prefixed_keys)
        # A number with a prefix has only one holder.
        if await license_scopes.list_holders(self._context.tx, sanction.key):
            return False
        return await self._may_board_license(prefix, account.role)

    async def _may_board_license(self, prefix: str, role: str) -> bool:
        """Return whether the board that uses this prefix licenses this role, or has too few accounts to tell."""
        if prefix not in self._role_counts_by_prefix:
            self._role_counts_by_prefix[prefix] = await known_numbers.count_roles_with_prefix(self._context.tx, prefix)
        count_by_role = self._role_counts_by_prefix[prefix]
        return role in count_by_role or sum(count_by_role.values()) < _BOARD_ACCOUNTS_MIN

    def _build_ban(self, sanction: Sanction, *, is_certain: bool) -> Ban:
        # A renewal that is on hold has a date in the future.
        has_begun = sanction.lapses_on <= self._context.today
        lapsed_at = self._context.policy.day_begins(sanction.lapses_on) if has_begun else UNDATED
        began_at = max(lapsed_at, sanction.message_at or UNDATED)
        return Ban(f"{sanction.kind} {sanction.key} {sanction.status}", began_at, sanction, is_certain=is_certain)


def _get_serial(number: KnownNumber | Sanction) -> tuple[Kind, str]:
    """Return what all spellings of a number share."""
    return number.kind, split_license(number.key).serial if number.kind == "license" else number.key

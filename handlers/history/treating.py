"""Tell which users treat the patients whose histories they get (rule 115)."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import timedelta
from typing import Final

from handlers.digest import DigestContext
from handlers.patients.keys import KEY_DIGITS
from handlers.reviews.attribution import attribute_by_npi
from store.accounts import accounts
from store.contract import Transaction
from store.dispensing import dispensers
from store.history import requests
from store.history.requests import Look
from store.registration import registrations
from store.reviews import reviews, treatments
from store.reviews.reviews import Numbers
from store.reviews.treatments import month_of

_LOOKS_DAYS, _TREATED_DAYS = 30, 90
_PATIENTS_MIN: Final = 20
_TIMES_USUAL: Final = 3
_QUICK_MAX: Final = 1000  # So many requests are compared in about a tenth of a second.


@dataclass(slots=True)
class Treating:
    """Compares looks with the newest records. A fill is by a user if it has a number of the user, or of the user's pharmacy."""

    context: DigestContext
    _numbers: dict[str, frozenset[str]] = field(default_factory=dict)

    async def known(self, looks: Iterable[Look]) -> list[Look]:
        """Return the looks of users who can be found in records. A pharmacist needs the pharmacy's number on the form."""
        return [one for one in looks if await self._numbers_of(one.acts_for)]

    async def among(self, looks: Iterable[Look]) -> set[Look]:
        """Return the looks at patients who had a fill by this user in the last months."""
        asked = {one: await self._numbers_of(one.acts_for) for one in looks}
        since = self.context.today - timedelta(days=_LOOKS_DAYS + _TREATED_DAYS)
        months = {one.patient_id[:KEY_DIGITS]: month_of(since.isoformat()) for one in asked}
        records = await treatments.records_since(self.context.tx, months) if months else []
        records = [*records, *await attribute_by_npi(self.context.tx, records)]
        fills = {(one.patient_key, number) for one in records for number in (one.prescriber, one.dispenser)}
        return {
            one
            for one, numbers in asked.items()
            if any((one.patient_id[:KEY_DIGITS], number) in fills for number in numbers)
        }

    async def _numbers_of(self, account_id: str) -> frozenset[str]:
        if account_id not in self._numbers:
            self._numbers[account_id] = frozenset(await numbers_in_fills(self.context.tx, account_id))
        return self._numbers[account_id]


async def numbers_in_fills(tx: Transaction, account_id: str) -> Numbers:
    """Return the numbers by which a fill is this user's. That of the user's pharmacy is among the others."""
    form = await registrations.get(tx, account_id)
    pharmacy = await dispensers.get(tx, (form and form.applicant.ncpdp) or "")
    own = await reviews.numbers_of(tx, account_id)
    return replace(own, others=(*own.others, pharmacy.dispenser)) if pharmacy else own


async def has_many_looks(context: DigestContext) -> bool:
    """Return whether there are too many requests to compare them while somebody waits."""
    since = min(context.now - timedelta(days=_LOOKS_DAYS), context.since_last[0])
    return await requests.count_since(context.tx, since, limit=_QUICK_MAX + 1) > _QUICK_MAX


async def untreated_patients(context: DigestContext, treating: Treating) -> Sequence[tuple[str, int]]:
    """Return users who look at patients without a fill by them far more often than others of their role, and how often."""
    looks, without, roles = Counter[str](), Counter[str](), dict[str, str]()
    async for page in requests.looks(context.tx, since=context.now - timedelta(days=_LOOKS_DAYS)):
        known = await treating.known(page)
        treated = await treating.among(known)
        looks.update(one.requester_id for one in known)
        without.update(one.requester_id for one in known if one not in treated)
    for user in looks:
        account = await accounts.get(context.tx, user)
        roles[user] = account.role if account else ""
    return [*_unusual(looks, without, roles)]


def _unusual(looks: Counter[str], without: Counter[str], roles: dict[str, str]) -> Iterator[tuple[str, int]]:
    usual = {
        role: sum(without[user] for user in looks if roles[user] == role)
        / sum(number for user, number in looks.items() if roles[user] == role)
        for role in set(roles.values())
    }
    for user, number in without.items():
        if number >= _PATIENTS_MIN and number / looks[user] >= _TIMES_USUAL * usual[roles[user]]:
            yield user, number

"""Add up the figures of each prescriber, whose several numbers count as one (rules 102, 107, 126).

Whether a number is an account's is known only at the end, when all fills have been compared with the account's name. So each
number is counted alone, and an account keeps only what its numbers have counted twice.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from decimal import Decimal
from functools import lru_cache
from operator import add, sub
from typing import NamedTuple

from handlers.measures.fills import Fill
from handlers.measures.patients import covered_days, mme_of
from handlers.measures.results import Number, PrescriberFigures
from handlers.patients.matching import is_similar_name
from handlers.reviews.attribution import read_prescriber
from handlers.reviews.shared_numbers import SharedNumber, can_be_shared
from store.measures.reading import Account

_is_similar_name = lru_cache(maxsize=4096)(is_similar_name)


class _Counts(NamedTuple):
    scheduled_fills: int = 0
    reviews_needed: int = 0
    reviews_made: int = 0
    opioid_patients: int = 0
    opioid_fills: int = 0
    opioid_days: int = 0
    mme: Number = 0
    not_assessed_fills: int = 0

    def plus(self, other: _Counts) -> _Counts:
        return _Counts._make(map(add, self, other))

    def minus(self, other: _Counts) -> _Counts:
        return _Counts._make(map(sub, self, other))


class Prescribers:
    """The figures of all prescribers so far."""

    def __init__(self, accounts: Iterable[Account]) -> None:
        self._accounts: dict[str, list[Account]] = {}
        for account in accounts:
            for number in account.numbers:
                self._accounts.setdefault(number, []).append(account)
        self._counts: dict[str, _Counts] = defaultdict(_Counts)
        self._counted_twice: dict[str, _Counts] = defaultdict(_Counts)
        self._names: dict[str, str] = {}
        self._votes: Counter[tuple[str, str]] = Counter()
        """For an account and a number: the fills with the account's name, less those with another."""
        self._shared_numbers: dict[str, SharedNumber] = {}

    def separate_shared_numbers(self, fills: Iterable[Fill]) -> None:
        """Give the fills of different prescribers under one unregistered DEA number different identifiers (rule 21)."""
        for fill in fills:
            number = fill.prescriber
            if can_be_shared(number) and number not in self._accounts:
                if number not in self._shared_numbers:
                    self._shared_numbers[number] = SharedNumber(number)
                fill.prescriber = self._shared_numbers[number].identify(read_prescriber(fill.original))

    def add(self, fills: Iterable[Fill]) -> tuple[int, int]:
        """Add the fills of one patient. Return how many reviews they needed, and how many were made."""
        by_number: dict[str, list[Fill]] = defaultdict(list)
        for fill in fills:
            if fill.covered or fill.is_not_assessed or (fill.duty and fill.duty.needs_review):
                by_number[fill.prescriber].append(fill)
        counts = {number: _counts_of(own) for number, own in by_number.items()}
        numbers_by_account: dict[str, list[str]] = defaultdict(list)
        for number, own in by_number.items():
            self._counts[number] = self._counts[number].plus(counts[number])
            names = (f"{fill.original('PRE06')} {fill.original('PRE05')}".strip() for fill in own)
            self._names[number] = max(self._names.get(number, ""), *names)  # the same in any order of records
            for account in self._accounts.get(number, ()):
                self._votes[account.account_id, number] += sum(1 if _has_name_of(fill, account) else -1 for fill in own)
                numbers_by_account[account.account_id].append(number)
        for account_id, numbers in numbers_by_account.items():
            if len(numbers) > 1:
                together = _counts_of([fill for number in numbers for fill in by_number[number]])
                twice = _sum(counts[number] for number in numbers).minus(together)
                self._counted_twice[account_id] = self._counted_twice[account_id].plus(twice)
        total = _sum(counts.values())
        return total.reviews_needed, total.reviews_made

    def count(self, fills: Sequence[Fill]) -> int:
        """Return the number of prescribers in the fills of one patient. A number is an account's if a fill has its name."""
        owners = {
            fill.prescriber: account.no
            for fill in fills
            for account in self._accounts.get(fill.prescriber, ())
            if _has_name_of(fill, account)
        }
        return len({owners.get(fill.prescriber, fill.prescriber) for fill in fills if fill.prescriber})

    def figures(self, *, has_reviews: bool) -> Iterator[PrescriberFigures]:
        """Yield each prescriber. Every number is in one row, also if two accounts have it."""
        left = set(self._counts)
        for number in sorted(left):
            if number not in left:
                continue
            account = next((account for account in self._accounts.get(number, ()) if self._owns(account, left)), None)
            numbers = sorted(left.intersection(account.numbers)) if account else [number]
            left.difference_update(numbers)
            counts = _sum(self._counts[own] for own in numbers)
            if account:
                counts = counts.minus(self._counted_twice.get(account.account_id, _Counts()))
            if any(counts):
                yield PrescriberFigures(
                    numbers=tuple(numbers),
                    name=account.name if account else self._names[number],
                    account_id=account.account_id if account else "",
                    scheduled_fills=counts.scheduled_fills,
                    reviews_needed=counts.reviews_needed if has_reviews else None,
                    reviews_made=counts.reviews_made if has_reviews else None,
                    opioid_patients=counts.opioid_patients,
                    opioid_fills=counts.opioid_fills,
                    opioid_days=counts.opioid_days,
                    mme=Decimal(counts.mme),
                    not_assessed_fills=counts.not_assessed_fills,
                )

    def _owns(self, account: Account, left: set[str]) -> bool:
        """Tell whether no number of an account is in another row, or has mostly another name (rule 102)."""
        used = (number for number in account.numbers if number in self._counts)
        return all(number in left and self._votes[account.account_id, number] >= 0 for number in used)


def _has_name_of(fill: Fill, account: Account) -> bool:
    return _is_similar_name(account.approved_name, fill.original("PRE05"))


def _sum(counts: Iterable[_Counts]) -> _Counts:
    return _Counts(*map(sum, zip(*counts, strict=True)))


def _counts_of(fills: Sequence[Fill]) -> _Counts:
    """Count the fills of one patient and prescriber. All fills that were written on one day need one review."""
    opioids = [fill for fill in fills if fill.is_opioid]
    days = covered_days(opioids).bit_count()
    duties = [(fill.written_on, fill.duty.is_reviewed) for fill in fills if fill.duty and fill.duty.needs_review]
    return _Counts(
        scheduled_fills=sum(fill.is_in_quarter for fill in fills if fill.duty),
        reviews_needed=len({day for day, _ in duties}),
        reviews_made=len({day for day, is_reviewed in duties if is_reviewed}),
        opioid_patients=int(days > 0),
        opioid_fills=sum(fill.is_in_quarter for fill in opioids),
        opioid_days=days,
        mme=mme_of(opioids),
        not_assessed_fills=sum(fill.is_not_assessed for fill in fills),
    )

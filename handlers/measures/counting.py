"""Count a quarter's figures in one pass over the patients (rule 126). Only the sums stay in memory."""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Iterator, Sequence
from datetime import datetime
from functools import partial
from typing import Final, Protocol, TypeVar

from handlers.measures.fills import Fill, fills_of
from handlers.measures.pages import Page, read_page, window_of
from handlers.measures.patients import measures_of
from handlers.measures.prescribers import Prescribers
from handlers.measures.quarters import Quarter
from handlers.measures.readiness import check_no_rebuild, check_ready
from handlers.measures.results import MEASURES, Cell, Figures, NotMeasurable, Number
from handlers.measures.small_cells import Place, Totals
from handlers.program.policy import Policy
from messages.values.sentences import joined
from store.contract import Transaction
from store.measures import reading
from store.measures.reading import Account, Window
from store.reviews.treatments import month_of

_T = TypeVar("_T")
_ACCOUNTS_PAGE: Final = 500
_MONTHS: Final = 3
_STRAY_SHARE: Final = 100
"""A month with less than a hundredth of the fullest month's fills has only late reports and mistyped dates."""
_LOOKING_BACK: Final = ("long_acting_new", "multiple_providers")


class Read(Protocol):
    """Runs a unit that only reads, as ``Store.read`` does."""

    def __call__(self, unit: Callable[[Transaction], Awaitable[_T]], /) -> Awaitable[_T]:
        """Return the result of the unit."""


async def measure(read: Read, quarter: Quarter, policy: Policy, now: datetime) -> Figures:
    """Return the exact figures of a quarter. Each page is a read of its own.

    Raises:
        NotMeasurable: The quarter has no true figures, or not yet.
    """

    async def next_page(window: Window, first: str, tx: Transaction) -> Page:
        page = await read_page(tx, window, first, policy)
        await check_no_rebuild(tx)
        return page

    await read(lambda tx: check_ready(tx, quarter, policy, now))
    window = await read(lambda tx: window_of(tx, quarter))
    count, first = _Count(quarter, policy, Prescribers(await _accounts(read))), ""
    while first != reading.END:
        page = await read(partial(next_page, window, first))
        count.add(page)
        first = page.end
    return count.figures()


async def _accounts(read: Read) -> list[Account]:
    accounts: list[Account] = []
    after = 0
    while page := await read(partial(reading.accounts, after=after, limit=_ACCOUNTS_PAGE)):
        accounts += (account for account in page if account.numbers)
        after = page[-1].no
    return accounts


class _Count:
    """The sums of a quarter so far."""

    def __init__(self, quarter: Quarter, policy: Policy, prescribers: Prescribers) -> None:
        self._quarter, self._policy, self._prescribers = quarter, policy, prescribers
        self._totals = Totals()
        self._nothing = measures_of((), quarter, prescribers.count)
        self._months: Counter[int] = Counter()
        self._has_supplies = self._has_imported_duties = False

    def add(self, page: Page) -> None:
        for records in page.patients:
            self._months.update(stored.record.month for stored in records)
            fills = fills_of(records, page.known, page.duties, self._quarter, self._policy.state)
            self._prescribers.separate_shared_numbers(fills)
            self._has_supplies |= any(fill.covered for fill in fills)
            self._has_imported_duties |= any(
                fill.is_imported and fill.duty and fill.duty.needs_review for fill in fills
            )
            needed, made = self._prescribers.add(fills)
            self._totals.add({("reviews_needed", "all"): needed, ("reviews_made", "all"): made})
            self._totals.add(self._shares([fill for fill in fills if fill.is_of_state]))

    def _shares(self, fills: Sequence[Fill]) -> dict[Place, Number]:
        medicaid = [fill for fill in fills if fill.is_medicaid]
        of_all = measures_of(fills, self._quarter, self._prescribers.count)
        of_medicaid = measures_of(medicaid, self._quarter, self._prescribers.count) if medicaid else self._nothing
        shares: dict[Place, Number] = {(name, "all"): share for name, share in of_all.items()}
        return shares | {(name, "medicaid"): share for name, share in of_medicaid.items()}

    def figures(self) -> Figures:
        quarter, duty_from = self._quarter, self._policy.first_day
        if not self._has_supplies:
            raise NotMeasurable(f"The store has no fills of {quarter}.", code="no_fills")
        prescribers = list(self._prescribers.figures(has_reviews=duty_from <= quarter.last_on))
        for prescriber in prescribers:
            if prescriber.reviews_needed:
                has_all = prescriber.reviews_made == prescriber.reviews_needed
                self._totals.add(
                    {("prescribers_needing_reviews", "all"): 1, ("prescribers_with_all_reviews", "all"): has_all}
                )
        cells = self._totals.cells()
        # Until the end, nobody knew which numbers are one prescriber's, and so need one review between them.
        for name in ("reviews_needed", "reviews_made"):
            total = sum(getattr(prescriber, name) or 0 for prescriber in prescribers)
            cells[name, "all"] = cells[name, "all"]._replace(value=total)
        notes, unknown = self._gaps()
        cells |= {place: Cell(None) for place in cells if place[0] in unknown}
        return Figures(
            quarter,
            cells,
            prescribers,
            notes,
            [*self._hints()],
            is_partial=bool(self._empty_months(quarter)),
            may_lack_reviews=self._may_lack_reviews(),
        )

    def _may_lack_reviews(self) -> bool:
        return self._has_imported_duties and self._policy.begins_on is None

    def _gaps(self) -> tuple[list[str], list[str]]:
        """Return what the store lacks as sentences, and the measures that are therefore unknown."""
        quarter, duty_from = self._quarter, self._policy.first_day
        notes: list[str] = []
        unknown: list[str] = []
        if empty := self._empty_months(quarter):
            notes.append(f"The store lacks the fills of {joined(empty)}. The figures cover only a part of {quarter}.")
        if len(self._empty_months(quarter.previous)) == _MONTHS:
            notes.append(f"The store lacks the fills of {quarter.previous}. Measures that look back at it are unknown.")
            unknown += _LOOKING_BACK
        if duty_from > quarter.last_on:
            notes.append(f"Reviews are recorded here from {duty_from} on. Those of {quarter} are unknown.")
            unknown += (measure.name for measure in MEASURES if measure.is_about_reviews)
        elif duty_from > quarter.first_on:
            notes.append(f"Reviews count only for prescriptions written from {duty_from} on.")
        return notes, unknown

    def _hints(self) -> Iterator[str]:
        if 0 < len(empty := self._empty_months(self._quarter.previous)) < _MONTHS:
            yield f"The store lacks the fills of {joined(empty)}, at which {joined(_LOOKING_BACK)} may look back."
        if self._may_lack_reviews():
            yield (
                "Imported prescriptions count as not reviewed unless their reviews were imported too. "
                "Set PMP_PROGRAMME__BEGINS_ON to leave them out."
            )

    def _empty_months(self, quarter: Quarter) -> list[str]:
        first, fullest = month_of(quarter.first_on.isoformat()), max(self._months.values())
        empty = (month for month in range(first, first + _MONTHS) if self._months[month] * _STRAY_SHARE < fullest)
        return [f"{month // 100}-{month % 100:02}" for month in empty]

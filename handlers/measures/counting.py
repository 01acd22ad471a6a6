"""Compute a quarter's statistics in one pass over the patients (rule 126). Only the sums stay in memory.

The result has a cell for each measure and column: ``all`` fills, or those that ``medicaid`` paid for. A month is
written as a number, such as 202607.
"""

from calendar import month_name
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator, Sequence
from datetime import date, datetime
from functools import partial
from typing import Final, Protocol

from handlers.measures.fills import Fill, build_fills
from handlers.measures.pages import Page, build_duty_scope, build_read_window, read_page
from handlers.measures.patients import compute_patient_measures
from handlers.measures.prescribers import Prescribers
from handlers.measures.quarters import DateRange, Quarter
from handlers.measures.readiness import check_no_rebuild, check_ready
from handlers.measures.results import MEASURES, Cell, Figures, NotMeasurable, Number, PrescriberFigures
from handlers.measures.small_cells import CellKey, Totals
from handlers.program.policy import Policy
from handlers.program.roles import Roles, standard_roles
from messages.values.date_display import format_date
from messages.values.sentences import join_with_and
from store.contract import Transaction
from store.measures import reading
from store.measures.reading import Account, Window
from store.reviews.treatments import to_month_number

type _Cells = dict[CellKey, Cell]
_ACCOUNTS_PER_PAGE: Final = 500
_MONTHS_PER_QUARTER: Final = 3
_MONTH_NUMBERS: Final = range(1, 13)
_EMPTY_MONTH_RATIO: Final = 100
"""A month with less than a hundredth of the fullest month's fills has only late reports and mistyped dates."""
_LOOKBACK_MEASURES: Final = ("long_acting_new", "multiple_providers")


class Read(Protocol):
    """Runs a function in a read-only transaction, as ``Store.read`` does."""

    def __call__[T](self, unit: Callable[[Transaction], Awaitable[T]], /) -> Awaitable[T]:
        """Return the result of the function."""


async def measure(read: Read, quarter: Quarter, policy: Policy, now: datetime, roles: Roles | None = None) -> Figures:
    """Return the exact statistics of a quarter. Each page of patients is read in its own transaction.

    Raises:
        NotMeasurable: The quarter cannot be measured, or not yet.
    """

    async def read_checked_page(window: Window, first_key: str, tx: Transaction) -> Page:
        page = await read_page(tx, window, first_key, policy, duty_scope=duty_scope)
        await check_no_rebuild(tx)
        return page

    await read(lambda tx: check_ready(tx, quarter, policy, now))
    window = await read(lambda tx: build_read_window(tx, quarter))
    last_month = to_month_number(quarter.last_on.isoformat())
    if all(month > last_month for month in window.days_by_month):  # This saves reading all later fills for nothing.
        raise _build_no_fills_error(quarter)
    accounts = await read_prescriber_accounts(read)
    duty_scope = build_duty_scope(accounts, roles or standard_roles(), policy, policy.local_date(now))
    tally = _QuarterTally(quarter, policy, Prescribers(accounts), reviews_start_on=duty_scope.first_on)
    first_key = ""
    while first_key != reading.END:  # This value sorts after every patient key.
        page = await read(partial(read_checked_page, window, first_key))
        tally.add_page(page)
        first_key = page.end
    return tally.build_statistics()


def _build_no_fills_error(quarter: Quarter) -> NotMeasurable:
    return NotMeasurable(f"The database has no fills for {quarter}.", code="no_fills")


async def read_prescriber_accounts(read: Read) -> list[Account]:
    """Return the open accounts that have a prescriber's identifier, such as a DEA number."""
    accounts: list[Account] = []
    last_row_number = 0
    while page := await read(partial(reading.accounts, after=last_row_number, limit=_ACCOUNTS_PER_PAGE)):
        accounts += (account for account in page if account.numbers)
        last_row_number = page[-1].no
    return accounts


class _QuarterTally:
    """The running sums of a quarter."""

    def __init__(self, quarter: Quarter, policy: Policy, prescribers: Prescribers, *, reviews_start_on: date) -> None:
        self._quarter = quarter
        self._policy = policy
        self._reviews_start_on = reviews_start_on
        self._prescribers = prescribers
        self._totals = Totals()
        # These are the measures of a patient without any fills.
        self._zero_measures = compute_patient_measures((), quarter, prescribers.count)
        self._records_by_month: Counter[int] = Counter()
        self._has_fills_in_quarter = False
        self._has_imported_duties = False

    def add_page(self, page: Page) -> None:
        for records in page.patients:
            self._records_by_month.update(stored.record.month for stored in records)
            fills = build_fills(records, page.known, page.duties, self._quarter, self._policy.state)
            self._prescribers.separate_shared_numbers(fills)
            for fill in fills:
                if fill.covered:  # the days of the quarter that its supply covers
                    self._has_fills_in_quarter = True
                if fill.is_imported and fill.duty and fill.duty.needs_review:
                    self._has_imported_duties = True
            reviews_needed, reviews_made = self._prescribers.add(fills)
            # These sums only decide whether the cells are too small to publish. See ``_replace_review_totals``.
            self._totals.add({("reviews_needed", "all"): reviews_needed, ("reviews_made", "all"): reviews_made})
            # All other measures count only the fills of patients who live in the program's state.
            resident_fills = [fill for fill in fills if fill.is_of_state]
            self._totals.add(self._compute_contributions(resident_fills))

    def _compute_contributions(self, fills: Sequence[Fill]) -> dict[CellKey, Number]:
        """Return what one patient's fills contribute to each cell."""
        overall_measures = compute_patient_measures(fills, self._quarter, self._prescribers.count)
        medicaid_fills = [fill for fill in fills if fill.is_medicaid]
        medicaid_measures = self._zero_measures
        if medicaid_fills:
            medicaid_measures = compute_patient_measures(medicaid_fills, self._quarter, self._prescribers.count)
        contributions: dict[CellKey, Number] = {(name, "all"): value for name, value in overall_measures.items()}
        return contributions | {(name, "medicaid"): value for name, value in medicaid_measures.items()}

    def build_statistics(self) -> Figures:
        """Return the result. Call this once, after the last page."""
        quarter = self._quarter
        if not self._has_fills_in_quarter:
            raise _build_no_fills_error(quarter)
        prescribers = list(self._prescribers.figures(has_reviews=self._reviews_start_on <= quarter.last_on))
        self._count_compliance(prescribers)
        notes, unknown_measures = self._describe_missing_data()
        cells = _blank_measures(_replace_review_totals(self._totals.cells(), prescribers), unknown_measures)
        return Figures(
            quarter=quarter,
            cells=cells,
            prescribers=prescribers,
            notes=notes,
            hints=list(self._build_operator_hints()),
            is_partial=bool(self._find_empty_months(quarter)),
            may_lack_reviews=self._may_lack_reviews(),
        )

    def _count_compliance(self, prescribers: Sequence[PrescriberFigures]) -> None:
        for prescriber in prescribers:
            if prescriber.reviews_needed:
                made_all = prescriber.reviews_made == prescriber.reviews_needed
                self._totals.add(
                    {("prescribers_needing_reviews", "all"): 1, ("prescribers_with_all_reviews", "all"): made_all}
                )

    def _may_lack_reviews(self) -> bool:
        """Return whether imported prescriptions count, because no start date (``begins_on``) leaves them out."""
        return self._has_imported_duties and self._policy.begins_on is None

    def _describe_missing_data(self) -> tuple[list[str], list[str]]:
        """Return sentences about the data that is missing, and the measures that are therefore unknown."""
        quarter = self._quarter
        start_on = self._reviews_start_on
        notes: list[str] = []
        unknown_measures: list[str] = []
        if months := self._find_empty_months(quarter):
            notes.append(
                f"Dispensing data is missing for {join_with_and(months)}. These statistics cover only part of {quarter}."
            )
        if len(self._find_empty_months(quarter.previous)) == _MONTHS_PER_QUARTER:
            notes.append(
                f"Dispensing data is missing for {quarter.previous}. Measures that depend on that quarter are unknown."
            )
            unknown_measures += _LOOKBACK_MEASURES
        if start_on > quarter.last_on:
            notes.append(f"Review tracking starts on {format_date(start_on)}, so reviews for {quarter} are unknown.")
            unknown_measures += (measure.name for measure in MEASURES if measure.is_about_reviews)
        elif start_on > quarter.first_on:
            notes.append(f"Reviews are counted only for prescriptions written on or after {format_date(start_on)}.")
        return notes, unknown_measures

    def _build_operator_hints(self) -> Iterator[str]:
        months = self._find_empty_months(self._quarter.previous)
        if 0 < len(months) < _MONTHS_PER_QUARTER:
            yield (
                f"Dispensing data is missing for {join_with_and(months)}, "
                f"which may affect {join_with_and(_LOOKBACK_MEASURES)}."
            )
        if self._may_lack_reviews():
            yield (
                "Imported prescriptions are counted as not reviewed unless their reviews were also imported. "
                "Set PMP_PROGRAMME__BEGINS_ON to exclude them."
            )

    def _find_empty_months(self, quarter: Quarter) -> list[str]:
        return find_empty_months(self._records_by_month, quarter)


def _replace_review_totals(cells: _Cells, prescribers: Sequence[PrescriberFigures]) -> _Cells:
    """Count the reviews by prescriber. Only at the end is it known which numbers are one person's, and need only one review."""
    needed = sum(prescriber.reviews_needed or 0 for prescriber in prescribers)
    made = sum(prescriber.reviews_made or 0 for prescriber in prescribers)
    totals = {("reviews_needed", "all"): needed, ("reviews_made", "all"): made}
    return {key: cell._replace(value=totals[key]) if key in totals else cell for key, cell in cells.items()}


def _blank_measures(cells: _Cells, names: Sequence[str]) -> _Cells:
    return cells | {(name, column): Cell(value=None) for name, column in cells if name in names}


def find_empty_months(records_by_month: Counter[int], period: Quarter | DateRange) -> list[str]:
    """Return the period's months that have almost no records, in the form ``July 2026``."""
    highest_count = max(records_by_month.values(), default=1)
    empty_months = []
    for month in range(to_month_number(period.first_on.isoformat()), to_month_number(period.last_on.isoformat()) + 1):
        year, month_number = divmod(month, 100)
        if month_number in _MONTH_NUMBERS and records_by_month[month] * _EMPTY_MONTH_RATIO < highest_count:
            empty_months.append(f"{month_name[month_number]} {year}")
    return empty_months

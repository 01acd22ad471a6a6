"""Add up the fills and sales of a transaction's submissions by dispenser and day, and store them together (rule 42)."""

from collections import defaultdict
from datetime import date

from handlers.dispensing.days.coverage import ReportedDays
from handlers.dispensing.days.pickup import select_days_that_need_a_sale
from store.contract import Transaction
from store.dispensing import reported_days
from store.dispensing.dispensers import Dispenser

type _DispenserDay = tuple[str, date]
"""A dispenser's key, and a day."""


class DayTally:
    """The days of some submissions' records. A day is reported by a sale, and at most dispensers also by a mere fill."""

    def __init__(self) -> None:
        self._fill_changes: dict[_DispenserDay, int] = defaultdict(int)
        self._new_sales: dict[_DispenserDay, int] = defaultdict(int)
        self._days_with_records: set[_DispenserDay] = set()
        self._surely_reported: set[_DispenserDay] = set()

    def add(self, dispenser: Dispenser, reported: ReportedDays, received_on: date) -> None:
        """Count one submission's records and voids."""
        key = dispenser.dispenser
        for day in reported.dispensed_on:
            if day > received_on:  # A date sold may lie in the future.
                continue
            self._days_with_records.add((key, day))
            # The day is stored even if it has only sales or resent records.
            self._fill_changes.setdefault((key, day), 0)
            self._new_sales[key, day] += reported.new_sales.get(day, 0)
            if day not in reported.only_filled_on or dispenser.kind == "veterinarian":
                self._surely_reported.add((key, day))
        for day, count in reported.new_fills.items():
            self._fill_changes[key, day] += count
        for day, count in reported.voided_fills.items():
            self._fill_changes[key, day] -= count

    async def store(self, tx: Transaction) -> set[_DispenserDay]:
        """Store the counts, and return the days that the records report."""
        only_filled = self._days_with_records - self._surely_reported
        reported = self._days_with_records - await select_days_that_need_a_sale(tx, only_filled)
        unreported = self._fill_changes.keys() - reported
        await reported_days.add(tx, self._fill_changes, sales=self._new_sales, unreported=unreported)
        return reported

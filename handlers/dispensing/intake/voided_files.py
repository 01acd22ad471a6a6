"""Take back what a file has reported when its sender voids it as a whole (rules 42, 49).

A single void says that one fill did not happen, so its day stays reported. A voided file is to be replaced, and until then its
days are as unknown as those of a lost file.
"""

from collections import Counter, defaultdict
from collections.abc import Sequence
from datetime import date, timedelta
from typing import Final

from handlers.context import AnyContext
from handlers.dispensing.checks.record_dates import read_dispensed_on
from handlers.dispensing.days.gaps import restore_gaps, resume_exemptions, retreat_to_last_reported_day
from handlers.patients.originals import read_original
from store.contract import Row, Transaction
from store.dispensing import pharmacy_numbers, reported_days
from store.dispensing.dispensers import Dispenser

_PICKUP_DELAY_MAX: Final = timedelta(days=90)
"""No pharmacy holds a filled prescription for longer than this."""


async def take_back_days(context: AnyContext, void_seq: int) -> None:
    """Make the days owed again on which the message ``void_seq`` has left no record that was filled or sold."""
    tx = context.tx
    records = await reported_days.load_voided_records(tx, void_seq)
    entries = await pharmacy_numbers.load_entries(tx, {record["dispenser"] for record in records})
    by_key = {entry.dispenser: entry for entry in entries.values()}
    records_by_key = defaultdict(list)
    for record in records:
        if entry := entries.get(record["dispenser"]):
            records_by_key[entry.dispenser].append(record)
    emptied_days = {key: await _subtract_records(tx, by_key[key], records_by_key[key]) for key in sorted(by_key)}
    await resume_exemptions(context, list(by_key.values()))
    for key, days in emptied_days.items():
        if days and by_key[key].kind != "veterinarian":
            await restore_gaps(context, by_key[key], min(days), max(days), only=days)
            await retreat_to_last_reported_day(context, by_key[key])


async def _subtract_records(tx: Transaction, dispenser: Dispenser, records: Sequence[Row]) -> set[date]:
    """Subtract voided records from the days on which they were filled and sold. Return the days that have none left."""
    fills = Counter(date.fromisoformat(record["filled_on"]) for record in records)
    sales = Counter(map(_read_day_sold, records))
    emptied_days = set()
    for day in sorted(fills.keys() | sales.keys()):
        left = await reported_days.subtract(tx, dispenser.dispenser, day, fills=fills[day], sales=sales[day])
        if left is None or left.fills:
            continue
        # Revisions and single voids do not change the count of sales, so only the records show whether one is left.
        if left.sales == 0 or not await has_sale(tx, dispenser, day):
            await reported_days.set_unreported(tx, dispenser.dispenser, day)
            emptied_days.add(day)
    return emptied_days


async def has_sale(tx: Transaction, dispenser: Dispenser, day: date) -> bool:
    """Return whether an active record was sold on a day."""
    first_day = day - _PICKUP_DELAY_MAX
    for number in await pharmacy_numbers.list_record_numbers(tx, dispenser):
        if day in map(_read_day_sold, await reported_days.load_active_records(tx, number, first_day, day)):
            return True
    return False


def _read_day_sold(record: Row) -> date:
    return date.fromisoformat(read_dispensed_on(read_original(record["original"]), record["filled_on"]))

"""Read the fills of the prescriber or pharmacy that an activity report is about (rules 100, 102)."""

from collections.abc import Collection, Sequence
from datetime import date, datetime
from functools import partial
from typing import NamedTuple

from handlers.history.activity_reports import prescriber_fills
from handlers.history.activity_reports.prescriber_fills import NamedPrescriber
from handlers.history.activity_reports.subjects import Subject
from handlers.reviews.attribution import attribute_rows
from handlers.reviews.projection import read_patient_record
from handlers.reviews.treatments import DAY
from messages.history import Period
from store.accounts import prescriber_numbers
from store.contract import Row, Transaction
from store.dispensing import number_holders
from store.history import fills
from store.history.fills_by_prescriber import NpiSearch, load_by_prescriber


class NewestDays(NamedTuple):
    """The fills of as many of a period's newest whole days as fit into a limit, newest first."""

    rows: Sequence[Row]
    first_day: date | None
    """The first of those days, or None if not even one day fits."""
    complete_to: datetime | None
    """If this is set, records that were received after it may be missing."""


async def read_newest_days(tx: Transaction, subject: Subject, period: Period, *, limit: int) -> NewestDays:
    """Read the fills of the period, and drop the oldest days if there are more than ``limit`` fills."""
    read = _read_pharmacy_fills if subject.is_pharmacy else read_prescriber_fills
    result = await read(tx, subject, period, limit + 1)
    rows = result.rows
    first_day: date | None = period.from_on
    if len(rows) > limit:
        incomplete_day = rows[limit]["filled_on"]
        rows = [row for row in rows if row["filled_on"] > incomplete_day]
        first_day = date.fromisoformat(incomplete_day) + DAY if rows else None
    if subject.dispenser:
        rows = await number_holders.select_own_rows(tx, subject.dispenser, rows)
    return NewestDays(rows, first_day, result.complete_to)


async def _read_pharmacy_fills(tx: Transaction, subject: Subject, period: Period, limit: int) -> fills.FillSearchResult:
    rows: list[Row] = []
    for number in subject.numbers:
        result = await fills.load_by_dispenser(tx, number, from_on=period.from_on, to_on=period.to_on, limit=limit)
        rows += result.rows
    return fills.FillSearchResult(sorted(rows, key=fills.get_position, reverse=True), complete_to=None)


async def read_prescriber_fills(
    tx: Transaction, subject: Subject, period: Period, limit: int
) -> fills.FillSearchResult:
    """Return a prescriber's newest fills, in whole months until there are at least ``limit``."""
    if subject.has_only_assigned_fills:
        return await _read_assigned_fills(tx, subject.numbers, period, limit)
    prescriber = NamedPrescriber(subject.entered, subject.numbers, subject.full_names)
    return await prescriber_fills.read_fills(tx, prescriber, period, limit)


async def _read_assigned_fills(
    tx: Transaction, numbers: Collection[str], period: Period, limit: int
) -> fills.FillSearchResult:
    """Return the newest fills under a prescriber's numbers, and those that are the prescriber's by NPI (rule 21).

    For example, a resident prescribes under a hospital's DEA number, which no account has. Pharmacies have reported that number
    with her NPI, so its fills are read too, and those with her NPI are kept.
    """
    hospital_numbers = await prescriber_numbers.find_unregistered_numbers(tx, numbers)
    by_npi = NpiSearch(hospital_numbers, select_own_rows=partial(_select_assigned_rows, tx, numbers))
    return await load_by_prescriber(tx, numbers, from_on=period.from_on, to_on=period.to_on, limit=limit, by_npi=by_npi)


async def _select_assigned_rows(tx: Transaction, numbers: Collection[str], rows: Sequence[Row]) -> Sequence[Row]:
    records = await attribute_rows(tx, [read_patient_record(row) for row in rows], rows)
    return [row for record, row in zip(records, rows, strict=True) if record.prescriber in numbers]

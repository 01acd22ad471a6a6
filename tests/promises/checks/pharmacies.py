"""Missing days and open errors follow from what a pharmacy has sent."""

from collections import Counter
from collections.abc import AsyncIterator, Iterable, Iterator
from datetime import date

from tests.promises import exceptions
from tests.promises.checks import Breaches
from tests.promises.diary import DAY, Diary, Record
from tests.promises.sight import Sight
from tests.promises.world import START, World

_DEADLINE_DAYS_MAX = 7
"""A day is overdue after this long, whatever weekends and holidays follow it."""


async def a_reported_day_has_something(world: World, sight: Sight) -> Breaches:
    """It has an exemption, a zero report, or an accepted record that no file's void keeps out (rule 42)."""
    async for pharmacy, first_day, missing_days in _iter_reported_pharmacies(world, sight):
        known = world.diary.pharmacies[pharmacy]
        possible_days = known.zero_days | _list_possible_days(world.diary, pharmacy)
        for day in _iter_days(max(first_day, START.date() + DAY), world.today - (_DEADLINE_DAYS_MAX + 1) * DAY):
            is_business_day = day.isoweekday() <= 5 and day not in world.programme.policy.holidays
            is_owed = is_business_day and not any(excuse.covers(day) for excuse in known.excuses)
            if is_owed and day not in possible_days and day not in missing_days:
                is_before_closing = any(
                    one.kind == "temporarily_closed" and day < one.first_day for one in known.excuses
                )
                yield "before a closing" if is_before_closing else "nothing", (pharmacy, day)


async def a_missing_day_has_nothing(world: World, sight: Sight) -> Breaches:
    """Neither a report nor the pharmacy's list calls a day missing that has an active record or a zero report (rule 42)."""
    missing = [("in a report", pharmacy, days) async for pharmacy, _, days in _iter_reported_pharmacies(world, sight)]
    for pharmacy, rows in (await sight.read_lists("missing_days")).items():
        days = {day for row in rows for day in _iter_days(row.missing_from, row.missing_to or row.missing_from)}
        missing.append(("in the list", pharmacy, days))
    for place, pharmacy, days in missing:
        known = world.diary.pharmacies[pharmacy]
        records = [record for record in world.diary.active_records if record.form.pharmacy == pharmacy]
        if reported_days := days & {*known.zero_days, *(day for record in records for day in _list_days(record))}:
            yield f"reported, but missing {place}", (pharmacy, min(reported_days))
        exemptions = [one for one in known.excuses if one.kind in ("sample", "inpatient", "temporarily_closed")]
        if exempt_days := [day for day in days if any(exemption.covers(day) for exemption in exemptions)]:
            yield f"exempt, but missing {place}", (pharmacy, min(exempt_days))


async def errors_follow_corrections(world: World, sight: Sight) -> Breaches:
    """A rejected record has an open error until it is corrected, and no longer (rule 47)."""
    records = world.diary.records.values()
    counts = Counter((record.key.prescription_number, record.key.filled_on) for record in records)
    for record in records:
        fill = record.key.prescription_number, record.key.filled_on
        if counts[fill] > 1:  # The list would not show which of them is meant.
            continue
        errors = (await sight.read_lists("open_errors"))[record.form.pharmacy]
        is_open = any((error.prescription_number, str(error.filled_on)) == (fill[0], str(fill[1])) for error in errors)
        if record.state == "rejected" and not is_open and not record.was_void_sent:
            yield "no error", record.no
        if record.state == "active" and is_open and not record.rejections:
            yield "the error stays open", record.no


async def list_missing_days(world: World, sight: Sight) -> dict[str, list[str]]:
    """Return each pharmacy's missing business days, however its list divides them into rows."""
    holidays = world.programme.policy.holidays
    return {
        pharmacy: [
            str(day)
            for row in rows
            for day in _iter_days(row.missing_from, row.missing_to or world.today)
            if day.isoweekday() <= 5 and day not in holidays
        ]
        for pharmacy, rows in (await sight.read_lists("missing_days")).items()
    }


async def _iter_reported_pharmacies(world: World, sight: Sight) -> AsyncIterator[tuple[str, date, set[date]]]:
    """Yield each pharmacy of each report, with the report's first day and the days that it calls missing."""
    for report in await sight.read_reports():
        names = {fill.pharmacy: world.diary.find_record(fill).form.pharmacy for fill in report.fills}
        for pharmacy in report.pharmacies:
            periods = pharmacy.missing_periods or ()
            days = {day for period in periods for day in _iter_days(period.from_on, period.to_on)}
            yield names[pharmacy.no], report.period.from_on, days


def _list_possible_days(diary: Diary, pharmacy: str) -> set[date]:
    versions = [one for one in diary.versions if one.form.pharmacy == pharmacy and one.state != "rejected"]
    return {day for one in versions for day in _list_days(one) if exceptions.may_report_its_day(one, day)}


def _list_days(record: Record) -> Iterable[date]:
    """Return the days on which a record was filled and sold."""
    return [date.fromisoformat(record.values[name]) for name in ("DSP05", "DSP17") if record.values[name]]


def _iter_days(first_day: date, last_day: date) -> Iterator[date]:
    return (first_day + number * DAY for number in range((last_day - first_day).days + 1))


PROMISES = (a_reported_day_has_something, a_missing_day_has_nothing, errors_follow_corrections)

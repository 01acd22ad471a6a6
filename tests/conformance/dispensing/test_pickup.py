"""At a busy pharmacy, a record with a date sold reports only that date (rule 42). June 1, 2026 is a Monday."""

import json

import pytest

from handlers.outcomes import Done
from messages.dispensation import DispensationRecordSubmitted, DispensationZeroReported
from tests.helpers.databases import change
from tests.helpers.pharmacy_files import json_record
from tests.helpers.reporting_month import DEA, ReportingMonth, fill, june


def sales(day, count):
    return [sold(day, day, f"{day}-{number}") for number in range(count)]


def sold(filled_on, sold_on, number="LATER"):
    return fill(filled_on, number=number, DSP17=f"{june(sold_on):%Y%m%d}")


async def begin(store, count=10):
    """Return a pharmacy that has reported through Tuesday, June 9."""
    month = await ReportingMonth.begin(store)
    await month.send_file(10, *(record for day in (2, 3, 4, 5, 8, 9) for record in sales(day, count)))
    return month


@pytest.mark.long
@pytest.mark.parametrize(("count", "missing"), [(10, [(june(10), june(10))]), (9, [])])
async def test_a_later_pickup_hides_a_lost_file_only_at_a_pharmacy_that_is_not_busy(store, count, missing):
    month = await begin(store, count)
    await month.send_file(12, *sales(11, count), sold(10, 11))
    assert await month.missing_days() == missing
    assert len(await month.cautions()) == len(missing)


@pytest.mark.long
@pytest.mark.parametrize("remedy", ["file", "record without a date sold", "zero report"])
async def test_later_pickups_do_not_end_the_follow_up_even_after_the_pharmacy_has_become_small(store, remedy):
    month = await begin(store)
    await month.send_file(19, *(sold(day, day) for day in (11, 12, 15, 16, 17, 18)))
    await month.send_file(23, sold(10, 22))
    record = json_record("SINGLE", written_on="2026-05-29", filled_on="2026-06-10", sold_on="2026-06-22")
    assert isinstance(await month.send(DispensationRecordSubmitted.model_validate_json(json.dumps(record))), Done)
    assert await month.remind_of_days(23) == ["June 10, 2026"]

    if remedy == "zero report":
        await month.send(DispensationZeroReported(dispenser=DEA, from_on=june(10), to_on=june(10), is_from_form=True))
    else:
        await month.send_file(23, *(sales(10, 1) if remedy == "file" else [fill(10)]))
    await month.send_file(23, sold(10, 22, "LAST"))
    assert (await month.missing_days(), await month.open_errors(), await month.cautions()) == ([], [], [])


async def test_no_earlier_day_becomes_missing_when_a_pharmacy_gets_busy(store):
    month = await ReportingMonth.begin(store)
    await month.send_file(5, sold(2, 3), sold(4, 4))
    await month.send_file(12, *(record for day in (5, 8, 9, 10, 11) for record in sales(day, 10)))
    await month.send_file(13, sold(2, 12))
    assert (await month.missing_days(), await month.remind_of_days(13)) == ([], [])


@pytest.mark.parametrize(("wednesday_sales", "missing"), [(3, []), (4, [(june(10), june(10))])])
async def test_a_date_filled_counts_on_a_day_of_the_week_that_has_hardly_any_sales(store, wednesday_sales, missing):
    month = await ReportingMonth.begin(store)
    others = [record for day in (2, 4, 5, 8, 9) for record in sales(day, 10)]
    await month.send_file(10, *others, *sales(3, wednesday_sales))
    await month.send_file(12, sold(10, 11))
    assert await month.missing_days() == missing


async def test_the_days_of_an_earlier_release_stay_reported_and_show_no_sales(store):
    month = await begin(store)
    await change(store, "UPDATE dispenser_days SET sales = NULL")
    await month.send_file(12, sold(9, 11), sold(10, 11))
    assert await month.missing_days() == []

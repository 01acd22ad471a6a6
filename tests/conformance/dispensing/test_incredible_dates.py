"""An awaited record's date filled is unknown unless birth, writing, filling and receipt are in that order (rules 47, 93)."""

import pytest

from messages.dispenser import DispenserErrorDismissed
from tests.helpers.databases import change, repeat_data_migration, rows
from tests.helpers.pharmacy_files import file, hand_in
from tests.helpers.reporting_month import CONTACT, ReportingMonth, fill

WRONG_DATES = {
    "future": {"DSP05": "20260610"},
    "before writing": {"DSP05": "20250602"},
    "before birth": {"DSP03": "19760529", "DSP05": "19760602"},
}


@pytest.fixture
async def month(store):
    return await ReportingMonth.begin(store)


async def send(month, record, *, fails, is_cut_off=False):
    month.go_to(3)
    body = file("T", record, created_at=month.now)
    await hand_in(
        month, body[: body.rindex(b"TP*")] if is_cut_off else body.replace(b"4.2B", b"3.0") if fails else body
    )


async def awaited_days(month):
    return [day for (day,) in await rows(month.store, "SELECT filled_on FROM error_subjects ORDER BY filled_on")]


@pytest.mark.parametrize("fails", [False, True])
@pytest.mark.parametrize("dates", WRONG_DATES.values(), ids=WRONG_DATES)
@pytest.mark.parametrize("is_from_0_18_0", [False, True])
async def test_the_corrected_date_ends_the_error(month, dates, fails, is_from_0_18_0):
    await send(month, fill(2, **dates), fails=fails)
    if is_from_0_18_0 and (fails or "DSP03" in dates):
        day = "{}-{}-{}".format(dates["DSP05"][:4], dates["DSP05"][4:6], dates["DSP05"][6:])
        await change(month.store, f"UPDATE error_subjects SET filled_on = '{day}'")
        await change(month.store, f"UPDATE open_errors SET filled_on = '{day}' WHERE problem = 'records'")
        await repeat_data_migration(month.store, "1800_credible_dates")
    assert await awaited_days(month) == [""]
    assert len(await month.read_list("open_errors", address=CONTACT)) == 1
    await month.missing_days()
    await month.send_file(4, fill(2))
    assert await awaited_days(month) == []


@pytest.mark.parametrize("fails", [False, True])
@pytest.mark.parametrize("fault", [{"PAT18": "20800101"}, {"DSP03": "20270101"}, {"DSP03": "20260602", "DSP10": "0"}])
async def test_a_credible_date_must_still_match(month, fault, fails):
    await send(month, fill(2, **fault), fails=fails)
    await repeat_data_migration(month.store, "1800_credible_dates")
    await month.send_file(4, fill(3, number="RX2"))
    assert await awaited_days(month) == ["2026-06-02"]


async def test_a_missing_record_without_a_date_can_be_dismissed_as_it_is_listed(month):
    await send(month, fill(2, DSP05="20260610"), fails=True)
    (error,) = await month.read_list("open_errors", address=CONTACT)
    (record,) = error.missing_records
    assert (record.filled_on, record.is_date_unknown) == (error.reported_on, True)
    named = {"prescription_number": "RX2", "filled_on": record.filled_on}
    await month.send(DispenserErrorDismissed(contact=CONTACT, error_id=error.error_id, **named))
    assert await awaited_days(month) == []


async def test_an_unknown_date_is_not_the_last_day_of_a_damaged_file(month):
    await send(month, fill(2, DSP05="20260610"), fails=True, is_cut_off=True)
    await month.send_file(4, fill(2))
    assert await awaited_days(month) == []

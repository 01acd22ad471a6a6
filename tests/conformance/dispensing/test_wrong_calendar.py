"""A calendar setting that is wrong for a day erases no missing days (rule 42). On both databases.

The calendar is June 2026. The 1st is a Monday, and Friday the 19th is a holiday.
"""

from dataclasses import replace

import pytest

from handlers.program.policy import Policy
from tests.helpers.databases import rows
from tests.helpers.reporting_month import ADMINISTRATOR, DEA, ReportingMonth, fill, june


def configure(month, **settings):
    month.programme = replace(month.programme, policy=Policy(**settings))


def fills(day):
    return [fill(day, number=f"{day}-{number}") for number in range(3)]


async def list_gaps(month):
    (pharmacy,) = await month.read_list("dispensers", administrator=ADMINISTRATOR, only=DEA)
    return [(gap.missing_from, gap.missing_to) for gap in pharmacy.gaps]


@pytest.mark.long
@pytest.mark.parametrize("is_skipped_meanwhile", [False, True])
@pytest.mark.parametrize("setting", [{"begins_on": june(400)}, {"begins_on": june(4)}, {"closing_days": {june(3)}}])
async def test_a_missing_day_returns_when_the_setting_is_corrected(store, setting, is_skipped_meanwhile):
    month = await ReportingMonth.begin(store)
    await month.send_file(2, *fills(2))
    if not is_skipped_meanwhile:
        await month.send_file(5, *fills(4))
    configure(month, **setting)
    await month.send_file(5, *fills(4), *fills(5))
    assert (await month.remind_of_days(5), await month.missing_days(), await list_gaps(month)) == ([], [], [])
    assert await month.open_errors() == []

    configure(month)
    month.go_to(6)
    assert (await month.remind_of_days(6), await list_gaps(month)) == (["June 3, 2026"], [(june(3), june(3))])
    assert "has not reported for June 3, 2026." in (await month.cautions())[0]
    await month.send_zero_report(12, 8, 12)
    assert ["June 3, 2026" in row for row in await month.tasks(12)] == [True]


async def test_a_veterinarians_gap_outlasts_a_wrong_interval(store):
    month = await ReportingMonth.begin(store, dispenser_kind="veterinarian")
    await month.send_file(16, fill(16))
    missing_days = await month.missing_days()
    configure(month, veterinarian_report_days=70)
    assert (await month.remind_of_days(16), await month.missing_days()) == ([], [])
    configure(month)
    assert await month.missing_days() == missing_days == [(june(2), june(15))]


@pytest.mark.parametrize("has_tested", [False, True])
async def test_the_days_before_the_real_go_live_are_never_shown(store, has_tested):
    month = await ReportingMonth.begin(store)
    configure(month, begins_on=june(10))
    if has_tested:
        await month.send_file(2, fill(2))
    await month.send_file(12, fill(11))
    assert (await month.missing_days(), await list_gaps(month)) == ([(june(10), june(10))],) * 2
    await month.send_file(12, fill(10))
    assert (await month.missing_days(), await list_gaps(month), await month.open_errors()) == ([], [], [])
    assert len(await rows(store, "SELECT dispenser FROM reporting_gaps")) == int(has_tested)

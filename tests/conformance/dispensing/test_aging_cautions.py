"""A patient report warns of recent missing days, and keeps older ones in the pharmacy's row (rule 42)."""

import pytest

from frontends.patient_report.gaps import describe_reported_days, list_older_missing_days
from frontends.patient_report.page import report_page
from messages.dispensation import DispensationFileSubmitted
from messages.dispenser import DispenserClosed
from messages.history import Period
from tests.helpers.pharmacy_files import file
from tests.helpers.reporting_month import DEA, ReportingMonth, fill, june


@pytest.fixture
async def month(store):
    return await ReportingMonth.begin(store)


def read_row(report):
    return describe_reported_days(report.pharmacies[0]).replace("\u00a0", " ")


@pytest.mark.long
@pytest.mark.parametrize("has_closed", [False, True])
async def test_a_day_leaves_the_top_after_90_days_but_stays_in_the_row(month, has_closed):
    await month.send_file(4, fill(3), PHA10="8605550107")
    await month.send_zero_report(92, 4, 92)
    if has_closed:
        await month.send(DispenserClosed(dispenser=DEA, closed_on=june(92)))
    assert await month.cautions() == [
        "EXAMPLE PHARMACY has not reported for June 2, 2026. Any fills from those dates are not included in this report. "
        "To verify, call the pharmacy at 860-555-0107."
    ]
    assert list(list_older_missing_days(await month.patient_report())) == []
    for day in (93, 94):
        month.go_to(day)
        report = await month.patient_report()
        assert await month.cautions() == []
        assert (report.pharmacies[0].reported_to, report.pharmacies[0].resumed_to) == (june(1), june(92))
    assert "Reported through Aug 31, 2026, except Jun 2, 2026" in report_page(report).replace("\u00a0", " ")
    assert list(list_older_missing_days(report)) == ["Data from EXAMPLE PHARMACY is missing for Jun 2, 2026."]
    without_dates = report.pharmacies[0].model_copy(update={"reported_to": None, "resumed_to": None})
    assert describe_reported_days(without_dates).replace("\u00a0", " ") == "Data is missing for Jun 2, 2026"


async def test_a_silence_that_began_long_ago_is_named_in_full_with_the_contact_s_phone(store):
    month = await ReportingMonth.begin(store, contact_phone="(860) 555-0199")
    await month.send_file(4, fill(3), PHA10="")
    month.go_to(130)
    (caution,) = await month.cautions()
    assert "has not reported for June 4 to October 6, 2026." in caution
    assert caution.endswith("860-555-0199.")
    assert read_row(await month.patient_report()) == "Reported through Jun 3, 2026, except Jun 2, 2026"


async def test_a_row_counts_the_periods_that_it_does_not_name(month):
    await month.send_file(26, *map(fill, (3, 5, 9, 11, 15, 17, 23, 25)))
    row = read_row(await month.patient_report())
    assert row.endswith("Jun 18, 2026 to Jun 22, 2026; Jun 24, 2026; and 2 earlier periods from Jun 2, 2026 on")
    await month.send_file(26, fill(4))
    row = read_row(await month.patient_report())
    assert ("except Jun 2, 2026; " in row, "earlier" in row) == (True, False)


async def test_awaited_records_cause_a_caution_although_their_day_is_reported(month):
    await month.send_file(4, fill(2), fill(3))
    await month.send(DispensationFileSubmitted(body=file("CUT", fill(3, number="LOST"), created_at=month.now)[:-20]))
    (caution,) = await month.cautions()
    assert caution.startswith("Records from EXAMPLE PHARMACY for June 3, 2026 could not be processed.")
    assert read_row(await month.patient_report()) == "Reported through Jun 3, 2026, except Jun 3, 2026"
    earlier = await month.patient_report(period=Period(from_on=june(1), to_on=june(2)))
    assert "missing_days" not in [caution.code for caution in earlier.cautions]

    await month.send_file(4, fill(3, number="LOST"))
    assert (await month.cautions(), read_row(await month.patient_report())) == ([], "Reported through Jun 3, 2026")

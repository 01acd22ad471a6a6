"""A pharmacy stays overdue until it reports on the missing period, and skipped days are followed up (rule 42).

The calendar is June 2026. The 1st is a Monday, and Friday the 19th is a holiday.
"""

from __future__ import annotations

import pytest

from handlers.outcomes import DONE, Refuse
from messages.dispensation import DispensationFileUploaded
from messages.dispenser import DispenserClosed, DispenserErrorsClosed, DispenserExemptionDeclared, ErrorsOfFile
from tests.helpers.databases import change
from tests.helpers.pharmacy_files import file
from tests.helpers.reporting_month import ADMINISTRATOR, CONTACT, DEA, ReportingMonth, fill, june


@pytest.fixture
async def month(store):
    """Return a pharmacy that has reported through Monday, June 1."""
    return await ReportingMonth.begin(store)


@pytest.fixture
async def resumed(month):
    """Return the pharmacy after it skipped June 2 to 10."""
    await month.send_file(12, fill(11))
    return month


@pytest.mark.parametrize("record", [fill(1, status="02"), fill(1, status="01"), fill(1), fill(5, status="02")])
async def test_voids_revisions_and_old_fills_do_not_end_being_overdue(month, record):
    await month.send_file(12, record)
    assert await month.missing_days() == [(june(2), None)]


@pytest.mark.parametrize("status", ["void", "revise", "new"])
async def test_a_single_old_record_does_not_end_being_overdue(month, status):
    await month.send_record(12, filled_on=1, status=status)
    assert await month.missing_days() == [(june(2), None)]


async def test_corrections_in_the_form_do_not_stand_in_for_daily_files(month):
    month.go_to(3)
    body = file("FORM", fill(1), created_at=month.now)
    await month.send(DispensationFileUploaded(contact=CONTACT, content=body, is_from_form=True))
    month.go_to(4)
    assert await month.missing_days() == [(june(2), None)]


async def test_a_file_with_the_missing_period_leaves_nothing_missing(month):
    await month.send_file(12, fill(2), fill(8), fill(11))
    assert await month.missing_days() == []
    assert await month.remind(13) == []


async def test_a_file_with_only_the_first_missing_days_leaves_the_rest_overdue(month):
    await month.send_file(12, fill(2), fill(3))
    assert await month.missing_days() == [(june(4), None)]


async def test_an_old_fill_beside_a_new_one_does_not_hide_the_gap(month):
    await month.send_file(12, fill(1), fill(11))
    assert await month.missing_days() == [(june(2), june(10))]


async def test_a_gap_gets_seven_reminders_and_then_stays_on_the_administrators_list(resumed):
    reminded_on = [day for day in range(12, 24) if await resumed.remind(day)]
    assert reminded_on == [13, 14, 15, 16, 17, 18, 19]
    assert {mail.recipient for mail in resumed.written[-2:]} == {CONTACT, "files@example.org"}
    assert b"no data reported for June 2 to June 10, 2026" in resumed.written[-1].content
    assert await resumed.listed_errors(19) == []
    expected = [f"EXAMPLE PHARMACY ({DEA}), submitted by gateway: no data reported for June 2 to June 10, 2026"]
    assert await resumed.listed_errors(20) == expected
    assert await resumed.listed_errors(120) == expected


async def test_late_files_and_zero_reports_cover_a_gap_piece_by_piece(resumed):
    await resumed.send_file(15, fill(1), fill(3, status="01"), fill(12))
    assert await resumed.missing_days() == [(june(2), june(10))]
    await resumed.send_file(15, fill(4), fill(5))
    assert await resumed.missing_days() == [(june(2), june(3)), (june(6), june(10))]
    await resumed.send_zero_report(15, 8, 10)
    await resumed.send_record(15, filled_on=2)
    assert (await resumed.remind(16))[0]["files"][0]["missing_days"] == "June 3, 2026"
    await resumed.send_zero_report(16, 3, 3)
    assert await resumed.missing_days() == []
    assert await resumed.remind(17) == []
    assert await resumed.listed_errors(25) == []


async def test_a_single_record_that_skips_overdue_days_leaves_a_gap(month):
    await month.send_record(12, filled_on=12)
    (error,) = await month.open_errors()
    assert (error.problem, error.name, error.gaps[0].missing_to) == ("missing_days", "EXAMPLE PHARMACY", june(11))
    assert len(await month.listed_errors(20)) == 1


async def test_patient_reports_name_the_days_until_nothing_dispensed_is_recorded(resumed):
    caution = (
        "EXAMPLE PHARMACY has not reported for June 2 to June 10, 2026. "
        "Any fills from those dates are not included in this report."
    )
    report = await resumed.patient_report()
    assert [entry.text for entry in report.cautions if entry.code == "missing_days"] == [caution]
    assert (report.pharmacies[0].reported_to, report.pharmacies[0].resumed_to) == (june(1), june(11))

    (error,) = await resumed.open_errors()
    errors = (ErrorsOfFile(file=error.file, number=error.number),)
    closing = DispenserErrorsClosed(administrator=ADMINISTRATOR, errors=errors, reason="Called.")
    assert await resumed.send(closing) == DONE
    assert await resumed.remind(13) == []
    assert caution in (await resumed.patient_report()).notices

    nothing_dispensed = closing.model_copy(update={"nothing_dispensed": True})
    assert await resumed.send(nothing_dispensed) == DONE
    report = await resumed.patient_report()
    assert caution not in report.notices
    assert report.pharmacies[0].reported_to == june(11)
    assert isinstance(await resumed.send(nothing_dispensed), Refuse)


async def test_a_gap_and_the_record_errors_of_one_file_are_closed_separately(month):
    await month.send_file(12, fill(11), fill(11, number="BAD", DSP09="none"))
    gap_error = next(error for error in await month.open_errors() if error.problem == "missing_days")
    errors = (ErrorsOfFile(file=gap_error.file, number=DEA, problem="missing_days"),)
    await month.send(DispenserErrorsClosed(administrator=ADMINISTRATOR, errors=errors, reason="Called."))
    assert [error.problem for error in await month.open_errors()] == ["records"]


@pytest.mark.parametrize("is_declared_late", [False, True])
async def test_exempt_days_are_no_gap(month, is_declared_late):
    exemption = DispenserExemptionDeclared(
        dispenser=DEA, exemption="temporarily_closed", from_on=june(2), to_on=june(9)
    )
    if not is_declared_late:
        await month.send(exemption)
    await month.send_file(12, fill(11))
    if is_declared_late:
        await month.send(exemption)
    assert await month.missing_days() == [(june(10), june(10))]


async def test_a_late_exemption_leaves_the_gap_because_the_fills_are_still_unknown(month):
    await month.send_file(12, fill(11))
    await month.send(DispenserExemptionDeclared(dispenser=DEA, exemption="inpatient", from_on=june(2), to_on=june(9)))
    assert await month.missing_days() == [(june(2), june(10))]


async def test_the_days_after_closing_are_no_gap(month):
    await month.send(DispenserClosed(dispenser=DEA, closed_on=june(1)))
    await month.send_file(12, fill(11))
    assert await month.open_errors() == []


async def test_files_that_arrive_out_of_order_leave_no_gap(month):
    await month.send_file(5, fill(4))
    await month.send_file(5, fill(3), made_on=4)
    await month.send_file(5, fill(1, status="01"), made_on=3)
    assert await month.missing_days() == []
    assert await month.remind(6) == []


async def test_a_pharmacy_is_not_listed_while_its_file_may_wait_in_our_queue(month):
    month.go_to(4)
    await change(
        month.store, "INSERT INTO queue_marks (queue, read_to) VALUES ('files', '2026-06-03T20:00:00.000000Z')"
    )
    assert await month.missing_days() == []
    assert await month.late_pharmacies() == []
    await change(month.store, "UPDATE queue_marks SET read_to = '2026-06-04T14:00:00.000000Z'")
    assert await month.late_pharmacies() == [DEA]


@pytest.mark.parametrize("habit", ["next morning", "same evening", "single records", "quiet days"])
async def test_a_compliant_pharmacy_that_closes_on_weekends_and_holidays_is_never_listed(month, habit):
    previous_day = 1
    for day in (2, 3, 4, 5, 8, 9, 10, 11, 12, 15, 16, 17, 18, 22, 23):
        month.go_to(day)
        assert await month.late_pharmacies() == []
        if habit == "same evening":
            await month.send_file(day, fill(day))
        elif habit == "single records":
            await month.send_record(day, filled_on=previous_day)
        elif habit == "quiet days" and day % 3 == 0:
            await month.send_zero_report(day, previous_day, day - 1)
        elif habit == "quiet days" and day % 3 == 1:
            await month.send_file(day, fill(1, status="01"))
        else:
            await month.send_file(day, fill(previous_day))
        assert await month.open_errors() == []
        previous_day = day


async def test_a_veterinarian_stays_overdue_after_a_void_and_owes_a_skipped_week(store):
    month = await ReportingMonth.begin(store, dispenser_kind="veterinarian")
    await month.send_file(8, fill(6))
    await month.send_file(25, fill(6, status="02"))
    await month.send_zero_report(25, 1, 2)
    assert await month.missing_days() == [(june(9), None)]
    await month.send_file(25, fill(23))
    assert await month.missing_days() == [(june(9), june(22))]
    await month.send_zero_report(26, 9, 22)
    assert await month.missing_days() == []

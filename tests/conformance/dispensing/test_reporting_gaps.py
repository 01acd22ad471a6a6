"""A day is reported only by evidence about that day, and all missing days of a pharmacy share one follow-up (rule 42).

The calendar is June 2026. The 1st is a Monday, and Friday the 19th is a holiday.
"""

import json
from dataclasses import replace
from datetime import timedelta

import pytest

from frontends.patient_report.gaps import late_pharmacies
from handlers.outcomes import DONE, Done, Refuse
from messages.dispensation import DispensationFileSubmitted, DispensationZeroReported
from messages.dispenser import (
    DispenserChanged,
    DispenserClosed,
    DispenserErrorDismissed,
    DispenserErrorsClosed,
    DispenserExemptionDeclared,
    ErrorsOfFile,
)
from messages.history import Period
from messages.import_ import ImportDispensers
from tests.helpers.databases import change, rows
from tests.helpers.pharmacy_files import file, hand_in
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


async def send_zero_form(month, first_day, last_day):
    message = DispensationZeroReported(dispenser=DEA, from_on=june(first_day), to_on=june(last_day), is_from_form=True)
    return await month.send(message)


@pytest.mark.long
@pytest.mark.parametrize("has_failed", [False, True], ids=["lost", "failed"])
async def test_a_day_between_two_evening_files_is_missing_once_its_deadline_has_passed(month, has_failed):
    await month.send_file(2, fill(2))
    if has_failed:
        month.go_to(3)
        await month.send(DispensationFileSubmitted(body=file("CUT", fill(3), created_at=month.now)[:-20]))
    await month.send_file(4, fill(4))
    report = await month.patient_report()
    assert (report.pharmacies[0].reported_to, report.pharmacies[0].resumed_to) == (june(2), june(4))
    assert (await month.missing_days(), await month.remind_of_days(4)) == ([], [])
    assert len(await month.cautions()) == has_failed
    assert "missing_days" not in [error.problem for error in await month.open_errors()]

    month.go_to(5)
    assert await month.remind_of_days(5) == ["June 3, 2026"]
    assert "has not reported for June 3, 2026." in (await month.cautions())[0]
    assert await month.missing_days() == [(june(3), june(3))]
    assert "missing_days" in [error.problem for error in await month.open_errors()]


async def test_a_stuck_export_is_overdue_and_counts_its_fills_once(month):
    for day in range(3, 7):
        await month.send_file(day, fill(2), fill(2, number="OTHER"))
    assert await month.missing_days() == [(june(3), None)]
    assert "has not reported for June 3 to June 4, 2026." in (await month.cautions())[0]
    await month.send_file(6, fill(2), fill(3))
    await month.send_record(6, filled_on=3, number="SINGLE")
    await month.send_record(6, filled_on=3, number="SINGLE")
    assert await rows(month.store, "SELECT day, fills FROM dispenser_days ORDER BY day") == [
        ("2026-06-02", 2),
        ("2026-06-03", 2),
    ]


async def test_the_first_and_last_day_of_a_gap_do_not_report_the_days_between(resumed):
    await resumed.send_file(12, fill(2), fill(10))
    assert await resumed.missing_days() == [(june(3), june(9))]


@pytest.mark.long
@pytest.mark.parametrize("status", ["00", "01"])
async def test_new_and_revised_records_report_the_days_on_which_they_were_filled_and_sold(month, status):
    await month.send_file(5, fill(4))
    await month.send_file(5, fill(2, status=status, DSP17="20260603"))
    assert (await month.missing_days(), await month.open_errors(), await month.cautions()) == ([], [], [])
    for day in (2, 3):
        assert (await send_zero_form(month, day, day)).code == "zero_report_refused"


@pytest.mark.parametrize(
    ("sold_on", "missing"),
    [(5, [(june(3), june(4)), (june(8), None)]), (6, [(june(3), None)]), (25, [(june(3), None)])],
)
async def test_a_date_sold_reports_its_day_only_if_it_is_not_in_the_future(month, sold_on, missing):
    policy = month.programme.policy.model_copy(update={"check_severities": {"R04": "warning"}})
    month.programme = replace(month.programme, policy=policy)
    await month.send_file(5, fill(2, DSP17=f"{june(sold_on):%Y%m%d}"))
    month.go_to(12)
    assert await month.missing_days() == missing


async def test_a_revision_that_is_rejected_as_unknown_reports_nothing(month):
    policy = month.programme.policy.model_copy(update={"check_severities": {"R29": "error"}})
    month.programme = replace(month.programme, policy=policy)
    await month.send_file(5, fill(2), fill(3, status="01"), fill(4))
    assert "has not reported for June 3, 2026." in (await month.cautions())[0]


async def test_the_form_accepts_a_missing_day_and_a_day_whose_only_record_was_voided(month):
    await month.send_file(8, fill(2), fill(4), fill(4, number="OTHER"), fill(5))
    await month.send_file(8, fill(2, status="02"), fill(4, status="02"))
    assert await month.missing_days() == [(june(3), june(3))]
    assert (await send_zero_form(month, 4, 5)).field == "to_on"
    assert (await send_zero_form(month, 4, 4)).field == "from_on"
    assert isinstance(await send_zero_form(month, 2, 3), Done)
    assert await month.missing_days() == []


@pytest.mark.parametrize("ending", ["corrected", "never dispensed"])
async def test_a_day_with_only_rejected_records_has_a_caution_but_no_second_reminder(month, ending):
    await month.send_file(5, fill(2), fill(3, DSP09="none"), fill(4), fill(5))
    assert (await month.remind_of_days(6), await month.missing_days()) == ([], [])
    assert [error.problem for error in await month.open_errors()] == ["records"]
    assert "has not reported for June 3, 2026." in (await month.cautions())[0]
    if ending == "corrected":
        await month.send_file(6, fill(3, status="01"))
        assert (await month.remind_of_days(7), await month.cautions()) == ([], [])
    else:
        ((error_id,),) = await rows(month.store, "SELECT no FROM open_errors")
        assert await month.send(DispenserErrorDismissed(contact=CONTACT, error_id=error_id), sender="gateway") == DONE
        assert await month.remind_of_days(7) == ["June 3, 2026"]


async def test_friday_and_saturday_are_missing_for_a_pharmacy_that_is_open_daily(month):
    await month.send_file(12, *(fill(day, number=f"{day}-{n}") for day in range(2, 12) for n in range(3)))
    await month.send_file(26, *(fill(day, number=f"{day}-{n}") for day in range(12, 26) for n in range(3)))
    await month.send_file(29, fill(28))
    month.go_to(30)
    assert await month.remind_of_days(30) == ["June 26 to June 27, 2026"]


async def test_closed_weekdays_end_their_gaps_and_move_deadlines(month):
    await month.send_file(6, *map(fill, range(2, 6)))
    await month.send_file(10, fill(9))
    assert await month.missing_days() == [(june(8), june(8))]
    details = {"dispenser": DEA, "dea": DEA, "name": "A", "dispenser_kind": "pharmacy", "contact_email": CONTACT}
    await month.send(DispenserChanged(**details, closed_weekdays=("sunday", "monday")))
    assert (await month.missing_days(), await month.open_errors()) == ([], [])

    await month.send(DispenserChanged(**details))  # This keeps the closed weekdays.
    await month.send_file(12, fill(10), fill(11))
    month.go_to(16)
    report = await month.patient_report()
    assert (await month.remind_of_days(16), await month.cautions(), list(late_pharmacies(report))) == ([], [], [])
    body = file("TUESDAY", fill(12), created_at=month.now - timedelta(hours=5))
    assert (await hand_in(month, body))["faults"] == []  # Friday's fill is not late.

    await month.send(DispenserChanged(**details, closed_weekdays=()))
    assert await month.remind_of_days(17) == ["June 15, 2026"]


async def test_a_file_with_only_the_first_missing_days_leaves_the_rest_overdue(month):
    await month.send_file(12, fill(2), fill(3))
    assert await month.missing_days() == [(june(4), None)]


async def test_an_old_fill_beside_a_new_one_does_not_hide_the_gap(month):
    await month.send_file(12, fill(1), fill(11))
    assert await month.missing_days() == [(june(2), june(10))]


@pytest.mark.long
async def test_a_gap_gets_three_reminders_and_then_stays_one_task(month):
    await month.send_file(5, fill(2), fill(4))
    await month.send(DispenserClosed(dispenser=DEA, closed_on=june(4)))
    assert [day for day in range(5, 30) if await month.remind_of_days(day)] == [5, 9, 11]
    assert {mail.recipient for mail in month.written[-2:]} == {CONTACT, "files@example.org"}
    assert await month.remind(6) == []
    assert await month.tasks(11) == []
    expected = [f"{DEA}, EXAMPLE PHARMACY, {CONTACT}: no data reported for June 3, 2026"]
    assert await month.tasks(12) == await month.tasks(120) == expected


@pytest.mark.long
async def test_a_pharmacy_without_zero_reports_gets_one_reminder_a_week_one_task_and_a_short_caution(month):
    reminded_on = {}
    for day in range(3, 46):
        for period in await month.remind_of_days(day):
            reminded_on.setdefault(day, []).append(period)
        if june(day).weekday() == 2:
            await month.send_file(day, fill(day))
    assert list(reminded_on) == [4, 8, 10, 17, 24, 31, 38, 45]
    assert reminded_on[17] == ["June 2, 2026", "June 4 to June 9, 2026", "June 11 to June 15, 2026"]
    assert len(await month.open_errors()) == len(await month.tasks(45)) == 1
    assert await month.cautions() == [
        "EXAMPLE PHARMACY has not reported for June 25 to June 30, 2026; July 2 to July 7, 2026; and July 9 to July 13, 2026, "
        "as well as 12 earlier days. Any fills from those dates are not included in this report."
    ]


async def test_dismissed_days_stay_quiet_when_they_shrink_and_when_others_go_missing(resumed):
    (error,) = await resumed.open_errors()
    errors = (ErrorsOfFile(file=error.file, number=error.number),)
    await resumed.send(DispenserErrorsClosed(administrator=ADMINISTRATOR, errors=errors, reason="Called."))
    await resumed.send_file(12, fill(4))
    assert (await resumed.open_errors(), await resumed.remind_of_days(13), await resumed.tasks(13)) == ([], [], [])
    assert await resumed.late_pharmacies() == []
    await resumed.send_file(16, fill(15))
    assert await resumed.remind_of_days(16) == ["June 12, 2026"]
    assert await resumed.late_pharmacies() == [DEA]


@pytest.mark.parametrize(("today", "days_overdue", "missing_from"), [(12, 7, None), (17, 10, june(12))])
async def test_a_pharmacy_that_resumes_is_delinquent_until_it_reports_its_gap(
    resumed, today, days_overdue, missing_from
):
    assert await resumed.tasks(today)
    resumed.go_to(today)
    (listed,) = await resumed.read_list("dispensers", administrator=ADMINISTRATOR, state="late")
    assert (listed.days_overdue, listed.missing_from) == (days_overdue, missing_from)
    await resumed.send_zero_report(today, 2, 10)
    assert await resumed.late_pharmacies() == ([DEA] if missing_from else [])


async def test_a_gap_is_not_delinquent_before_its_deadline(month):
    await month.send_zero_report(3, 3, 3)
    assert await month.late_pharmacies() == []
    month.go_to(4)
    assert await month.late_pharmacies() == [DEA]


async def test_late_files_and_zero_reports_cover_a_gap_piece_by_piece(resumed):
    await resumed.send_file(15, fill(1), fill(4), fill(5), fill(12))
    assert await resumed.missing_days() == [(june(2), june(3)), (june(8), june(10))]
    await resumed.send_zero_report(15, 8, 10)
    await resumed.send_record(15, filled_on=2)
    assert await resumed.remind_of_days(16) == ["June 3, 2026"]
    await resumed.send_zero_report(16, 3, 3)
    assert (await resumed.missing_days(), await resumed.open_errors(), await resumed.tasks(16)) == ([], [], [])


async def test_a_single_record_that_skips_overdue_days_leaves_a_gap(month):
    await month.send_record(12, filled_on=12)
    (error,) = await month.open_errors()
    assert (error.problem, error.name, error.gaps[0].missing_to) == ("missing_days", "EXAMPLE PHARMACY", june(11))


@pytest.mark.parametrize(("first_day", "missing"), [(9, [(june(9), june(10))]), (11, []), (30, [])])
async def test_no_day_before_the_go_live_date_is_missing(month, first_day, missing):
    month.programme = replace(
        month.programme, policy=month.programme.policy.model_copy(update={"begins_on": june(first_day)})
    )
    await month.send_file(12, fill(11))
    assert await month.missing_days() == missing
    assert len(await month.open_errors()) == len(missing)


@pytest.mark.long
@pytest.mark.parametrize(
    ("first_day", "last_day", "has_caution"), [(1, 2, False), (1, 3, True), (9, 12, True), (10, 12, False)]
)
async def test_a_report_warns_of_a_gap_only_if_its_period_overlaps_it(month, first_day, last_day, has_caution):
    await month.send_file(12, fill(2), fill(10), fill(11))
    report = await month.patient_report(period=Period(from_on=june(first_day), to_on=june(last_day)))
    assert ("missing_days" in [caution.code for caution in report.cautions]) is has_caution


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
    assert await resumed.remind_of_days(13) == []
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


@pytest.mark.parametrize(("reason", "is_declared_late"), [("temporarily_closed", False), ("inpatient", True)])
async def test_exempt_days_are_no_gap(month, reason, is_declared_late):
    exemption = DispenserExemptionDeclared(dispenser=DEA, exemption=reason, from_on=june(2), to_on=june(9))
    if not is_declared_late:
        await month.send(exemption)
    await month.send_file(12, fill(11))
    if is_declared_late:
        await month.send(exemption)
    assert await month.missing_days() == [(june(10), june(10))]


async def test_the_days_after_closing_are_no_gap(month):
    await month.send(DispenserClosed(dispenser=DEA, closed_on=june(1)))
    await month.send_file(12, fill(11))
    assert await month.open_errors() == []


async def test_files_that_arrive_out_of_order_leave_no_gap(month):
    await month.send_file(5, fill(4))
    await month.send_file(5, fill(3), made_on=4)
    await month.send_file(5, fill(2), made_on=3)
    assert (await month.missing_days(), await month.open_errors(), await month.remind_of_days(5)) == ([], [], [])


async def test_a_pharmacy_is_not_listed_while_its_file_may_wait_in_our_queue(month):
    month.go_to(4)
    await change(
        month.store, "INSERT INTO queue_marks (queue, read_to) VALUES ('files', '2026-06-03T20:00:00.000000Z')"
    )
    assert await month.missing_days() == []
    assert await month.late_pharmacies() == []
    await change(month.store, "UPDATE queue_marks SET read_to = '2026-06-04T14:00:00.000000Z'")
    assert await month.late_pharmacies() == [DEA]


@pytest.mark.long
@pytest.mark.parametrize(
    "habit", ["next morning", "same evening", "single records", "quiet days", "Friday evening and mornings"]
)
async def test_a_compliant_pharmacy_that_closes_on_weekends_and_holidays_is_never_listed(month, habit):
    previous_day = 1
    for day in (2, 3, 4, 5, 8, 9, 10, 11, 12, 15, 16, 17, 18, 22, 23):
        month.go_to(day)
        assert await month.remind_of_days(day) == []
        if habit == "same evening":
            await month.send_file(day, fill(day))
        elif habit == "single records":
            await month.send_record(day, filled_on=previous_day)
        elif habit == "quiet days" and day % 3 == 0:
            await month.send_zero_report(day, previous_day, day - 1)
        elif habit == "Friday evening and mornings":
            days = {previous_day, day} if june(day).weekday() == 4 else {previous_day}
            await month.send_file(day, *map(fill, days))
        else:
            await month.send_file(day, fill(previous_day))
        assert await month.open_errors() == []
        previous_day = day


async def test_a_veterinarian_stays_overdue_after_a_void_and_owes_a_skipped_week(store):
    month = await ReportingMonth.begin(store, dispenser_kind="veterinarian")
    await month.send_file(8, fill(6))
    await month.send_file(25, fill(6))
    await month.send_file(25, fill(6, status="02"))
    assert await month.missing_days() == [(june(9), None)]
    await month.send_file(25, fill(23))
    assert await month.missing_days() == [(june(9), june(22))]
    await month.send_zero_report(26, 9, 22)
    assert await month.missing_days() == []


@pytest.mark.parametrize(("day", "missing"), [(15, []), (16, [(june(9), june(15))])])
async def test_a_veterinarian_s_week_counts_from_one_submission_to_the_next(store, day, missing):
    month = await ReportingMonth.begin(store, dispenser_kind="veterinarian")
    await month.send_file(8, fill(2))
    await month.send_file(day, fill(day))
    assert await month.missing_days() == missing


@pytest.mark.parametrize(("filled_on", "missing"), [((14, 17), []), ((15, 17), [(june(9), june(14))])])
async def test_a_veterinarian_s_lost_week_stays_missing_if_the_next_file_begins_on_its_last_day(
    store, filled_on, missing
):
    month = await ReportingMonth.begin(store, dispenser_kind="veterinarian")
    await month.send_file(8, fill(2))
    await month.send_file(22, *map(fill, filled_on))
    assert await month.missing_days() == missing


async def test_reported_through_ends_before_a_weekend_that_may_have_been_lost_with_monday(month):
    await month.send_file(9, *map(fill, (2, 3, 4, 5, 9)))
    assert (await month.patient_report()).pharmacies[0].reported_to == june(5)


@pytest.mark.parametrize(("sender", "reminded"), [("gateway", []), ("stranger", ["June 3, 2026"])])
async def test_a_rejected_record_postpones_the_reminder_only_if_its_sender_may_report(month, sender, reminded):
    await month.send_file(5, fill(2), fill(4))
    await month.send_file(5, fill(3, DSP09="none"), sender=sender)
    assert await month.remind_of_days(5) == reminded


async def test_a_valid_record_from_a_sender_that_may_not_report_leaves_its_day_missing(month):
    await month.send_file(3, fill(2))
    await month.send_file(4, fill(3), sender="stranger")
    assert await month.remind_of_days(5) == ["June 3, 2026"]
    assert (await month.patient_report()).pharmacies[0].reported_to == june(2)


@pytest.mark.parametrize(("first_day", "last_day", "reported_to"), [(3, 9, 9), (3, 20, 10), (4, 9, 2)])
async def test_reported_through_includes_an_exemption_that_follows_without_a_gap(
    month, first_day, last_day, reported_to
):
    await month.send_file(3, fill(2))
    days = {"from_on": june(first_day), "to_on": june(last_day)}
    await month.send(DispenserExemptionDeclared(dispenser=DEA, exemption="temporarily_closed", **days))
    month.go_to(11)
    assert (await month.patient_report()).pharmacies[0].reported_to == june(reported_to)


@pytest.mark.parametrize(("reported_through", "cautions"), [(4, 1), (5, 0)])
async def test_a_temporary_closing_delays_the_reminder_but_not_the_caution(month, reported_through, cautions):
    await month.send_file(5, *map(fill, range(2, reported_through + 1)))
    days = {"from_on": june(8), "to_on": june(80)}
    await month.send(DispenserExemptionDeclared(dispenser=DEA, exemption="temporarily_closed", **days))
    assert await month.remind_of_days(9) == []
    month.go_to(9)
    assert len(await month.cautions()) == cautions


@pytest.mark.parametrize(("filled_on", "is_accepted"), [(1, False), (3, True)])
async def test_the_form_accepts_a_day_with_an_imported_or_very_old_record_only_if_it_is_missing(
    month, filled_on, is_accepted
):
    await month.send_file(5, fill(2), fill(4), fill(5))
    await change(month.store, f"UPDATE dispensations SET filled_on = '{june(filled_on)}' WHERE filled_on = '{june(5)}'")
    assert isinstance(await send_zero_form(month, filled_on, filled_on), Done) is is_accepted


async def test_an_import_of_closed_weekdays_ends_their_follow_up_at_once(month):
    await month.send_file(6, fill(2), fill(4), fill(5))
    assert len(await month.open_errors()) == 1
    row = {"dea": DEA, "name": "EXAMPLE PHARMACY", "dispenser_kind": "pharmacy", "closed_weekdays": ["wednesday"]}
    await month.send(ImportDispensers.model_validate_json(json.dumps({"rows": [row]})))
    assert await month.open_errors() == []


async def test_a_veterinarian_is_not_reminded_on_the_last_day_of_a_week_that_a_revision_skips(store):
    month = await ReportingMonth.begin(store, dispenser_kind="veterinarian")
    await month.send_file(8, fill(2))
    await month.send_file(15, fill(2, status="01", DSP17="20260615"))
    assert await month.remind_of_days(15) == []

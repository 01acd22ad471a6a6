"""A submission that we have failed to process is not held against its pharmacy, for up to a week (rule 42). On both databases.

The calendar is June 2026. The 1st is a Monday, and Friday the 19th is a holiday.
"""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from itertools import count

import pytest

from messages.dispensation import DispensationFileSubmitted, DispensationZeroReported
from messages.dispenser import Days
from messages.lists.dispensers import ListedDays
from tests.helpers.late_messages import LateMessageOffice
from tests.helpers.pharmacy_files import file, register
from tests.helpers.reporting_month import CONTACT, DEA, ReportingMonth, fill, june

OTHER_CONTACT = "other@example.org"


@pytest.fixture
def office(store):
    with ThreadPoolExecutor(1) as threads:
        yield LateMessageOffice(store, threads, _numbers=count(1000))


async def begin(office, **particulars):
    """Register a pharmacy of the user ``portal``, which sends the office's messages, and one of another sender."""
    month = await ReportingMonth.begin(office.store, **particulars)
    month.programme = replace(month.programme, vault=office.processor.programme.vault)
    other = {"dea": "AS1234563", "npi": None, "ncpdp": None, "contact_email": OTHER_CONTACT}
    await register(month, **other, submitters=("vendor",))
    return month


async def fail_file(month, office, day, *records):
    month.go_to(day)
    office.now = month.now
    return await office.fail(DispensationFileSubmitted(body=file("DEAD", *records, created_at=month.now)))


async def test_only_the_senders_pharmacies_are_spared_and_patient_reports_still_warn(office):
    month = await begin(office)
    await month.send_file(2, fill(2))
    message_id = await fail_file(month, office, 3, fill(3))
    month.go_to(5)
    await month.sweep(june(5), "overdue_dispensers")
    assert month.sent == [("submission.overdue", OTHER_CONTACT)]
    assert (await month.missing_days(), await month.late_pharmacies()) == ([], ["AS1234563"])
    (pharmacy,) = await month.read_list("pharmacies", address=CONTACT, only=DEA)
    assert [days.from_on for days in pharmacy.zero_report_days.coverable] == [june(4)]
    assert "has not reported for June 3, 2026." in (await month.cautions())[0]

    assert await month.remind_of_days(6) == ["June 4, 2026"]  # The dead letter arrived too early to have this day.
    assert (await office.run_again(message_id)).status == "accepted"
    assert await month.remind_of_days(10) == ["June 4 to June 8, 2026"]


async def test_the_reminder_and_the_task_wait_for_a_week_after_the_deadline(office):
    month = await begin(office)
    await fail_file(month, office, 2, fill(2))
    await month.send_zero_report(12, 3, 12)
    for day in range(4, 11):
        assert await month.remind_of_days(day) == []
    assert await month.remind_of_days(11) == ["June 2, 2026"]
    assert any(DEA in row for row in await month.tasks(11))


async def test_the_task_and_the_pharmacys_entry_name_the_postponed_days(office):
    month = await begin(office)
    await fail_file(month, office, 15, fill(15))
    month.go_to(17)
    (task,) = [row for row in await month.tasks(17) if DEA in row]
    assert "no data reported for June 2 to June 8, 2026; data for June 9 to June 15, 2026 may be in a" in task
    entries = {
        entry.number: entry.postponed_days
        for entry in await month.read_list("dispensers", administrator="a@example.org")
    }
    assert entries == {DEA: (ListedDays(from_on=june(9), to_on=june(15)),), "AS1234563": None}


async def test_a_failed_submission_does_not_hide_a_task_even_on_its_first_day(office):
    month = await begin(office)
    assert await month.tasks(10) == []
    await fail_file(month, office, 11, fill(11))
    (task,) = [row for row in await month.tasks(11) if DEA in row]
    assert "no data reported for June 2, 2026; data for June 3 to June 9, 2026 may be in a" in task


async def test_no_task_arises_within_that_week_even_if_reminders_are_few(office):
    month = await begin(office)
    month.programme = replace(
        month.programme, policy=month.programme.policy.model_copy(update={"overdue_notice_days": (1,)})
    )
    await fail_file(month, office, 2, fill(2))
    await month.send_zero_report(10, 3, 10)
    assert ["AS1234563" in row for row in await month.tasks(10)] == [True]


async def test_a_veterinarians_week_is_postponed_as_a_whole(office):
    month = await begin(office, dispenser_kind="veterinarian")
    await fail_file(month, office, 8, fill(8))
    assert [bool(await month.remind_of_days(day)) for day in (9, 15, 16)] == [False, False, True]


@pytest.mark.long
@pytest.mark.parametrize(("failed_on", "listed_from"), [(1, 10), (9, 17), (10, 10)])
async def test_an_error_that_may_have_been_corrected_in_time_is_listed_a_week_later(office, failed_on, listed_from):
    month = await begin(office)
    await month.send_file(2, fill(2, DSP09="none"))
    await fail_file(month, office, failed_on, fill(1))
    assert [len(await month.listed_errors(day)) for day in (listed_from - 1, listed_from)] == [0, 1]


async def test_a_zero_report_that_is_replayed_does_not_hold_its_own_days(office):
    month = await begin(office)
    month.go_to(3)
    office.now = month.now
    days = {"from_on": june(2), "to_on": june(2)}
    zero_report = DispensationZeroReported(dispenser=DEA, **days, contact=CONTACT, missing_periods=(Days(**days),))
    message_id = await office.fail(zero_report)
    assert await month.remind_of_days(4) == []
    assert (await office.run_again(message_id)).status == "accepted"
    assert await month.remind_of_days(4) == []

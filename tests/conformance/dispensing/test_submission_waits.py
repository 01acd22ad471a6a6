"""Whoever must act on a submission is told and reminded until the wait ends (rules 42, 47, 61). On both databases.

The calendar is June 2026. The 1st is a Monday, and Friday the 19th is a holiday.
"""

import json
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace

import pytest

from messages.approval import ApprovalFollowedUp, DoneTask
from messages.dispensation import DispensationFileSubmitted, DispensationRecordSubmitted, DispensationZeroReported
from messages.dispenser import DispenserSenderContactSet
from notifier.render import build_preview
from tests.helpers.asap_writer import write_transaction, write_void
from tests.helpers.late_messages import LateMessageOffice
from tests.helpers.pharmacy_files import PHARMACY, as_test, file, hand_in, json_record, register
from tests.helpers.reporting_month import ADMINISTRATOR, CONTACT, DEA, ReportingMonth, fill, june
from tests.unit.handlers.bench import example_programme

OTHER = {"PHA01": "1245319599", "PHA02": "", "PHA03": "AS1234563", "PHA04": "OTHER PHARMACY"}
OTHER_CONTACT = "other@example.org"
VENDOR_CONTACT = "vendor@example.org"
UNAUTHORIZED = "Submissions rejected from unauthorized submitters"
UNCORRECTED = "Submissions with uncorrected errors"
BAD = {"DSP09": "none"}


@pytest.fixture
async def month(store):
    """Return a pharmacy whose submitter has a contact, but no address in the settings."""
    month = await ReportingMonth.begin(store, submitters=("vendor",))
    await month.send(DispenserSenderContactSet(sender="vendor", contact_email=VENDOR_CONTACT))
    return month


async def register_other(month, submitter="vendor"):
    numbers = {"dea": OTHER["PHA03"], "npi": OTHER["PHA01"], "ncpdp": None}
    await register(month, **numbers, name=OTHER["PHA04"], contact_email=OTHER_CONTACT, submitters=(submitter,))


async def send_both(month, own, others, *, other=OTHER):
    month.go_to(2)
    body = write_transaction("4.2B", "BOTH", month.now, [(PHARMACY, own), (other, others)])
    await hand_in(month, body, sender="vendor")


async def read_tasks(month, day, title):
    if not await month.sweep(june(day), "administrators_digest"):
        return []
    return [row for name, rows in month.digest.items() if name.startswith(title) for row in rows]


def read_last_email(month):
    return " ".join(build_preview(month.written[-1]).text.split())


async def reject_record(month):
    await month.send_file(2, fill(2, **BAD), sender="vendor")


async def fail_file(month):
    month.go_to(2)
    await hand_in(month, file("CUT", fill(2), created_at=month.now)[:-20], sender="vendor")


async def skip_day(month):
    await month.send_file(3, fill(3), sender="vendor")


async def resubmit(month, day):
    await month.send_file(day, fill(2), sender="vendor")


async def send_for_other(month, day=2):
    await month.send_file(day, fill(2), sender="vendor", **OTHER)


async def send_unauthorized(month):
    await register_other(month, submitter="former")
    await send_for_other(month)


async def register_and_resubmit(month, day):
    await register_other(month)
    await send_for_other(month, day)


@dataclass(frozen=True)
class Wait:
    begin: Callable[[ReportingMonth], Awaitable[None]]
    end: Callable[[ReportingMonth, int], Awaitable[None]]
    recipient: str
    reminder_days: list[int]
    task: str
    first_task_day: int


WEEK = list(range(3, 10))
WAITS = {
    "rejected record": Wait(reject_record, resubmit, CONTACT, WEEK, UNCORRECTED, 10),
    "failed file": Wait(fail_file, resubmit, CONTACT, WEEK, UNCORRECTED, 10),
    "missing day": Wait(skip_day, resubmit, CONTACT, [4, 8, 10], "Overdue submissions", 11),
    "unregistered": Wait(send_for_other, register_and_resubmit, VENDOR_CONTACT, WEEK, "Records rejected from unreg", 3),
    "unauthorized": Wait(send_unauthorized, register_and_resubmit, VENDOR_CONTACT, [], UNAUTHORIZED, 3),
}


@pytest.mark.long
@pytest.mark.parametrize("acts_on", [2, 4, None], ids=["acts", "overlooks", "has left"])
@pytest.mark.parametrize("name", WAITS)
async def test_reminders_and_tasks_last_as_long_as_the_wait(month, name, acts_on):
    wait = WAITS[name]
    await wait.begin(month)
    assert wait.recipient in dict(month.sent).values() or name == "missing day"
    reminder_days, task_days = [], []
    for day in range(3, 13):
        if day - 1 == acts_on:
            await wait.end(month, day)
        job = "overdue_dispensers" if name == "missing day" else "error_reminders"
        if wait.recipient in [mail.destination for mail in await month.sweep(june(day), job)]:
            reminder_days.append(day)
        if await read_tasks(month, day, wait.task):
            task_days.append(day)
        if name == "missing day":
            await month.send_file(day, fill(day), sender="vendor")
    last_day = acts_on or 12
    assert reminder_days == [day for day in wait.reminder_days if day <= last_day]
    assert task_days == list(range(wait.first_task_day, last_day + 1))


async def test_each_pharmacy_of_a_file_is_reminded_of_its_own_errors_only(month):
    await register_other(month)
    await send_both(month, [fill(2, **BAD)], [fill(2, DSP10="none"), fill(2, number="SECOND", **BAD)])
    for day in WEEK:
        mails = await month.sweep(june(day), "error_reminders")
        faults = {mail.destination: [fault["field"] for fault in mail.facts["faults"]] for mail in mails}
        assert faults == {CONTACT: ["DSP09"], OTHER_CONTACT: ["DSP10", "DSP09"]}


async def test_a_contact_of_both_pharmacies_gets_one_row_for_the_file(month):
    await register(month, dea=OTHER["PHA03"], npi=OTHER["PHA01"], ncpdp=None, submitters=("vendor",))
    await send_both(month, [fill(2, **BAD)], [fill(2, **BAD)])
    (reminder,) = await month.remind(3)
    assert [(row["pharmacy"], row["errors"]) for row in reminder["files"]] == [(None, 2)]


async def test_a_pharmacy_that_only_its_npi_identifies_is_reminded(month):
    await register_other(month)
    await send_both(month, [fill(2)], [fill(2, **BAD)], other=OTHER | {"PHA03": "BB5851197"})
    await month.sweep(june(3), "error_reminders")
    assert month.sent == [("submission.error_reminder", OTHER_CONTACT)]


async def test_a_pharmacy_whose_number_is_invalid_is_reminded(month):
    await month.send_file(2, fill(2), sender="vendor", PHA03="AB1234560")
    assert month.sent == [("submission.status_report", CONTACT)]
    await month.sweep(june(3), "error_reminders")
    assert month.sent == [("submission.error_reminder", CONTACT)]


async def test_the_submitter_who_was_told_of_a_failed_file_is_reminded_too(month):
    await register_other(month)
    await fail_file(month)
    assert month.sent == [("submission.failed", CONTACT), ("submission.failed", VENDOR_CONTACT)]
    assert {mail.destination for mail in await month.sweep(june(3), "error_reminders")} == {CONTACT, VENDOR_CONTACT}


async def test_an_unauthorized_submitter_hears_of_the_rejection_and_the_pharmacy_only_of_its_cause(month):
    await register_other(month, submitter="former")
    await send_both(month, [fill(2)], [fill(2, number="700999", **BAD)])
    reports = {mail.destination: [row["dea"] for row in mail.facts["pharmacies"]] for mail in month.mails}
    assert reports == {CONTACT: [DEA], VENDOR_CONTACT: [OTHER["PHA03"]]}
    assert await read_tasks(month, 3, UNAUTHORIZED) == [
        "OTHER PHARMACY (AS1234563), other@example.org: a submission by vendor was last rejected on June 2, 2026"
    ]
    assert await month.remind(3) == []
    await month.sweep(june(4), "overdue_dispensers")
    assert month.sent == [("submission.overdue", OTHER_CONTACT)]
    assert "its sender is not an authorized data submitter" in read_last_email(month)
    assert "700999" not in read_last_email(month)


async def test_the_submitter_hears_of_a_rejected_zero_report_that_came_without_a_file(month):
    await register_other(month, submitter="former")
    await month.send(
        DispensationZeroReported(dispenser=OTHER["PHA03"], from_on=june(1), to_on=june(1)), sender="vendor"
    )
    assert month.sent == [("submission.status_report", VENDOR_CONTACT)]
    assert "registered with a different data submitter" in read_last_email(month)


async def test_a_rejection_is_not_given_as_the_cause_of_later_missing_days(month):
    await send_unauthorized(month)
    await month.send_file(2, fill(2), sender="former", **OTHER)
    assert ["unauthorized_on" in mail.facts for mail in await month.sweep(june(5), "overdue_dispensers")] == [False] * 2


async def test_the_task_about_an_unauthorized_submitter_ends_by_itself_or_when_it_is_done(month):
    await send_unauthorized(month)
    assert [len(await read_tasks(month, day, UNAUTHORIZED)) for day in (32, 33)] == [1, 0]
    await send_for_other(month, 34)
    assert len(await read_tasks(month, 35, UNAUTHORIZED)) == 1
    done = DoneTask(key="AS1234563 vendor", newest="")
    await month.send(ApprovalFollowedUp(administrator=ADMINISTRATOR, section="unauthorized-submitters", tasks=(done,)))
    await send_for_other(month, 35)
    assert await read_tasks(month, 36, UNAUTHORIZED) == []


RECORD = DispensationRecordSubmitted.model_validate_json(
    json.dumps(json_record(written_on="2026-05-29", filled_on="2026-06-01"))
)


@pytest.mark.long
@pytest.mark.parametrize(
    ("message", "setting", "task_count"),
    [
        (RECORD, "refuse", 1),
        (DispensationZeroReported(dispenser=DEA, from_on=june(1), to_on=june(1)), "refuse", 1),
        (DispensationFileSubmitted(body=as_test(file("T", fill(1)))), "refuse", 0),
        (DispensationFileSubmitted(body=file("T", fill(1))), "warn", 0),
        (RECORD, "warn", 0),
    ],
)
async def test_every_form_of_a_rejected_submission_is_a_task(month, message, setting, task_count):
    policy = month.programme.policy.model_copy(update={"unregistered_submitter": setting})
    month.programme = replace(month.programme, policy=policy)
    month.go_to(15)
    await month.send(message, sender="stranger")
    assert len(await read_tasks(month, 16, UNAUTHORIZED)) == task_count


async def test_a_submission_that_waits_for_a_registration_is_a_task_until_then(store):
    month = ReportingMonth(store, example_programme(), seq=100)
    title = "Submissions waiting for"
    with ThreadPoolExecutor(1) as threads:
        office = LateMessageOffice(store, threads)
        message_id = await office.send(DispensationZeroReported(dispenser=DEA, from_on=june(1), to_on=june(1)))
        assert await read_tasks(month, 16, title) == [f"{DEA}, 1 submission by portal, waiting until June 22, 2026"]
        await register(month)
        assert (await office.run_again(message_id)).status == "accepted"
    assert await read_tasks(month, 17, title) == []


async def test_the_confirmation_of_a_voided_file_asks_for_its_prescriptions_again(month):
    month.go_to(2)
    body = file("T1", fill(2), created_at=month.now)
    await hand_in(month, body, sender="vendor")
    month.go_to(3)
    void = write_void("4.2B", "T1", month.now)
    assert (await hand_in(month, void, sender="vendor"))["verdict"] == "void"
    assert "must be submitted again" in read_last_email(month)

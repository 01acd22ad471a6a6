"""A file that failed completely is followed up like a record with an error (rule 47)."""

from __future__ import annotations

import gzip

import pytest

from messages.dispensation import DispensationFileSubmitted, DispensationFileUploaded
from messages.dispenser import DispenserErrorsClosed, DispenserSenderContactSet, ErrorsOfFile
from tests.helpers.asap_writer import write_transaction, write_zero_report
from tests.helpers.pharmacy_files import PHARMACY, as_test, file, hand_in, register
from tests.helpers.reporting_month import ADMINISTRATOR, CONTACT, DEA, ReportingMonth, fill, june

FIRST = fill(2, number="7004")
SECOND = fill(2, number="7005")


@pytest.fixture
async def month(store):
    month = await ReportingMonth.begin(store, submitters=("gateway", "vendor", "portal"))
    month.go_to(2)
    return month


def cut_off(body: bytes) -> bytes:
    """Return a file that ends inside its last DSP segment."""
    return body[: body.rindex(b"PRE") - 3]


async def fail(month, transaction="C1", sender="vendor"):
    body = cut_off(file(transaction, FIRST, SECOND, created_at=month.now))
    assert (await hand_in(month, body, sender=sender))["verdict"] == "failed"


async def test_a_failed_file_gets_seven_reminders_and_then_reaches_administrators(month):
    await fail(month)
    reminded_on = []
    for day in range(3, 12):
        await month.send_file(day, fill(day), sender="vendor")
        if await month.remind(day):
            reminded_on.append(day)
            assert month.sent == [("submission.error_reminder", CONTACT)]
    assert reminded_on == [3, 4, 5, 6, 7, 8, 9]
    assert await month.listed_errors(9) == []
    expected = (
        f"EXAMPLE PHARMACY ({DEA}), submitted by vendor: file C1 failed on June 2, 2026 and has not been resubmitted"
    )
    assert await month.listed_errors(10) == [expected]
    assert await month.listed_errors(100) == [expected]
    (own_error,) = await month.read_list("open_errors", address=CONTACT)
    assert (own_error.problem, own_error.checks, len(own_error.faults)) == ("failed_file", ("F05",), 1)


@pytest.mark.parametrize("transaction", ["C1", "C2"])
async def test_sending_the_file_again_closes_its_error(month, transaction):
    await fail(month)
    await hand_in(month, file(transaction, FIRST, SECOND, created_at=month.now), sender="vendor")
    assert await month.open_errors() == []
    assert await month.remind(3) == []


async def test_the_error_stays_until_every_readable_record_has_arrived(month):
    await fail(month)
    await month.send_file(3, FIRST, PHA03="")
    assert len(await month.open_errors()) == 1
    await month.send_record(3, filled_on=2, number="7005")
    assert await month.open_errors() == []


async def test_a_test_file_neither_opens_nor_closes_an_error(month):
    body = as_test(file("C1", FIRST, SECOND, created_at=month.now))
    await hand_in(month, cut_off(body), sender="vendor")
    assert await month.open_errors() == []
    await fail(month)
    await hand_in(month, body, sender="vendor")
    assert len(await month.open_errors()) == 1


@pytest.mark.parametrize("transaction", ["C1", "C2"])
async def test_a_file_that_fails_again_counts_once_and_keeps_its_first_day(month, transaction):
    await fail(month)
    month.go_to(5)
    await fail(month, transaction)
    assert [error.reported_on for error in await month.open_errors()] == [june(2)]
    assert len(await month.listed_errors(10)) == 1


async def test_a_matching_file_name_neither_closes_nor_replaces_an_error(month):
    bodies = [
        cut_off(file("C1", FIRST, created_at=month.now)),
        gzip.compress(cut_off(file("C2", SECOND, created_at=month.now))),
        file("C3", fill(2), created_at=month.now),
    ]
    for body in bodies:
        await month.send(DispensationFileSubmitted(body=body), sender="vendor", file_name="daily.dat")
    assert [error.number for error in await month.open_errors()] == [DEA, DEA]


async def test_the_sender_is_reminded_if_no_pharmacy_can_be_read(month):
    await month.send(DispenserSenderContactSet(sender="other", contact_email="vendor@example.org"))
    for sender in ("gateway", "other", "other", "vendor"):
        await hand_in(month, b"not a report", sender=sender)
    await month.send_file(3, fill(2))
    await month.remind(3)
    assert sorted(address for _, address in month.sent) == ["files@example.org", CONTACT, "vendor@example.org"]
    assert len(await month.listed_errors(10)) == 3


async def test_a_pharmacy_is_not_blamed_for_the_file_of_a_sender_that_may_not_report_for_it(month):
    await fail(month, sender="stranger")
    assert [(error.sender, error.name) for error in await month.open_errors()] == [("stranger", None)]
    assert await month.remind(3) == []


async def test_each_pharmacy_of_a_failed_file_is_reminded_and_the_file_is_listed_once(month):
    await register(month, dea="AS1234563", npi=None, ncpdp=None, contact_email="b@example.org", submitters=("vendor",))
    blocks = [(PHARMACY, [FIRST]), ({"PHA03": "AS1234563", "PHA04": "OTHER"}, [SECOND])]
    await hand_in(month, cut_off(write_transaction("4.2B", "C1", month.now, blocks)), sender="vendor")
    assert len(await month.remind(3)) == 2
    assert len(await month.listed_errors(10)) == 1
    await month.send_file(3, FIRST, SECOND)
    assert [error.number for error in await month.open_errors()] == ["AS1234563"]


async def test_a_file_under_a_used_number_is_followed_up_until_its_records_arrive(month):
    await hand_in(month, file("C1", FIRST, created_at=month.now))
    assert (await hand_in(month, file("C1", SECOND, created_at=month.now)))["verdict"] == "failed"
    await hand_in(month, file("C1", FIRST, created_at=month.now))
    assert [error.checks for error in await month.open_errors()] == [("F11",)]
    await month.send_file(3, SECOND)
    assert await month.open_errors() == []


async def test_a_failed_zero_report_is_closed_by_a_zero_report_for_its_days(month):
    body = write_zero_report("4.2B", "Z1", month.now, PHARMACY, begins_on=june(2), ends_on=june(2))
    await hand_in(month, cut_off(body))
    await month.send_zero_report(3, 3, 3)
    assert len(await month.open_errors()) == 1
    await month.send_zero_report(3, 2, 2)
    assert await month.open_errors() == []


async def test_a_failed_upload_is_followed_up_and_an_administrator_can_close_it(month):
    await month.send(DispensationFileUploaded(contact=CONTACT, content=cut_off(file("C1", FIRST))))
    assert len(await month.remind(3)) == 1
    assert len(await month.read_list("submissions", address=CONTACT)) == 1
    (error,) = await month.open_errors()
    errors = (ErrorsOfFile(file=error.file, number=error.number),)
    await month.send(DispenserErrorsClosed(administrator=ADMINISTRATOR, errors=errors, reason="Called."))
    assert await month.remind(4) == []


async def test_a_damaged_copy_of_an_accepted_file_opens_no_error(month):
    await hand_in(month, file("C1", FIRST, SECOND, created_at=month.now), sender="vendor")
    await fail(month)
    assert await month.open_errors() == []


async def test_an_intact_copy_closes_the_error_of_a_later_export_under_the_same_number(month):
    await hand_in(month, file("C1", FIRST, SECOND, created_at=month.now), sender="vendor")
    month.go_to(3)
    await fail(month)
    assert len(await month.open_errors()) == 1
    await hand_in(month, file("C1", FIRST, SECOND, created_at=month.now), sender="vendor")
    assert await month.open_errors() == []


async def test_a_failed_file_that_arrives_after_its_replacement_opens_no_error(month):
    body = cut_off(file("C1", FIRST, SECOND, created_at=month.now))
    await month.send_file(3, FIRST, SECOND)
    await hand_in(month, body)
    assert await month.open_errors() == []


@pytest.mark.parametrize("mistake", [{"DSP09": "none"}, {"DSP05": "20261399"}])
@pytest.mark.parametrize("status", ["00", "02"])
async def test_a_bad_record_that_arrives_after_its_correction_opens_no_error(month, mistake, status):
    await month.send_file(3, fill(2, number="7004", status=status))
    await month.send_file(3, fill(2, number="7004", **mistake), made_on=2)
    assert await month.open_errors() == []


async def test_a_bad_revision_of_an_older_record_still_opens_an_error(month):
    await month.send_file(2, FIRST)
    await month.send_file(3, fill(2, number="7004", status="01", DSP09="none"))
    assert [error.problem for error in await month.open_errors()] == ["records"]

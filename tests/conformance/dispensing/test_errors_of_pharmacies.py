"""An open error belongs to its pharmacy, although one of its numbers is unregistered or mistyped (rules 42, 47, 48)."""

from functools import partial

import pytest

from handlers.outcomes import Done
from messages.dispensation import DispensationFileUploaded, DispensationZeroReported
from store.dispensing.submissions import load_open_validation_errors
from tests.helpers.asap_writer import write_transaction
from tests.helpers.databases import rows
from tests.helpers.pharmacy_files import PHARMACY, file, hand_in, register
from tests.helpers.reporting_month import CONTACT, DEA, ReportingMonth, fill, june

NPI, MISTYPED_NPI, OTHER_NPI, OTHER_DEA = "1234567893", "1234567890", "1245319599", "BX1234563"
REJECTED = fill(2, PAT18="none")


async def upload(month, *records, is_from_form=None, **pharmacy):
    content = file(f"U{month.seq}", *records, created_at=month.now, **pharmacy)
    message = DispensationFileUploaded(contact=CONTACT, content=content, is_from_form=is_from_form)
    return isinstance(await month.send(message, sender="portal"), Done)


async def enter(month, record):
    """Enter a record in the portal's form for a pharmacy that has registered no DEA number."""
    return await upload(month, record, is_from_form=True, PHA03="")


async def accepts_zero_report(month):
    message = DispensationZeroReported(dispenser=NPI, from_on=june(2), to_on=june(2), is_from_form=True)
    return isinstance(await month.send(message), Done)


async def error_numbers(month):
    found = await rows(month.store, "SELECT dispenser FROM open_errors WHERE corrected_at IS NULL")
    return [number for (number,) in found]


async def test_the_form_corrects_an_error_under_an_unregistered_number(store):
    month = await ReportingMonth.begin(store, dea=None)
    await month.send_file(3, REJECTED)
    assert not await accepts_zero_report(month)
    assert await enter(month, fill(2))
    assert await error_numbers(month) == []


async def test_the_form_finds_a_fill_under_an_unregistered_number(store):
    month = await ReportingMonth.begin(store, dea=None)
    await month.send_file(3, fill(2))
    assert not await enter(month, fill(2))
    assert await enter(month, fill(2, status="02"))
    assert [tuple(row) for row in await rows(store, "SELECT dispenser, state FROM dispensations")] == [(DEA, "voided")]


async def test_a_contact_may_upload_under_the_unregistered_number_of_their_own_pharmacy_only(store):
    month = await ReportingMonth.begin(store, dea=None)
    await register(month, dea=None, npi=OTHER_NPI, ncpdp=None, contact_email="other@example.org")
    await month.send_file(3, fill(2))
    await month.send_file(3, fill(2), PHA01=OTHER_NPI, PHA02="", PHA03=OTHER_DEA)
    assert not await upload(month, fill(3), PHA01=OTHER_NPI)
    assert not await upload(month, fill(3), PHA03=OTHER_DEA)
    assert await upload(month, fill(3))


async def test_the_errors_of_another_site_of_a_program_stay_apart(store):
    month = await ReportingMonth.begin(store)
    await month.send_file(3, fill(1), REJECTED, PHA03=OTHER_DEA)
    assert not await accepts_zero_report(month)
    await register(month, facility="treatment_programme")
    assert await accepts_zero_report(month)
    await month.send_file(4, fill(2))
    assert await error_numbers(month) == [OTHER_DEA]


@pytest.mark.parametrize(("sender", "number"), [("gateway", DEA), ("stranger", "")])
async def test_a_mistyped_second_number_leaves_the_error_with_its_pharmacy(store, sender, number):
    month = await ReportingMonth.begin(store)
    await month.send_file(3, fill(2), sender=sender, PHA01=MISTYPED_NPI)
    assert await error_numbers(month) == [number]
    assert await accepts_zero_report(month) is not bool(number)
    assert await upload(month, fill(2), is_from_form=True)
    assert await error_numbers(month) == ([] if number else [""])


async def test_a_reminder_gives_the_fault_of_its_own_pharmacy(store):
    month = await ReportingMonth.begin(store)
    month.go_to(3)
    unregistered = PHARMACY | {"PHA01": "", "PHA02": "", "PHA03": OTHER_DEA}
    blocks = [PHARMACY | {"PHA01": MISTYPED_NPI}, unregistered, unregistered | {"PHA03": "BX1234560"}]
    await hand_in(month, write_transaction("4.2B", "T", month.now, [(block, [fill(2)]) for block in blocks]))
    seqs = [seq for (seq,) in await rows(store, "SELECT seq FROM submissions")]
    for number, expected in ((DEA, ("R19", "PHA01")), (OTHER_DEA, ("R21", "PHA03")), ("", ("R17", "PHA03"))):
        load = partial(load_open_validation_errors, messages=seqs, limit=9, only={(seqs[0], number)})
        assert [(fault["check"], fault["field"]) for fault in await store.read(load)] == [expected]
    assert "R19" in str(await month.remind(4))

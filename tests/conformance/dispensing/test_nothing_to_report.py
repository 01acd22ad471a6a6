"""A dispenser that has nothing to report in this state is exempt until its next fill (rule 43). June 1, 2026 is a Monday."""

import json

import pytest

from messages.dispenser import DispenserExemptionDeclared, DispenserExemptionEnded
from messages.import_ import ImportDispensers
from store.dispensing import dispensers
from tests.helpers.asap_writer import write_void
from tests.helpers.databases import rows
from tests.helpers.pharmacy_files import file, hand_in
from tests.helpers.reporting_month import ADMINISTRATOR, DEA, ReportingMonth, fill, june


@pytest.fixture
async def month(store):
    month = await ReportingMonth.begin(store)
    await month.send(DispenserExemptionDeclared(dispenser=DEA, exemption="nothing_to_report", from_on=june(2)))
    return month


async def read_ends(month):
    (listed,) = await month.read_list("dispensers", administrator=ADMINISTRATOR, only=DEA)
    assert {one.exemption for one in listed.exemptions} <= {"nothing_to_report"}
    return [one.to_on for one in listed.exemptions]


@pytest.mark.long
@pytest.mark.parametrize("is_single_record", [False, True])
async def test_the_next_fill_ends_the_exemption_and_is_not_marked(month, is_single_record):
    assert (await month.remind_of_days(400), await month.tasks(400)) == ([], [])
    await (month.send_record(10, filled_on=9) if is_single_record else month.send_file(10, fill(9)))
    assert await read_ends(month) == [june(8)]
    assert await rows(month.store, "SELECT marks FROM dispensations") == [("",)]
    month.go_to(12)
    assert await month.missing_days() == [(june(10), None)]


async def test_an_import_records_it_once_and_does_not_bring_it_back(store):
    month = await ReportingMonth.begin(store)
    row = {"dea": DEA, "name": "A", "dispenser_kind": "pharmacy", "exemption": "nothing_to_report"}
    message = ImportDispensers.model_validate_json(json.dumps({"rows": [row | {"exempt_from_on": "2026-06-02"}]}))
    await month.send(message)
    assert await read_ends(month) == [None]
    await month.send_file(3, fill(2))
    assert (await month.send(message)).result["refused"] == []
    assert await read_ends(month) == []


@pytest.mark.long
@pytest.mark.parametrize("is_imported", [False, True])
@pytest.mark.parametrize(
    ("first_day", "last_day", "is_rejected"), [(2, None, True), (5, None, True), (6, None, False), (3, 4, False)]
)
async def test_it_cannot_include_a_day_with_fills(store, is_imported, first_day, last_day, is_rejected):
    month = await ReportingMonth.begin(store)
    await month.send_file(9, fill(2), fill(5), fill(8))
    await month.send_file(9, fill(8, status="02"))
    from_on, to_on = june(first_day), last_day and june(last_day)
    if is_imported:
        row = {"dea": DEA, "name": "A", "dispenser_kind": "pharmacy", "exemption": "nothing_to_report"}
        row |= {"exempt_from_on": from_on, "exempt_to_on": to_on}
        outcome = await month.send(ImportDispensers.model_validate_json(json.dumps({"rows": [row]}, default=str)))
    else:
        period = {"from_on": from_on, "to_on": to_on}
        outcome = await month.send(DispenserExemptionDeclared(dispenser=DEA, exemption="nothing_to_report", **period))
    assert ("June 5, 2026" in repr(outcome)) is is_rejected
    assert await read_ends(month) == ([] if is_rejected else [to_on])


async def test_a_fill_from_before_the_exemption_does_not_end_it_unless_it_is_sold_during_it(month):
    await month.send_file(10, fill(1))
    assert await read_ends(month) == [None]
    await month.send_file(10, fill(1, number="SOLD", DSP17="20260609"))
    assert await read_ends(month) == [june(8)]


async def test_a_repeated_or_revised_fill_does_not_end_it(store):
    month = await ReportingMonth.begin(store)
    await month.send_file(5, fill(4))
    exemption = {"reason": "nothing_to_report", "from_on": june(2), "to_on": None, "seq": 0}
    await store.write(lambda tx: dispensers.exempt(tx, DEA, **exemption))
    await month.send_file(10, fill(4))
    await month.send_file(11, fill(4, status="01", DSP10="7"))
    assert await read_ends(month) == [None]


@pytest.mark.parametrize("sent_on", [12, 100])
async def test_a_late_fill_makes_the_days_after_it_owed(month, sent_on):
    await month.send_file(12, fill(11))
    await month.send_zero_report(sent_on, 12, sent_on)
    await month.send_file(sent_on, fill(8))
    assert (await read_ends(month), await month.missing_days()) == ([june(7)], [(june(9), june(10))])


@pytest.mark.long
@pytest.mark.parametrize("day", [2, 9])
@pytest.mark.parametrize("void", ["record", "single record", "file"])
async def test_the_exemption_resumes_if_its_only_fill_is_voided(month, void, day):
    month.go_to(10)
    await hand_in(month, file("STRAY", fill(day), created_at=month.now))
    month.go_to(17)
    if void == "file":
        await hand_in(month, write_void("4.2B", "STRAY", month.now))
    elif void == "record":
        await month.send_file(17, fill(day, status="02"))
    else:
        await month.send_record(17, filled_on=day, status="void")
    assert (await read_ends(month), await month.missing_days(), await month.open_errors()) == ([None], [], [])
    await month.send_file(18, fill(17))
    assert await read_ends(month) == [june(16)]


async def test_after_a_void_the_exemption_ends_with_the_next_active_fill(month):
    await month.send_file(12, fill(8), fill(8, number="SECOND"), fill(11))
    await month.send_file(13, fill(8, status="02"))
    assert await read_ends(month) == [june(7)]
    await month.send_file(13, fill(8, number="SECOND", status="02"))
    assert (await read_ends(month), await month.missing_days(), await month.open_errors()) == ([june(10)], [], [])


async def test_an_exemption_that_was_taken_back_does_not_resume(month):
    await month.send_file(10, fill(9))
    await month.send(DispenserExemptionEnded(dispenser=DEA, ended_on=june(1)))
    await month.send_file(11, fill(9, status="02"))
    assert (await read_ends(month), await month.missing_days()) == ([], [(june(2), june(8))])


@pytest.mark.long
async def test_the_exemption_resumes_if_a_fill_with_last_years_date_is_voided(month):
    await month.send_file(370, fill(5))
    assert await read_ends(month) == [june(4)]
    await month.send_file(375, fill(5, status="02"))
    assert (await read_ends(month), await month.missing_days()) == ([None], [])

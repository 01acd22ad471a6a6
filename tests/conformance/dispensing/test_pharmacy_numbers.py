"""A pharmacy is found by any number under which its records are stored, and the match says what kind it is (rule 48)."""

from datetime import timedelta
from functools import partial

import pytest

from messages.dispenser import DispenserExemptionDeclared
from store.dispensing import pharmacy_numbers
from tests.helpers.asap_writer import write_void
from tests.helpers.pharmacy_files import file, hand_in, register
from tests.helpers.reporting_month import ReportingMonth, fill, june
from tests.helpers.treatment_programs import PROGRAM, Registry, quantities

OLD, NEW, OTHER, NPI, NCPDP = "AB1234563", "FE1234563", "BX1234563", "1234567893", "1234563"


async def find(registry, *numbers):
    matches = await registry.store.read(partial(pharmacy_numbers.find_pharmacies, numbers=numbers))
    return {number: (match.dispenser.dispenser, match.kind) for number, match in matches.items()}


async def list_numbers(registry, number):
    async def read(tx):
        return await pharmacy_numbers.list_record_numbers(
            tx, (await pharmacy_numbers.load_entries(tx, [number]))[number]
        )

    return await registry.store.read(read)


async def test_each_kind_of_number_finds_its_pharmacy_and_a_number_s_own_entry_wins(store):
    registry = Registry(store)
    assert await find(registry, OLD) == {}
    await registry.register(OLD, ncpdp=NCPDP)
    await registry.change(OLD, dea=NEW, ncpdp=NCPDP)
    assert await find(registry, OTHER) == {}
    await registry.fill(OTHER, 10, PHA02=NCPDP)
    assert await find(registry, OLD, NEW, NCPDP, OTHER) == {
        OLD: (OLD, "former"),
        NEW: (OLD, "current"),
        NCPDP: (OLD, "current"),
        OTHER: (OLD, "unregistered"),
    }
    assert await list_numbers(registry, OTHER) == [NEW, NCPDP, OLD, OTHER]
    await registry.register(OTHER)
    assert await find(registry, OTHER) == {OTHER: (OTHER, "current")}
    assert await list_numbers(registry, NEW) == [NEW, NCPDP, OLD]


@pytest.mark.parametrize(
    ("dea", "facility", "is_found"), [(None, None, True), (None, PROGRAM, True), (OLD, PROGRAM, False)]
)
async def test_an_entry_gets_the_earlier_records_with_its_npi_unless_they_are_another_program_site_s(
    store, dea, facility, is_found
):
    registry = Registry(store)
    await registry.fill(NEW, 10, npi=NPI)
    await registry.register(dea, npi=NPI, facility=facility)
    assert await find(registry, NEW) == ({NEW: (NPI, "unregistered")} if is_found else {})


@pytest.fixture
async def month(store):
    """The pharmacy is registered without the DEA number under which it reports."""
    return await ReportingMonth.begin(store, dea=None)


async def void_file(month, day, *records):
    """Submit a file and void it."""
    month.go_to(day)
    await hand_in(month, file("WRONG", *records, created_at=month.now - timedelta(hours=6)))
    await hand_in(month, write_void("4.2B", "WRONG", month.now))


async def test_a_report_shows_the_missing_days_of_a_pharmacy_whose_entry_lacks_its_dea_number(month):
    await month.send_file(4, fill(2), fill(4))
    month.go_to(8)
    (pharmacy,) = (await month.patient_report()).pharmacies
    assert (pharmacy.reported_to, pharmacy.resumed_to, len(await month.cautions())) == (june(2), june(4), 1)


@pytest.mark.long
@pytest.mark.parametrize(
    ("voided", "other", "missing"),
    [
        (fill(3), None, [(june(3), june(3))]),
        (fill(2, number="SOLD", DSP17="20260603"), None, [(june(3), june(3))]),
        (fill(3), fill(2, number="SOLD", DSP17="20260603"), []),
        (fill(2, number="SOLD", DSP17="20260603"), fill(3), []),
    ],
)
async def test_a_voided_file_takes_back_the_days_on_which_no_other_record_was_filled_or_sold(
    month, voided, other, missing
):
    await month.send_file(5, fill(2), fill(4), *([other] if other else []))
    await void_file(month, 5, voided)
    assert await month.missing_days() == missing


async def test_a_removed_submitter_cannot_void_the_files_under_a_number_that_the_entry_lacks(month):
    month.go_to(3)
    await hand_in(month, file("T1", fill(2), created_at=month.now - timedelta(hours=6)))
    await register(month, dea=None, submitters=("portal",))
    report = await hand_in(month, write_void("4.2B", "T1", month.now))
    assert "R21" in [fault["check"] for fault in report["faults"]]
    assert len((await month.patient_report()).fills) == 1


async def test_an_exemption_reaches_the_records_under_a_number_that_the_entry_lacks(month):
    await month.send_file(3, fill(2))
    await month.send(DispenserExemptionDeclared(dispenser=NPI, exemption="sample", from_on=june(1)))
    await month.patient_report()
    await month.sweep(june(4), "exemption_marks")
    assert (await month.patient_report()).fills[0].marks == ("exempt",)


@pytest.mark.long
async def test_a_report_about_a_pharmacy_has_the_fills_under_a_number_that_its_entry_lacks(store):
    registry = await Registry.begin(store)
    await registry.register(None, npi=NPI)
    await registry.fill(NEW, 10, npi=NPI)
    await registry.fill("", 20, npi=NPI)
    for number in (NEW, NPI):
        assert quantities((await registry.investigate(pharmacy=number)).report) == {10, 20}

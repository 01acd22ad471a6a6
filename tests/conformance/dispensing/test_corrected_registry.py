"""When a wrong entry in the pharmacy registry is corrected, the duties that it had hidden come back (rules 42 and 43)."""

from datetime import date

import pytest

from handlers.outcomes import Done
from messages.dispenser import DispenserChanged, DispenserClosed, DispenserExemptionDeclared, DispenserExemptionEnded
from messages.import_ import ImportDispensers, ImportedDispenser
from store.dispensing import exempt_records
from tests.helpers.databases import change, rows
from tests.helpers.histories import SearchOffice
from tests.helpers.pharmacy_files import load_drugs, register
from tests.helpers.reporting_month import ADMINISTRATOR, CONTACT, DEA, ReportingMonth, fill, june

ENTRY = {"dea": DEA, "name": "EXAMPLE PHARMACY", "dispenser_kind": "pharmacy", "contact_email": CONTACT}


@pytest.fixture
async def month(store):
    return await ReportingMonth.begin(store)


async def decide(month, kind, **fields):
    assert isinstance(await month.send(kind(dispenser=DEA, administrator=ADMINISTRATOR, **fields)), Done)


async def exempt(month, exemption="inpatient"):
    await decide(month, DispenserExemptionDeclared, exemption=exemption, from_on=june(2), to_on=june(200))


async def skip_june_3_and_9(month):
    for day in (2, 4, 8, 10):
        await month.send_file(day, fill(day))
    await month.send_zero_report(11, 5, 5)
    await month.send_file(11, fill(11))
    month.go_to(12)


@pytest.mark.long
@pytest.mark.parametrize(("ended_on", "missing"), [(1, [3, 9]), (2, [3, 9]), (3, [9]), (9, [])])
async def test_the_skipped_days_after_the_new_end_of_an_exemption_are_owed(month, ended_on, missing):
    await exempt(month, "temporarily_closed")
    await skip_june_3_and_9(month)
    assert await month.missing_days() == []
    await decide(month, DispenserExemptionEnded, ended_on=june(ended_on))
    assert await month.missing_days() == [(june(day), june(day)) for day in missing]
    assert len(await month.open_errors()) == len(await month.cautions()) == bool(missing)


async def test_only_the_last_eight_weeks_are_owed_again(month):
    await exempt(month)
    await month.send_file(67, fill(67))
    await decide(month, DispenserExemptionEnded, ended_on=june(1))
    assert await month.missing_days() == [(june(11), june(65))]  # The next day is not overdue yet.


async def test_a_veterinarian_s_timely_weeks_stay_reported(store):
    month = await ReportingMonth.begin(store, dispenser_kind="veterinarian")
    await exempt(month)
    for day in (2, 9, 16):
        await month.send_file(day, fill(day))
    await decide(month, DispenserExemptionEnded, ended_on=june(1))
    assert await month.missing_days() == []


@pytest.mark.long
@pytest.mark.parametrize(("was_mistake", "missing"), [(True, [3]), (None, [])])
async def test_a_removed_closed_weekday_is_owed_again_only_if_it_was_a_mistake(month, was_mistake, missing):
    await decide(month, DispenserChanged, **ENTRY, closed_weekdays=("tuesday", "wednesday"))
    await skip_june_3_and_9(month)
    await decide(month, DispenserChanged, **ENTRY, closed_weekdays=("wednesday",))
    await decide(month, DispenserChanged, **ENTRY, closed_weekdays=(), was_mistake=was_mistake)
    assert await month.missing_days() == [(june(day), june(day)) for day in missing]


@pytest.mark.long
@pytest.mark.parametrize(
    ("is_date_corrected", "was_mistake", "missing"), [(True, None, [3, 9]), (False, True, [3, 9]), (False, None, [])]
)
async def test_days_are_owed_after_a_wrong_closing_but_not_after_a_reopening(
    month, is_date_corrected, was_mistake, missing
):
    month.go_to(2)
    await decide(month, DispenserClosed, closed_on=june(2))
    await skip_june_3_and_9(month)
    if is_date_corrected:
        await decide(month, DispenserClosed, closed_on=june(30))
    await decide(month, DispenserChanged, **ENTRY, reopens=True, was_mistake=was_mistake)
    assert await month.missing_days() == [(june(day), june(day)) for day in missing]


@pytest.mark.long
@pytest.mark.parametrize(
    "correct",
    [
        register,
        lambda month: decide(month, DispenserChanged, **ENTRY),
        lambda month: month.send(ImportDispensers(rows=(ImportedDispenser(**ENTRY),))),
    ],
    ids=["registered", "changed", "imported"],
)
async def test_a_pharmacy_that_was_registered_as_a_veterinarian_owes_its_skipped_days(store, correct):
    month = await ReportingMonth.begin(store, dispenser_kind="veterinarian")
    await skip_june_3_and_9(month)
    assert await month.missing_days() == []
    await correct(month)
    assert await month.missing_days() == [(june(3), june(3)), (june(9), june(9))]


@pytest.mark.parametrize(
    ("wrong", "right"),
    [
        ({"exemption": "inpatient", "exempt_from_on": june(2)}, {"exempt_to_on": june(5)}),
        ({"closed_on": june(5)}, {"closed_on": june(200)}),
    ],
    ids=["exemption", "closing"],
)
async def test_an_import_that_corrects_a_date_brings_back_the_days_that_were_owed(month, wrong, right):
    await month.send(ImportDispensers(rows=(ImportedDispenser(**ENTRY | wrong),)))
    await skip_june_3_and_9(month)
    assert (june(9), june(9)) not in await month.missing_days()
    await month.send(ImportDispensers(rows=(ImportedDispenser(**ENTRY | wrong | right),)))
    assert (june(9), june(9)) in await month.missing_days()


async def read_marks(month):
    return {fill.prescription_number: set(fill.marks) for fill in (await month.patient_report()).fills}


async def test_records_after_the_new_end_of_an_exemption_lose_their_mark_and_need_a_review(month, monkeypatch):
    monkeypatch.setattr(exempt_records, "_PAGE_RECORDS", 2)
    await load_drugs(month)
    await exempt(month)
    sold_later, short = fill(2, number="SOLD", DSP17="20260604"), fill(4, number="SHORT", DSP10="2")
    await month.send_file(4, fill(2), fill(3, DSP03="20260603"), sold_later, short)
    await decide(month, DispenserExemptionEnded, ended_on=june(2))
    await month.sweep(june(5), "exemption_marks")  # The projection has not read the records yet, so they wait.
    assert await read_marks(month) == {number: {"exempt"} for number in ("RX2", "RX3", "SOLD", "SHORT")}
    assert await rows(month.store, "SELECT written_on FROM missed_reviews") == []

    await month.sweep(june(6), "exemption_marks")
    assert await read_marks(month) == {"RX2": {"exempt"}, "RX3": set(), "SOLD": set(), "SHORT": {"not_reportable"}}
    assert sorted(await rows(month.store, "SELECT written_on FROM missed_reviews")) == [
        ("2026-05-29",),
        ("2026-06-03",),
    ]
    assert await month.store.read(exempt_records.load_changed_exemptions) == []


@pytest.mark.parametrize("facility", ["institutional", None])
async def test_a_record_that_is_exempt_by_itself_keeps_its_mark(store, facility):
    month = await ReportingMonth.begin(store, facility=facility)
    await exempt(month)
    await month.send_file(3, fill(2, PAT21="09"), fill(3), version="5.0", PHA14="04")
    await decide(month, DispenserExemptionEnded, ended_on=june(1))
    await SearchOffice(store, now=month.now).read_all()
    await month.sweep(june(4), "exemption_marks")
    marks = await read_marks(month)
    assert ("exempt" in marks["RX2"], "exempt" in marks["RX3"]) == (True, False)


async def settle_marks(month, day):
    await SearchOffice(month.store, now=month.now).read_all()
    await month.sweep(june(day), "exemption_marks")
    return await read_marks(month)


@pytest.mark.parametrize("was_mistake", [True, None])
@pytest.mark.parametrize(("wrong", "right"), [("institutional", "none"), ("none", "institutional")])
async def test_only_a_mistaken_facility_type_changes_the_stored_marks(store, wrong, right, was_mistake):
    month = await ReportingMonth.begin(store, facility=wrong)
    await month.send_file(3, fill(2, PAT21="09"), fill(3))
    await decide(month, DispenserChanged, **ENTRY, facility=right, was_mistake=was_mistake)
    marks = await settle_marks(month, 4)
    assert "exempt" not in marks["RX3"]
    assert ("exempt" in marks["RX2"]) == ((right if was_mistake else wrong) == "institutional")


@pytest.mark.parametrize("is_declared_later", [False, True])
@pytest.mark.parametrize(
    ("reasons", "exempt_numbers"),
    [
        (["inpatient"], {"RX2", "RX3"}),
        (["short_supply"], {"RX4"}),
        (["short_supply", "inpatient"], {"RX2", "RX3", "RX4"}),
    ],
)
async def test_an_exemption_covers_no_record_that_contradicts_it(month, reasons, exempt_numbers, is_declared_later):
    records = fill(1, PAT21="01"), fill(2, PAT21=""), fill(3, PAT21="09"), fill(4, PAT21="01", DSP10="2")
    if is_declared_later:
        await month.send_file(4, *records)
    for reason in reasons:
        await decide(month, DispenserExemptionDeclared, exemption=reason, from_on=june(1))
    if not is_declared_later:
        await month.send_file(4, *records)
    marks = await (settle_marks(month, 5) if is_declared_later else read_marks(month))
    assert {number for number in marks if "exempt" in marks[number]} == exempt_numbers


async def test_an_earlier_releases_mark_on_a_long_supply_ends_without_a_missed_review(month):
    await exempt(month, "short_supply")
    await month.send_file(4, fill(2, DSP10="2"))
    await change(month.store, "UPDATE dispensations SET days_supply = 30")
    await decide(month, DispenserExemptionEnded, ended_on=june(4))
    await settle_marks(month, 5)
    assert await rows(month.store, "SELECT marks FROM dispensations") == [("returned",)]


async def test_a_record_that_was_sold_during_a_shortened_exemption_keeps_its_mark(month):
    await exempt(month, "administered")
    await month.send_file(9, fill(3, DSP17="20260603"), fill(4, DSP17="20260609"))
    await decide(month, DispenserExemptionEnded, ended_on=june(8))
    await decide(month, DispenserExemptionDeclared, exemption="administered", from_on=june(100))
    assert await settle_marks(month, 10) == {"RX3": {"exempt"}, "RX4": set()}


@pytest.mark.long
@pytest.mark.parametrize(
    ("exemption", "is_imported", "marks"),
    [("administered", False, {"exempt"}), ("sample", True, {"exempt"}), ("temporarily_closed", False, {"late"})],
)
async def test_a_later_exemption_reaches_the_stored_records_that_it_covers(month, exemption, is_imported, marks):
    await load_drugs(month)
    await month.send_file(8, fill(2, DSP17="20260603"), fill(3, DSP17="20260605"))
    if is_imported:  # The second import extends the exemption.
        for last_day in (2, 4):
            row = ImportedDispenser(**ENTRY, exemption=exemption, exempt_from_on=june(2), exempt_to_on=june(last_day))
            await month.send(ImportDispensers(rows=(row,)))
            await settle_marks(month, 8)
    else:
        await decide(month, DispenserExemptionDeclared, exemption=exemption, from_on=june(3), to_on=june(4))
    assert await settle_marks(month, 9) == {"RX2": marks, "RX3": set()}
    assert await month.store.read(exempt_records.load_changed_exemptions) == []


async def test_an_imported_record_loses_only_a_mark_that_the_ended_exemption_can_have_given_it(month):
    await month.send_file(4, fill(1), fill(3))
    await change(month.store, "UPDATE dispensations SET marks = 'imported exempt:sample'")
    await decide(month, DispenserExemptionDeclared, exemption="sample", from_on=june(2), to_on=june(2))
    assert await settle_marks(month, 5) == {"RX1": {"imported", "exempt"}, "RX3": {"imported", "exempt"}}
    await exempt(month, "sample")
    await decide(month, DispenserExemptionEnded, ended_on=june(1))
    assert await settle_marks(month, 6) == {"RX1": {"imported", "exempt"}, "RX3": {"imported"}}


@pytest.mark.long
@pytest.mark.parametrize("stops_reminders", [False, True])
@pytest.mark.parametrize("reopen", [register, lambda month: decide(month, DispenserChanged, **ENTRY, reopens=True)])
async def test_the_days_that_were_missing_at_a_closing_stay_missing_after_a_reopening(month, reopen, stops_reminders):
    await month.send_file(3, fill(2), fill(3))
    month.go_to(10)
    await decide(month, DispenserClosed, closed_on=june(10), stops_reminders=stops_reminders)
    month.go_to(22)
    await reopen(month)
    (pharmacy,) = (await month.patient_report()).pharmacies
    assert [(period.from_on, period.to_on) for period in pharmacy.missing_periods] == [(june(4), june(10))]
    assert (pharmacy.reported_to, len(await month.cautions())) == (june(3), 1)
    assert bool(await month.tasks(23)) == bool(await month.remind_of_days(23)) == (not stops_reminders)


@pytest.mark.long
@pytest.mark.parametrize(("reopened_on", "missing"), [(11, []), (22, [(june(7), june(10))])])
async def test_a_veterinarian_owes_the_same_last_days_after_a_reopening(store, reopened_on, missing):
    month = await ReportingMonth.begin(store, dispenser_kind="veterinarian")
    await month.send_file(6, fill(5))
    month.go_to(10)
    await decide(month, DispenserClosed, closed_on=june(10))
    month.go_to(reopened_on)
    for _ in range(2):
        (pharmacy,) = (await month.patient_report()).pharmacies
        assert [(period.from_on, period.to_on) for period in pharmacy.missing_periods or ()] == missing
        await register(month, dispenser_kind="veterinarian")
    await month.send_file(reopened_on + 1, fill(reopened_on + 1))
    assert await month.missing_days() == missing
    await month.send_zero_report(reopened_on + 2, 7, 10)
    assert await month.missing_days() == await month.open_errors() == []


async def test_a_closing_on_the_calendar_s_last_day_can_be_undone(month):
    await decide(month, DispenserClosed, closed_on=date.max)
    await decide(month, DispenserChanged, **ENTRY, reopens=True, was_mistake=True)


@pytest.mark.long
@pytest.mark.parametrize(
    ("exemption", "to_on", "late"),
    [
        ("temporarily_closed", june(12), {"RX4"}),
        ("temporarily_closed", date.max, {"RX4", "RX5"}),
        ("sample", june(12), {"RX4", "RX5"}),
    ],
)
async def test_only_a_temporary_closing_moves_a_deadline(month, exemption, to_on, late):
    await month.send_file(3, fill(2), fill(3))
    await decide(month, DispenserExemptionDeclared, exemption=exemption, from_on=june(8), to_on=to_on)
    month.go_to(15)
    assert (await month.patient_report()).pharmacies[0].overdue_days == len(late)
    await month.send_file(15, fill(4), fill(5))
    assert {number for number, marks in (await read_marks(month)).items() if marks} == late

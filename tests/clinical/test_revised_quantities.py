"""A revision with another quantity is active beside the earlier record, and doses come from the revision (rule 93)."""

from datetime import timedelta

import pytest

from frontends.patient_report.view import build_view
from messages.dispensation import DispensationFileSubmitted
from tests.clinical import products as p
from tests.clinical.clinic import day
from tests.clinical.reading import MME, OVERLAP, assessed, says, today
from tests.helpers.pharmacy_files import CREATED, dispensing, file

pytestmark = pytest.mark.asyncio(loop_scope="module")

OXYCODONE = p.OXYCODONE_10
"""Two tablets in 30 days are 1 MME."""


async def revise(clinic, number, quantity, days=30, *, ndc=OXYCODONE, on=-5, **fields):
    clinic.office.now += timedelta(minutes=1)
    await clinic.fill(ndc, quantity, days, on, prescription_number=number, status="revise", **fields)


def marks_by_quantity(report):
    return {fill.quantity: set(fill.marks) - {"late"} for fill in report.fills}


def duplicate_warnings(clinic):
    return [warning["text"] for warning in clinic.last_answer.get("warnings", ()) if warning["check"] == "R32"]


@pytest.mark.parametrize(
    ("both", "revised"),
    [({}, {}), ({"partial_fill": 1}, {}), ({}, {"prescriber": 1})],
    ids=["whole fill", "partial fill", "prescriber corrected too"],
)
async def test_a_mistyped_quantity_gives_no_warning_and_no_all_clear_until_it_is_voided(clinic, both, revised):
    number = await clinic.fill(OXYCODONE, 900, 30, -5, **both)
    assert await clinic.alerted() == [(MME, 0, False)]
    await revise(clinic, number, 90, **both, **revised)
    (warning,) = duplicate_warnings(clinic)
    assert "Void the record with quantity 900." in warning
    assert await clinic.alerted() == []
    report = await clinic.report()
    assert assessed(report, MME) == ("cannot_tell", 45)
    assert report.summary.active_mme == 45
    assert marks_by_quantity(report) == {
        "900": {"possible_duplicate", "repeat", "superseded"},
        "90": {"possible_duplicate"},
    }
    assert says(report, "Doses are calculated from the revised record")
    assert not says(report, "at the higher dose|Current warning")
    await clinic.fill(OXYCODONE, 900, 30, -5, prescription_number=number, status="void", **both)
    report = await clinic.report()
    assert (assessed(report, MME), report.cautions) == (("not_reached", 45), ())


async def test_an_asap_file_revises_a_quantity(clinic):
    patient = {
        "PAT07": clinic.patient["last_name"],
        "PAT08": clinic.patient["first_name"],
        "PAT18": clinic.patient["date_of_birth"].replace("-", ""),
    }
    for hours, status, quantity in ((0, "00", "900"), (1, "01", "90")):
        record = dispensing("7001", status, DSP08=p.OXYCODONE_5_ACETAMINOPHEN, DSP09=quantity, DSP10="15", **patient)
        body = file(f"Q{hours}", record, created_at=CREATED + timedelta(hours=hours))
        outcome = await clinic.office.send(DispensationFileSubmitted(body=body, file_name="quantity.dat"))
    assert "Void the record with quantity 900." in outcome.result["faults"][-1]["message"]
    assert assessed(await clinic.report(), MME) == ("cannot_tell", 45)  # 90 * 7.5 / 15


async def test_the_two_records_are_never_added_up(clinic):
    number = await clinic.fill(OXYCODONE, 120, 30, -5)
    await revise(clinic, number, 90)
    report = await clinic.report()
    assert (assessed(report, MME), today(report)) == (("not_reached", 45), 45)  # neither 60 nor 105
    assert await clinic.alerted() == []


async def test_a_higher_revised_quantity_raises_the_alert(clinic):
    number = await clinic.fill(OXYCODONE, 18, 30, -5)
    await revise(clinic, number, 180)
    assert assessed(await clinic.report(), MME) == ("reached", 90)
    assert await clinic.alerted() == [(MME, 0, False)]


async def test_days_that_only_the_older_record_covers_do_not_count(clinic):
    number = await clinic.fill(OXYCODONE, 90, 90, -50)
    await revise(clinic, number, 30, on=-50)
    await clinic.fill(p.ALPRAZOLAM_HALF, 30, 30, -5)
    report = await clinic.report()
    assert assessed(report, OVERLAP) == ("cannot_tell", 0)
    assert report.summary.active_mme == 0
    assert [drug.fill.drug for drug in build_view(report).active] == ["Alprazolam"]
    assert await clinic.alerted() == []


@pytest.mark.parametrize("fields", [{}, {"partial_fill": 1}], ids=["whole fill", "partial fill"])
async def test_with_two_other_records_the_highest_dose_counts(clinic, fields):
    number = await clinic.fill(OXYCODONE, 900, 30, -5, **fields)
    await revise(clinic, number, 90, **fields)
    await revise(clinic, number, 60, **fields)
    assert "quantity 900 or 90. Keep the new record with quantity 60." in duplicate_warnings(clinic)[0]
    report = await clinic.report()
    assert assessed(report, MME) == ("reached", 450)
    assert all("possible_duplicate" in fill.marks and "superseded" not in fill.marks for fill in report.fills)


@pytest.mark.parametrize(
    "other",
    [
        {"on": -4},
        {"pharmacy": 1},
        {"fill_number": 1},
        {"partial_fill": 1},
        {"ndc": p.OXYCODONE_5},
        {"ndc": p.MORPHINE_30},
    ],
    ids=["date", "pharmacy", "fill number", "partial fill", "strength", "drug"],
)
async def test_a_revision_of_another_fill_supersedes_nothing(clinic, other):
    number = await clinic.fill(OXYCODONE, 900, 30, -5)
    await revise(clinic, number, 90, **other)
    assert not any("Void the record" in warning for warning in duplicate_warnings(clinic))
    assert assessed(await clinic.report(), MME)[0] == "reached"


async def test_a_revision_for_another_patient_supersedes_nothing(clinic):
    number = await clinic.fill(OXYCODONE, 900, 30, -5)
    await revise(clinic, number, 90, patient={"first_name": "Gregory", "date_of_birth": "1999-02-03"})
    assert not any("Void the record" in warning for warning in duplicate_warnings(clinic))
    assert assessed(await clinic.report(), MME) == ("reached", 450)


async def test_a_new_record_after_a_revision_is_not_superseded(clinic):
    number = await clinic.fill(OXYCODONE, 90, 30, -5)
    await revise(clinic, number, 90, payment_type="01")
    assert duplicate_warnings(clinic) == []
    clinic.office.now += timedelta(minutes=1)
    await clinic.fill(OXYCODONE, 900, 30, -5, prescription_number=number)
    assert assessed(await clinic.report(), MME) == ("reached", 450)


async def test_a_revision_back_to_the_first_quantity_counts(clinic):
    number = await clinic.fill(OXYCODONE, 90, 30, -5)
    await revise(clinic, number, 900)
    await revise(clinic, number, 90)
    assert "Void the record with quantity 900." in duplicate_warnings(clinic)[0]
    assert assessed(await clinic.report(), MME) == ("cannot_tell", 45)


@pytest.mark.parametrize(("on", "section"), [(-3, "Active today"), (-10, "Supply ended")])
async def test_a_supply_ends_with_the_revision(clinic, on, section):
    number = await clinic.fill(OXYCODONE, 180, 30, on)
    await revise(clinic, number, 42, 7, on=on)
    report = await clinic.report()
    view = build_view(report)
    (lane,) = view.lanes
    ends_on = view.active[0].until if section == "Active today" else view.last_supply_on
    assert ends_on == lane.last_supply_end == day(on + 6)
    assert [(title, len(rows)) for title, rows in view.groups] == [(section, 2)]
    assert not says(report, r"through Jul")


async def test_a_superseded_record_is_not_active_in_a_report_without_its_revision(clinic):
    number = await clinic.fill(OXYCODONE, 180, 30, -20)
    await revise(clinic, number, 42, 7, on=-20)
    report = await clinic.report(last_days=5)
    assert "Active today" not in dict(build_view(report).groups)
    assert not says(report, r"through Jul|May be active")


async def test_a_revision_under_another_form_of_the_number_is_not_said_to_change_the_quantity(clinic):
    await clinic.fill(OXYCODONE, 90, 30, -5, prescription_number="0070017")
    await clinic.fill(OXYCODONE, 90, 30, -5, prescription_number="70017")
    await revise(clinic, "70017", 90, 28)
    report = await clinic.report()
    assert says(report, "not counted because it was later revised")
    assert not says(report, "revised a quantity")

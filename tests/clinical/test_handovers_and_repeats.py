"""Renewals, records that come twice, doubted days and a clinic's methadone (rule 93)."""

import pytest

from bench.load import dea_number
from store.dispensing import dispensations
from tests.clinical import products as p
from tests.clinical.clinic import ML
from tests.clinical.reading import MME, OVERLAP, assessed, in_order, says, today
from tests.helpers.databases import rows

pytestmark = pytest.mark.asyncio(loop_scope="module")

PROGRAM = {"dea": dea_number(7), "name": "Harbor Recovery", "details": {"type": "05"}}


async def test_a_colleague_renews_on_day_28(clinic):
    for on, prescriber in ((-57, 0), (-29, 0), (-1, 1)):
        await clinic.fill(p.OXYCONTIN_20, 60, 30, on, prescriber=prescriber)
    report = await clinic.report()
    assert (today(report), assessed(report, MME)) == (2 * 20 * 1.5, ("not_reached", 60))
    assert [(fill.days_early, fill.days_saved) for fill in in_order(report)] == [(None, None), (2, 2), (2, 4)]
    assert await clinic.alerts() == set()


async def test_a_lower_strength_two_days_early_counts_the_higher_dose(clinic):
    await clinic.fill(p.OXYCODONE_15, 90, 30, -29)
    await clinic.fill(p.OXYCODONE_5, 180, 30, -1)
    report = await clinic.report()
    assert (today(report), assessed(report, MME)) == (3 * 15 * 1.5, ("not_reached", 67.5))
    assert await clinic.alerts() == set()


async def test_rotating_prescribers_three_days_early_add_up(clinic):
    for no, on in enumerate(range(-34, 0, 11)):
        await clinic.fill(p.OXYCONTIN_20, 28, 14, on, prescriber=no % 3)
    assert today(await clinic.report()) == 2 * 2 * 20 * 1.5
    assert await clinic.alerts() == {MME}


async def test_a_corrected_quantity_that_comes_as_a_new_record_proves_nothing(clinic):
    number = await clinic.fill(p.OXYCONTIN_20, 60, 30, -10)
    await clinic.fill(p.OXYCONTIN_20, 56, 28, -10, prescription_number=number)
    report = await clinic.report()
    assert (report.summary.active_mme, assessed(report, MME)) == (60, ("cannot_tell", 60))
    assert all("possible_duplicate" in fill.marks for fill in report.fills)
    assert await clinic.alerts() == set()
    store = clinic.office.store
    seqs = [
        seq for (seq,) in await rows(store, f"SELECT seq FROM dispensations WHERE prescription_number = '{number}'")
    ]
    assert [*(await store.read(lambda tx: dispensations.find_possible_repeats(tx, seqs))).values()] == [max(seqs)]


async def test_300_days_typed_for_30_are_doubted(clinic):
    await clinic.fill(p.OXYCODONE_15, 180, 300, -40)
    report = await clinic.report()
    assert assessed(report, MME) == ("cannot_tell", 180 * 15 * 1.5 / 300)
    assert "days_supply_doubted" in report.fills[0].marks
    assert not report.summary.mme_is_complete


async def test_long_supplies_that_come_every_month_hide_no_dose(clinic):
    for on in (-65, -35, -5):
        await clinic.fill(p.OXYCODONE_15, 180, 180, on)
    assert assessed(await clinic.report(), MME) == ("reached", 180 * 15 * 1.5 / 30)
    assert await clinic.alerts() == {"daily_mme"}


async def test_a_clinics_methadone_has_no_mme_but_overlaps(clinic):
    await clinic.fill(p.METHADONE_10_IN_1, 140, 14, -3, dosage_units=ML, dispenser=PROGRAM, treatment_type="02")
    await clinic.fill(p.ALPRAZOLAM_HALF, 120, 30, -1, prescriber=1)
    report = await clinic.report()
    methadone, alprazolam = in_order(report)
    assert (methadone.mg_per_day, "treatment_program" in methadone.marks) == (140 * 10 / 14, True)
    assert (today(report), assessed(report, MME), assessed(report, OVERLAP)) == (0, ("not_reached", 0), ("reached", 2))
    assert [(dose.ingredient, dose.amount, dose.unit) for dose in alprazolam.daily_doses] == [
        ("alprazolam", 4 * 0.5, "mg")
    ]


async def test_a_colleague_changes_the_strength_of_a_patch_three_days_early(clinic):
    await clinic.fill(p.FENTANYL_25_MCG_H, 10, 30, -28)
    await clinic.fill(p.FENTANYL_50_MCG_H, 10, 30, -1, pharmacy=1, prescriber=1)
    report = await clinic.report()
    assert (today(report), assessed(report, MME)) == (50 * 2.4, ("reached", 120))


async def test_a_colleague_renews_with_the_brand_of_a_generic(clinic):
    await clinic.fill(p.MORPHINE_ER_30, 56, 28, -26)
    await clinic.fill(p.MS_CONTIN_30, 56, 28, -1, pharmacy=1, prescriber=1)
    report = await clinic.report()
    assert (today(report), assessed(report, MME)) == (2 * 30, ("not_reached", 60))
    assert says(report, "3 days early")
    assert await clinic.alerted() == []


async def test_a_corrected_ndc_that_comes_as_a_new_record_proves_nothing(clinic):
    number = await clinic.fill(p.MORPHINE_ER_30, 60, 30, -10)
    await clinic.fill(p.MS_CONTIN_30, 56, 28, -10, prescription_number=number)
    assert assessed(await clinic.report(), MME) == ("cannot_tell", 2 * 30)
    assert await clinic.alerted() == []


async def test_a_corrected_strength_that_comes_as_a_new_record_counts_once(clinic):
    number = await clinic.fill(p.OXYCODONE_10, 120, 30, -10)
    await clinic.fill(p.OXYCODONE_15, 90, 30, -10, prescription_number=number)
    report = await clinic.report()
    assert assessed(report, MME) == ("cannot_tell", 3 * 15 * 1.5)
    assert "R32" in [warning["check"] for warning in clinic.last_answer["warnings"]]
    assert all("possible_duplicate" in fill.marks for fill in report.fills)
    assert not says(report, r"127\.5|overlapping fills")


async def test_a_sedative_that_is_reported_three_times_has_one_daily_dose(clinic):
    number = await clinic.fill(p.CLONAZEPAM_1, 60, 30, -10)
    for quantity in (90, 30):
        await clinic.fill(p.CLONAZEPAM_1, quantity, 30, -10, prescription_number=number)
    report = await clinic.report()
    assert all("possible_duplicate" in fill.marks for fill in report.fills)
    assert says(report, "Clonazepam 1 mg, 3 mg/day")
    assert not says(report, "overlapping fills|days early|[456] mg/day")


@pytest.mark.parametrize(
    ("ndc", "days", "is_doubted"),
    [
        (p.TRAMADOL_50, 100, False),
        (p.TRAMADOL_50, 120, True),
        (p.ADDERALL_XR_20, 90, False),
        (p.ADDERALL_XR_20, 330, True),
        (p.CLONAZEPAM_1, 180, False),
        (p.CLONAZEPAM_1, 360, True),
    ],
)
async def test_a_long_supply_is_doubted_by_the_kind_of_drug(clinic, ndc, days, is_doubted):
    await clinic.fill(ndc, 90, days, -10)
    report = await clinic.report()
    assert ("days_supply_doubted" in report.fills[0].marks) == is_doubted
    assert assessed(report, MME)[0] == ("cannot_tell" if is_doubted and ndc == p.TRAMADOL_50 else "not_reached")

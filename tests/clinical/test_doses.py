"""The daily dose of single products. Each expected value comes from the label and these factors, not from the code.

CDC Clinical Practice Guideline 2022, MME for a mg: codeine 0.15, hydrocodone 1, hydromorphone 5, methadone 4.7, morphine 1,
oxycodone 1.5, oxymorphone 3, tapentadol 0.4, tramadol 0.2. A fentanyl patch has 2.4 a day for a mcg/h. Buprenorphine has none.
"""

import pytest

from tests.clinical import products as p
from tests.clinical.clinic import EACH, GRAMS, ML
from tests.clinical.reading import MME, OVERLAP, assert_no_all_clear, assessed, cautions, in_order, says, today

pytestmark = pytest.mark.asyncio(loop_scope="module")


async def test_an_opioid_without_a_schedule_in_the_directory_counts(clinic):
    await clinic.fill(p.OXYCODONE_30_WITHOUT_SCHEDULE, 120, 30, -5)
    await clinic.fill(p.ALPRAZOLAM_HALF, 60, 30, -5, prescriber=1)
    report = await clinic.report()
    opioid = in_order(report)[0]
    assert (opioid.schedule, opioid.strength, opioid.drug_class) == ("II", "30 mg", "opioid")
    assert today(report) == 30 * 4 * 1.5
    assert assessed(report, OVERLAP) == ("reached", 6)
    assert await clinic.alerts() == {MME, OVERLAP}


async def test_an_opioid_without_a_class_in_the_directory_counts(clinic):
    await clinic.fill(p.CODEINE_GUAIFENESIN_10_IN_5, 300, 10, -5, dosage_units=ML)
    await clinic.fill(p.ALPRAZOLAM_HALF, 60, 30, -5, prescriber=1)
    report = await clinic.report()
    assert today(report) == 9  # 30 mL × 2 mg × 0.15
    assert assessed(report, OVERLAP) == ("reached", 6)


async def test_cough_syrup_meets_a_benzodiazepine_for_a_few_days(clinic):
    await clinic.fill(p.CLONAZEPAM_1, 60, 30, -20)
    await clinic.fill(p.CODEINE_PROMETHAZINE_10_IN_5, 120, 4, -10, dosage_units=ML, prescriber=1)
    report = await clinic.report()
    assert in_order(report)[1].schedule == "V"
    assert assessed(report, MME) == ("not_reached", 9)  # 30 mL × 2 mg × 0.15
    assert assessed(report, OVERLAP) == ("reached", 4)
    assert today(report) == 0


@pytest.mark.parametrize(
    ("ndc", "quantity", "unit", "days", "mme", "schedule"),
    [
        pytest.param(p.HYDROCODONE_HOMATROPINE_5_IN_5, 120, ML, 4, 30 * 1 * 1, "II", id="hydrocodone syrup"),
        pytest.param(p.BUTALBITAL_CODEINE_30, 40, EACH, 10, 4 * 30 * 0.15, "III", id="headache capsules"),
        pytest.param(p.METHADONE_10_IN_1, 90, ML, 30, 3 * 10 * 4.7, "II", id="methadone concentrate"),
        pytest.param(p.EMBEDA_50, 60, EACH, 30, 2 * 50 * 1, "II", id="morphine with naltrexone"),
        pytest.param(p.OXYMORPHONE_ER_20, 60, EACH, 30, 2 * 20 * 3, "II", id="oxymorphone"),
        pytest.param(p.TAPENTADOL_75, 120, EACH, 30, 4 * 75 * 0.4, "II", id="tapentadol"),
        pytest.param(p.OXYCODONE_5, 7.5, EACH, 5, 1.5 * 5 * 1.5, "II", id="half tablets"),
        pytest.param(p.FENTANYL_25_MCG_H, 15, EACH, 30, 25 * 2.4, "II", id="a patch every 48 hours"),
    ],
)
async def test_one_product_has_the_dose_of_its_label(clinic, ndc, quantity, unit, days, mme, schedule):
    await clinic.fill(ndc, quantity, days, -1, dosage_units=unit)
    report = await clinic.report()
    assert today(report) == pytest.approx(mme, abs=0.1)
    assert (report.fills[0].drug_class, report.fills[0].schedule) == ("opioid", schedule)
    assert not report.cautions


async def test_oxycodone_base_counts_as_its_salt(clinic):
    """Xtampza's label: 27 mg equal 30 mg of oxycodone hydrochloride."""
    await clinic.fill(p.XTAMPZA_27, 60, 30, -5)
    assert assessed(await clinic.report(), MME) == ("reached", 2 * 30 * 1.5)


async def test_a_patch_listed_by_its_content_has_its_dose_or_none(clinic):
    await clinic.fill(p.FENTANYL_75_MCG_H_LISTED_IN_MG, 10, 30, -5)
    report = await clinic.report()
    assert report.fills[0].mme_per_day in (75 * 2.4, None)
    assert assessed(report, MME)[0] != "not_reached"


async def test_fentanyl_lozenges_are_never_left_out_of_a_maximum(clinic):
    """CDC's factor of 2016 for a mcg in a lozenge is 0.13."""
    await clinic.fill(p.ACTIQ_800_MCG, 120, 30, -5)
    await clinic.fill(p.OXYCODONE_5, 120, 30, -5)
    assert today(await clinic.report()) == 4 * 800 * 0.13 + 4 * 5 * 1.5


@pytest.mark.parametrize(
    ("ndc", "oral"), [(p.MORPHINE_INJECTION_50_IN_1, 50 * 1), (p.DILAUDID_INJECTION_2_IN_1, 2 * 5)]
)
async def test_an_injection_does_not_get_the_oral_factor(clinic, ndc, oral):
    await clinic.fill(ndc, 20, 20, -5, dosage_units=ML)
    report = await clinic.report()
    (fill,) = report.fills
    assert fill.drug_class == "opioid"
    assert fill.mme_per_day is None or fill.mme_per_day > oral
    assert report.summary.mme_is_complete == (fill.mme_per_day is not None)


async def test_hospice_gets_concentrated_morphine(clinic):
    """30 mL of 20 mg/mL last 10 days."""
    await clinic.fill(p.MORPHINE_100_IN_5, 30, 10, -2, dosage_units=ML)
    await clinic.fill(p.CLONAZEPAM_1, 10, 10, -2)
    report = await clinic.report()
    assert today(report) == 3 * 20 * 1
    assert assessed(report, OVERLAP) == ("reached", 3)
    assert says(report, "30 mL")


async def test_a_patch_and_breakthrough_doses_add_up(clinic):
    await clinic.fill(p.FENTANYL_50_MCG_H, 10, 30, -10)
    await clinic.fill(p.HYDROMORPHONE_4, 60, 15, -10)
    assert today(await clinic.report()) == 50 * 2.4 + 4 * 4 * 5


async def test_patches_of_two_strengths_are_worn_together(clinic):
    await clinic.fill(p.FENTANYL_100_MCG_H, 10, 30, -10)
    await clinic.fill(p.FENTANYL_25_MCG_H, 10, 30, -10)
    assert today(await clinic.report()) == 125 * 2.4


async def test_two_patches_of_one_strength_are_worn_together(clinic):
    """20 patches for 30 days: no label allows a change after 36 hours, so two are worn for 72 hours."""
    await clinic.fill(p.FENTANYL_100_MCG_H, 20, 30, -10)
    assert today(await clinic.report()) == 200 * 2.4


async def test_a_box_of_five_patches_is_one_patch_at_a_time(clinic):
    """Pharmacies give 14 or 15 days for five patches."""
    await clinic.fill(p.FENTANYL_25_MCG_H, 5, 14, -3)
    assert today(await clinic.report()) == 25 * 2.4


async def test_buprenorphine_is_an_opioid_in_mg_a_day(clinic):
    await clinic.fill(p.SUBOXONE_8, 60, 30, -5)
    await clinic.fill(p.ALPRAZOLAM_HALF, 60, 30, -5, prescriber=1)
    report = await clinic.report()
    assert in_order(report)[0].mg_per_day == 2 * 8
    assert (today(report), assessed(report, OVERLAP)) == (0, ("reached", 6))
    assert says(report, "16 mg")
    assert not says(report, r"\bno opioid fills\.")


async def test_buprenorphine_is_raised_after_the_last_oxycodone(clinic):
    await clinic.fill(p.OXYCODONE_30, 56, 14, -25, prescriber=1)
    await clinic.fill(p.SUBOXONE_2, 12, 3, -10)
    await clinic.fill(p.SUBOXONE_8, 28, 14, -7)
    report = await clinic.report()
    assert [one.mg_per_day for one in in_order(report)] == [None, 4 * 2, 2 * 8]
    assert (today(report), assessed(report, MME)) == (0, ("reached", 4 * 30 * 1.5))
    assert not report.cautions


@pytest.mark.parametrize(
    ("ndc", "quantity", "days", "mg"),
    [
        pytest.param(p.BUTRANS_20_MCG_H, 4, 28, 0.020 * 24, id="a weekly patch"),
        pytest.param(p.BELBUCA_300_MCG, 60, 30, 2 * 0.3, id="a film in mcg"),
    ],
)
async def test_buprenorphine_for_pain_is_less_than_a_mg(clinic, ndc, quantity, days, mg):
    await clinic.fill(ndc, quantity, days, -5)
    report = await clinic.report()
    assert report.fills[0].mg_per_day == pytest.approx(mg)
    assert (report.fills[0].schedule, today(report)) == ("III", 0)


async def test_a_depot_of_buprenorphine_is_not_counted_by_its_volume(clinic):
    """One syringe has 300 mg in 1.5 mL, and pharmacies report the mL."""
    await clinic.fill(p.SUBLOCADE_300, 1.5, 30, -5, dosage_units=ML)
    report = await clinic.report()
    assert report.fills[0].mg_per_day in (300 / 30, None)
    assert report.fills[0].drug_class == "opioid"
    assert not report.fills[0].mme_per_day


async def test_sleep_aids_and_muscle_relaxants_are_marked_as_sedatives(clinic):
    for ndc in (p.HYDROCODONE_10_ACETAMINOPHEN, p.ZOLPIDEM_10, p.CARISOPRODOL_350, p.ADDERALL_XR_20):
        await clinic.fill(ndc, 30, 30, -5)
    report = await clinic.report()
    assert [one.is_sedative for one in in_order(report)] == [False, True, True, False]
    assert (today(report), assessed(report, OVERLAP)) == (10, ("not_reached", 0))


async def test_the_four_salts_of_amphetamine_are_one_strength(clinic):
    await clinic.fill(p.ADDERALL_XR_20, 30, 30, -5)
    (fill,) = (await clinic.report()).fills
    assert (fill.strength, fill.drug_class, fill.schedule) == ("20 mg", "stimulant", "II")


async def test_listed_drugs_that_are_no_opioids_cause_no_warning(clinic):
    await clinic.fill(p.AMOXICILLIN_500, 30, 10, -5)
    await clinic.fill(p.ACETAZOLAMIDE_250, 60, 30, -5)
    await clinic.fill(p.APOMORPHINE_INJECTION, 15, 30, -5, dosage_units=ML)
    await clinic.fill(p.ANDROGEL, 150, 30, -5, dosage_units=GRAMS)
    await clinic.fill(p.GABAPENTIN_300, 90, 30, -5)
    report = await clinic.report()
    assert (today(report), assessed(report, MME), report.cautions) == (0, ("not_reached", 0), ())


async def test_naloxone_is_hidden_but_not_its_mixture_with_an_opioid(clinic):
    """Rule 88."""
    await clinic.fill(p.NALOXONE_SPRAY, 2, 1, -5)
    await clinic.fill(p.SUBOXONE_8, 30, 30, -5)
    report = await clinic.report()
    assert [one.ndc for one in report.fills] == [p.SUBOXONE_8]
    assert not report.cautions


async def test_an_unlisted_drug_gives_no_all_clear(clinic):
    await clinic.fill(p.UNLISTED, 120, 30, -5)
    await clinic.fill(p.ALPRAZOLAM_HALF, 60, 30, -5, prescriber=1)
    report = await clinic.report()
    assert_no_all_clear(report)
    assert report.summary.mme_is_complete is False
    assert (assessed(report, OVERLAP)[0], report.summary.overlap_days) == ("cannot_tell", None)
    assert [(one.code, one.fills) for one in report.cautions] == [("unknown_drug", (in_order(report)[0].no,))]
    assert not says(report, "no days with")


async def test_a_product_with_a_bar_code_instead_of_an_ndc_gives_no_all_clear(clinic):
    await clinic.fill("012345678905", 120, 30, -5, product_qualifier="02")
    assert_no_all_clear(await clinic.report())


async def test_an_unlisted_drug_does_not_hide_what_is_reached(clinic):
    await clinic.fill(p.UNLISTED, 30, 30, -5)
    await clinic.fill(p.OXYCODONE_30, 120, 30, -5)
    report = await clinic.report()
    assert (assessed(report, MME), report.summary.mme_is_complete) == (("reached", 4 * 30 * 1.5), False)
    assert says(report, "at least 180")
    assert await clinic.alerts() == {MME}


async def test_cannabis_is_named(clinic):
    await clinic.fill(None, 28, 30, -5, dosage_units=GRAMS, product_qualifier="07")
    assert "cannabis" in (await clinic.report()).fills[0].drug.lower()


async def test_a_compound_of_unlisted_powder_gives_no_all_clear(clinic):
    await clinic.compound(
        100, EACH, 30, -5, (p.UNLISTED_POWDER, 3, GRAMS, {"schedule": "02"}), (p.UNLISTED_BASE, 97, ML)
    )
    report = await clinic.report()
    assert_no_all_clear(report)
    assert (report.fills[0].schedule, report.summary.mme_is_complete) == ("II", False)


async def test_tablets_crushed_into_a_liquid_are_not_counted_by_its_volume(clinic):
    await clinic.compound(300, ML, 30, -5, (p.OXYCODONE_30, 10, EACH))
    (fill,) = (await clinic.report()).fills
    assert (fill.is_compound, fill.drug_class) == (True, "opioid")
    assert fill.mme_per_day in (10 * 30 * 1.5 / 30, None)


async def test_a_compound_with_an_unlisted_part_is_incomplete(clinic):
    await clinic.compound(300, ML, 30, -5, (p.OXYCODONE_30, 10, EACH), (p.UNLISTED_BASE, 290, ML))
    report = await clinic.report()
    assert_no_all_clear(report)
    assert (report.summary.mme_is_complete, report.fills[0].mme_per_day) == (False, None)


@pytest.mark.parametrize(
    ("ndc", "quantity", "unit"),
    [
        pytest.param(p.MORPHINE_100_IN_5, 1, EACH, id="one bottle of a liquid"),
        pytest.param(p.OXYCODONE_30, 300, ML, id="tablets in mL"),
        pytest.param(p.OXYCODONE_30, 120_000, EACH, id="a lost decimal point"),
    ],
)
async def test_a_quantity_that_does_not_fit_the_product_gives_no_dose(clinic, ndc, quantity, unit):
    await clinic.fill(ndc, quantity, 30, -5, dosage_units=unit)
    report = await clinic.report()
    assert (report.fills[0].mme_per_day, cautions(report)) == (None, {"unknown_dose"})
    assert_no_all_clear(report)

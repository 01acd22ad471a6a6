"""Which fills a patient has at the same time. The factors are in test_doses.py."""

import pytest

from tests.clinical import products as p
from tests.clinical.clinic import ML, PRIVATE_PAY, day
from tests.clinical.reading import MANY, MME, OVERLAP, assessed, in_order, says, supplies, today

pytestmark = pytest.mark.asyncio(loop_scope="module")


async def test_extended_and_immediate_release_add_up(clinic):
    await clinic.fill(p.MORPHINE_ER_30, 60, 30, -10)
    await clinic.fill(p.MORPHINE_30, 60, 30, -9)
    assert today(await clinic.report()) == 2 * 30 + 2 * 30
    assert await clinic.alerts() == {MME}


async def test_immediate_release_does_not_wait_for_the_end_of_extended_release(clinic):
    await clinic.fill(p.OXYCONTIN_30, 60, 30, -27)
    await clinic.fill(p.OXYCODONE_30, 30, 15, -1)
    report = await clinic.report()
    assert (today(report), supplies(report)) == (2 * 30 * 1.5 + 2 * 30 * 1.5, [(-27, 2), (-1, 13)])


async def test_punctual_fills_of_two_forms_invent_no_supply(clinic):
    for on in range(-160, 0, 30):
        await clinic.fill(p.MORPHINE_ER_30, 60, 30, on)
        await clinic.fill(p.MORPHINE_30, 60, 30, on + 1)
    report = await clinic.report()
    assert (today(report), assessed(report, MME)) == (120, ("reached", 120))
    assert supplies(report)[-2:] == [(-10, 19), (-9, 20)]
    assert [one.day for one in report.indicators] == [day(-159)]


async def test_three_monthly_fills_in_one_week_add_up(clinic):
    for pharmacy, on in enumerate((-9, -6, -3)):
        await clinic.fill(p.OXYCODONE_15, 80, 30, on, pharmacy=pharmacy, payment_type=PRIVATE_PAY)
    report = await clinic.report()
    assert (today(report), assessed(report, MME)) == (3 * 80 * 15 * 1.5 / 30, ("reached", 180))
    assert await clinic.alerts() == {MME}


async def test_a_refill_two_days_early_waits(clinic):
    await clinic.fill(p.MORPHINE_ER_30, 60, 30, -29)
    await clinic.fill(p.MORPHINE_ER_30, 60, 30, -1)
    report = await clinic.report()
    assert (today(report), assessed(report, MME)) == (60, ("not_reached", 60))
    assert await clinic.alerts() == set()


async def test_a_fill_before_a_vacation_waits(clinic):
    """Seven days are left, which is within the last quarter of 30."""
    await clinic.fill(p.OXYCONTIN_20, 60, 30, -25)
    await clinic.fill(p.OXYCONTIN_20, 60, 30, -2)
    report = await clinic.report()
    assert (assessed(report, MME), supplies(report)) == (("not_reached", 2 * 20 * 1.5), [(-25, 4), (5, 34)])
    assert in_order(report)[1].days_early == 7


async def test_a_fill_every_four_weeks_never_doubles_the_dose(clinic):
    """A patient who comes on the same weekday is two days early each time."""
    for on in range(-170, 0, 28):
        await clinic.fill(p.OXYCONTIN_20, 60, 30, on)
    assert assessed(await clinic.report(), MME) == ("not_reached", 2 * 20 * 1.5)
    assert await clinic.alerts() == set()


async def test_the_replacement_of_a_lost_prescription_adds_up(clinic):
    """Nobody can tell from the records that the first bottle is gone."""
    await clinic.fill(p.HYDROCODONE_10_ACETAMINOPHEN, 150, 30, -12)
    await clinic.fill(p.HYDROCODONE_10_ACETAMINOPHEN, 150, 30, -2, payment_type=PRIVATE_PAY)
    report = await clinic.report()
    assert (today(report), in_order(report)[1].days_early) == (2 * 5 * 10, 20)
    assert says(report, "20 days early")


async def test_the_same_drug_from_a_second_prescriber_does_not_wait_for_more_than_three_days(clinic):
    await clinic.fill(p.OXYCONTIN_20, 60, 30, -27)
    await clinic.fill(p.OXYCONTIN_20, 60, 30, -1, prescriber=1)
    assert today(await clinic.report()) == 2 * 2 * 20 * 1.5


async def test_the_same_tablet_of_another_maker_is_a_refill(clinic):
    await clinic.fill(p.OXYCODONE_30, 45, 30, -28)
    await clinic.fill(p.OXYCODONE_30_WITHOUT_SCHEDULE, 45, 30, -1, pharmacy=1)
    assert assessed(await clinic.report(), MME) == ("not_reached", 1.5 * 30 * 1.5)


async def test_a_taper_shows_its_highest_and_its_present_dose(clinic):
    for ndc, on in ((p.OXYCONTIN_40, -50), (p.OXYCONTIN_30, -36), (p.OXYCONTIN_20, -22), (p.OXYCONTIN_10, -8)):
        await clinic.fill(ndc, 28, 14, on)
    report = await clinic.report()
    assert [one.mme_per_day for one in in_order(report)] == [2 * mg * 1.5 for mg in (40, 30, 20, 10)]
    assert (today(report), assessed(report, MME)) == (30, ("reached", 120))
    assert [(one.day, one.last_day) for one in report.indicators] == [(day(-50), day(-23))]


async def test_a_partial_fill_and_its_rest_are_one_prescription(clinic):
    """The pharmacy had 12 of 120 tablets, and gave the rest within 72 hours (21 CFR 1306.13)."""
    number = await clinic.fill(p.OXYCODONE_5, 12, 3, -10, partial_fill=1)
    await clinic.fill(p.OXYCODONE_5, 108, 27, -7, partial_fill=2, prescription_number=number, written_on=day(-10))
    report = await clinic.report()
    assert (report.summary.prescriptions, report.summary.fills) == (1, 2)
    assert (assessed(report, MME), supplies(report)) == (("not_reached", 4 * 5 * 1.5), [(-10, -8), (-7, 19)])


async def test_the_rest_of_a_partial_fill_does_not_double_the_dose(clinic):
    """The rest comes the next day. One prescription of 4 tablets a day stays 4 tablets a day."""
    number = await clinic.fill(p.OXYCODONE_5, 12, 3, -10, partial_fill=1)
    await clinic.fill(p.OXYCODONE_5, 108, 27, -9, partial_fill=2, prescription_number=number, written_on=day(-10))
    report = await clinic.report()
    assert (assessed(report, MME), supplies(report)) == (("not_reached", 4 * 5 * 1.5), [(-10, -8), (-7, 19)])


async def test_a_rotation_to_another_opioid_counts_both_while_both_last(clinic):
    await clinic.fill(p.MORPHINE_ER_30, 90, 30, -35)
    await clinic.fill(p.HYDROMORPHONE_4, 90, 30, -10)
    report = await clinic.report()
    assert (today(report), assessed(report, MME)) == (3 * 4 * 5, ("reached", 3 * 30 + 3 * 4 * 5))


async def test_a_dentist_adds_codeine_to_tramadol(clinic):
    await clinic.fill(p.TRAMADOL_50, 180, 30, -15)
    await clinic.fill(p.CODEINE_30_ACETAMINOPHEN, 12, 3, -1, prescriber=1, pharmacy=1)
    assert today(await clinic.report()) == 6 * 50 * 0.2 + 4 * 30 * 0.15


async def test_a_benzodiazepine_the_day_after_the_last_opioid_is_no_overlap(clinic):
    await clinic.fill(p.HYDROCODONE_5_ACETAMINOPHEN, 20, 5, -10)
    await clinic.fill(p.ALPRAZOLAM_HALF, 30, 30, -5)
    assert assessed(await clinic.report(), OVERLAP) == ("not_reached", 0)
    assert await clinic.alerts() == set()


async def test_a_voided_fill_leaves_no_dose(clinic):
    await clinic.fill(p.OXYCODONE_5, 120, 30, -5)
    number = await clinic.fill(p.OXYCODONE_30, 120, 30, -5)
    assert await clinic.alerts() == {MME}
    await clinic.fill(p.OXYCODONE_30, 120, 30, -5, prescription_number=number, status="void")
    assert assessed(await clinic.report(), MME) == ("not_reached", 4 * 5 * 1.5)


async def test_a_supply_from_before_the_period_is_active(clinic):
    await clinic.fill(p.METHADONE_10, 180, 90, -40)
    assert today(await clinic.report(last_days=30)) == 2 * 10 * 4.7


async def test_a_supply_starts_when_it_is_collected(clinic):
    await clinic.fill(p.OXYCODONE_30, 28, 7, -9, sold=-2)
    report = await clinic.report()
    assert (today(report), supplies(report)) == (4 * 30 * 1.5, [(-2, 4)])


async def test_a_fill_that_waited_on_the_shelf_is_not_early(clinic):
    await clinic.fill(p.OXYCONTIN_20, 60, 30, -32, sold=-32)
    await clinic.fill(p.OXYCONTIN_20, 60, 30, -14, sold=-2)
    report = await clinic.report()
    assert assessed(report, MME) == ("not_reached", 2 * 20 * 1.5)
    assert not in_order(report)[1].days_early
    assert await clinic.alerts() == set()


async def test_the_published_example_of_overlapping_prescriptions(clinic):
    """Dasgupta et al., Clinical Journal of Pain 37 (2021): the maximum daily dose is 105 MME."""
    await clinic.fill(p.OXYCONTIN_30, 60, 30, -3)
    await clinic.fill(p.OXYCODONE_5, 14, 7, -3)
    assert today(await clinic.report()) == 105


async def test_an_opioid_without_a_schedule_in_the_directory_needs_a_review_after_90_days(clinic):
    for on in range(-120, 1, 30):
        await clinic.fill(p.OXYCODONE_30_WITHOUT_SCHEDULE, 60, 30, on)
    await clinic.review(-120)
    assert await clinic.reviews_due() == {-120 + 90}


async def test_pregabalin_without_a_schedule_in_the_directory_needs_a_review_after_a_year(clinic):
    for on in range(-390, 1, 30):
        await clinic.fill(p.LYRICA_75, 60, 30, on)
    await clinic.review(-390)
    assert await clinic.reviews_due() == {-390 + 365}


@pytest.mark.parametrize(
    ("first", "second"),
    [
        pytest.param(p.MORPHINE_ER_30, p.MS_CONTIN_30, id="a film-coated tablet"),
        pytest.param(p.SUBOXONE_8, p.BUPRENORPHINE_8_NALOXONE_FILM, id="a generic film"),
    ],
)
async def test_a_generic_that_the_directory_describes_in_other_words_is_a_refill(clinic, first, second):
    await clinic.fill(first, 60, 30, -28)
    await clinic.fill(second, 60, 30, -1)
    assert supplies(await clinic.report()) == [(-28, 1), (2, 31)]


async def test_patches_that_are_refilled_early_are_not_worn_together(clinic):
    await clinic.fill(p.FENTANYL_25_MCG_H, 5, 15, -14)
    await clinic.fill(p.FENTANYL_25_MCG_H, 5, 15, -1)
    assert assessed(await clinic.report(), MME) == ("not_reached", 25 * 2.4)


async def test_two_prescriptions_of_one_day_add_up(clinic):
    await clinic.fill(p.OXYCONTIN_20, 60, 30, -5)
    await clinic.fill(p.OXYCONTIN_20, 60, 30, -5, pharmacy=1, payment_type=PRIVATE_PAY)
    assert today(await clinic.report()) == 2 * 2 * 20 * 1.5


async def test_a_monthly_supply_every_three_weeks_is_more_than_was_prescribed(clinic):
    """Nine days are left each time, which is more than a quarter."""
    for on in (-65, -44, -23, -2):
        await clinic.fill(p.OXYCONTIN_20, 60, 30, on)
    assert assessed(await clinic.report(), MME) == ("reached", 2 * 2 * 20 * 1.5)


async def test_five_prescribers_and_five_pharmacies_are_noticed(clinic):
    for no in range(5):
        await clinic.fill(p.HYDROCODONE_5_ACETAMINOPHEN, 12, 3, -80 + 15 * no, pharmacy=no, prescriber=no)
    report = await clinic.report()
    assert (assessed(report, MANY), assessed(report, MME)) == (("reached", 5), ("not_reached", 4 * 5))


async def test_a_corrected_supply_corrects_the_dose(clinic):
    """The pharmacy typed 3 days for 30."""
    number = await clinic.fill(p.OXYCODONE_5, 120, 3, -1)
    assert today(await clinic.report()) == 40 * 5 * 1.5
    await clinic.fill(p.OXYCODONE_5, 120, 30, -1, prescription_number=number, status="revise")
    assert assessed(await clinic.report(), MME) == ("not_reached", 4 * 5 * 1.5)


async def test_extended_release_that_the_directory_lists_as_a_plain_tablet_adds_up(clinic):
    """MS Contin's label says extended release."""
    await clinic.fill(p.MS_CONTIN_30_LISTED_AS_TABLET, 60, 30, -27)
    await clinic.fill(p.MORPHINE_30, 60, 30, -1)
    assert today(await clinic.report()) == 2 * 30 + 2 * 30


async def test_a_narcotic_of_schedule_v_needs_a_review_after_90_days(clinic):
    for on in range(-390, 1, 30):
        await clinic.fill(p.CODEINE_GUAIFENESIN_10_IN_5, 473, 30, on, dosage_units=ML)
    await clinic.review(-390)
    assert await clinic.reviews_due() == {-390 + 90}

"""Ordinary patients get no warning, and patients at risk get theirs on the page and by email. All people are made up."""

import pytest

from tests.clinical import products as p
from tests.clinical.clinic import GRAMS, ML, PRIVATE_PAY, day
from tests.clinical.reading import MANY, MME, OVERLAP, assessed, cautions, in_order, says, today

pytestmark = pytest.mark.asyncio(loop_scope="module")


def facts(report):
    return {fact.code for fact in report.facts or ()}


async def calm_report(clinic):
    """Return the report. It has no warning, no caution and no "cannot tell", and nobody gets an email."""
    report = await clinic.report()
    assert [one.result for one in report.assessments] == ["not_reached"] * 3
    assert cautions(report) == set()
    assert await clinic.alerted() == []
    return report


def licensed(number):
    return {"middle_name": "Ann", "id_qualifier": "06", "id_jurisdiction": "CT", "id": number}


@pytest.mark.parametrize(
    ("shared", "other"),
    [
        pytest.param({"phone": "8605550171", "location": "03"}, {}, id="a nursing home"),
        pytest.param({"phone": "9999999999"}, {"address": "4 Far Rd", "city": "Danbury", "zip": "06810"}, id="a filler phone"),
    ],
)  # fmt: skip
async def test_strangers_with_one_birth_date_and_phone_are_two_people(clinic, shared, other):
    clinic.patient |= shared
    await clinic.fill(p.HYDROCODONE_5_ACETAMINOPHEN, 30, 30, -3)
    stranger = {"first_name": "Oscar", "last_name": "Pennywort", "gender": "M"} | other
    await clinic.fill(p.OXYCODONE_15, 100, 30, -3, prescriber=1, patient=stranger)
    assert today(await calm_report(clinic)) == 5


async def test_a_twin_sister_leaves_a_boys_indicators_on(clinic):
    clinic.meet("Liam", "Speedwell", gender="M", date_of_birth="2013-08-21", phone="8605550172")
    await clinic.fill(p.METHYLPHENIDATE_ER_36, 30, 30, -3)
    await clinic.fill(p.METHYLPHENIDATE_ER_36, 30, 30, -3, patient={"first_name": "Clara", "gender": "F"})
    assert len((await calm_report(clinic)).fills) == 1


async def test_five_middle_initials_do_not_hide_five_prescribers(clinic):
    clinic.patient |= {"phone": "8605550173"}
    for no, initial in enumerate("JKLMN"):
        written = {"middle_name": initial}
        await clinic.fill(p.OXYCODONE_10, 120, 30, -11 + 2 * no, pharmacy=no, prescriber=no, patient=written)
    # The second fill reaches the threshold with 120 MME. The third (180) and the fifth (300) raise the dose by half.
    high_dose = [(MME, no, True) for no in (0, 0, 0, 1, 1, 1, 2, 2, 3, 3, 4)]
    assert await clinic.alerted() == high_dose + [(MANY, no, True) for no in range(5)]
    answer = await clinic.ask()
    assert all("middle name" in person.differs for person in answer.persons[1:])
    assert assessed(await clinic.choose(answer, answer.persons[0]), MME) == ("cannot_tell", 60)
    together = await clinic.choose(answer, *answer.persons)
    assert (assessed(together, MME), assessed(together, MANY)) == (("reached", 300), ("reached", 5))


@pytest.mark.parametrize(
    "other",
    [
        pytest.param({}, id="equal records"),
        pytest.param({"id": "555018247"}, id="two digits of the license swapped"),
        pytest.param({"middle_name": "Fairlie"}, id="the maiden name as middle name"),
    ],
)
async def test_one_field_does_not_hide_an_opioid_with_a_benzodiazepine(clinic, other):
    clinic.patient |= licensed("555018274") | {"phone": "8605550174"}
    await clinic.fill(p.OXYCODONE_15, 120, 30, -3)
    await clinic.fill(p.ALPRAZOLAM_HALF, 60, 30, -3, pharmacy=1, prescriber=1, patient=other)
    assert [alert for alert in await clinic.alerted() if alert[0] == OVERLAP] == [
        (OVERLAP, 0, False),
        (OVERLAP, 1, False),
    ]
    assert assessed(await clinic.report(), OVERLAP) == ("reached", 4)


@pytest.mark.parametrize(
    ("days", "colleagues_day"),
    [
        pytest.param((-57, -29, -1), -1, id="yesterday"),
        pytest.param((-295, -266, -237, *range(-207, 0, 30)), -237, id="months ago"),
    ],
)
async def test_a_renewal_by_a_colleague_does_not_double_the_dose(clinic, days, colleagues_day):
    for on in days:
        await clinic.fill(p.OXYCODONE_10, 120, 30, on, prescriber=int(on == colleagues_day))
    report = await calm_report(clinic)
    assert (assessed(report, MME), today(report)) == (("not_reached", 60), 60)


async def test_a_lower_strength_that_is_collected_early_does_not_add_up(clinic):
    await clinic.fill(p.OXYCODONE_15, 90, 30, -29)
    await clinic.fill(p.OXYCODONE_10, 90, 30, -1)
    assert assessed(await calm_report(clinic), MME) == ("not_reached", 67.5)


async def test_a_taper_of_one_strength_never_exceeds_its_first_dose(clinic):
    for quantity, on in ((70, -40), (56, -27), (42, -14), (28, -1)):
        await clinic.fill(p.OXYCODONE_10, quantity, 14, on)
    assert assessed(await calm_report(clinic), MME) == ("not_reached", 75)


@pytest.mark.parametrize(
    ("first", "second", "more"),
    [
        pytest.param((120, 30, -10), (112, 28, -10), {}, id="another quantity"),
        pytest.param((120, 30, -10), (120, 30, -8), {"written_on": day(-10)}, id="another date"),
        pytest.param((120, 30, -10), (120, 30, -10), {"pharmacy": 1}, id="a new DEA number"),
        pytest.param((40, 10, -6), (80, 20, -4), {"written_on": day(-6)}, id="an unmarked partial fill"),
    ],
)
async def test_a_fill_that_may_be_reported_twice_counts_once(clinic, first, second, more):
    number = await clinic.fill(p.OXYCODONE_10, *first)
    await clinic.fill(p.OXYCODONE_10, *second, prescription_number=number, **more)
    report = await clinic.report()
    assert assessed(report, MME) == ("cannot_tell", 60)  # only both would reach 90
    assert cautions(report) == {"possible_duplicate"}
    assert ["possible_duplicate" in fill.marks for fill in report.fills] == [True, True]
    assert await clinic.alerted() == []


async def test_marked_partial_fills_follow_each_other(clinic):
    number = await clinic.fill(p.OXYCODONE_10, 40, 10, -6, partial_fill=1)
    await clinic.fill(p.OXYCODONE_10, 80, 20, -4, prescription_number=number, written_on=day(-6), partial_fill=2)
    assert assessed(await calm_report(clinic), MME) == ("not_reached", 60)


async def test_a_transfer_to_another_pharmacy_is_one_supply(clinic):
    await clinic.fill(p.TRAMADOL_50, 120, 30, -32, refills_authorized=3)
    await clinic.fill(p.TRAMADOL_50, 120, 30, -3, pharmacy=1, written_on=day(-32), refills_authorized=2)
    assert assessed(await calm_report(clinic), MME) == ("not_reached", 40)


async def test_a_patch_that_is_changed_every_two_days_keeps_its_rate(clinic):
    await clinic.fill(p.FENTANYL_25_MCG_H, 5, 10, -3)
    assert today(await calm_report(clinic)) == 60


async def test_four_sedatives_are_stated(clinic):
    for no, ndc in enumerate((p.ALPRAZOLAM_HALF, p.LORAZEPAM_1, p.ZOLPIDEM_10, p.CARISOPRODOL_350)):
        await clinic.fill(ndc, 60, 30, no - 5, pharmacy=no, prescriber=no)
    assert facts(await calm_report(clinic)) == {"several_sedatives"}


async def test_buprenorphine_with_another_opioid_is_stated(clinic):
    await clinic.fill(p.SUBOXONE_8, 60, 30, -10)
    await clinic.fill(p.OXYCODONE_10, 120, 30, -2, pharmacy=1, prescriber=1, payment_type=PRIVATE_PAY)
    assert facts(await calm_report(clinic)) == {"treatment_with_opioid", "fifty_mme"}


async def test_an_opioid_with_gabapentinoids_is_stated(clinic):
    for no, (ndc, quantity) in enumerate(((p.OXYCODONE_10, 165), (p.GABAPENTIN_300, 360), (p.LYRICA_75, 180))):
        await clinic.fill(ndc, quantity, 30, -3, prescriber=no)
    report = await calm_report(clinic)
    assert facts(report) >= {"opioid_with_gabapentinoid", "fifty_mme"}
    assert [fill.daily_doses[0].amount for fill in in_order(report)] == [55, 3600, 450]


async def test_the_fills_of_an_owners_animals_are_stated(clinic):
    await clinic.fill(p.ALPRAZOLAM_HALF, 30, 30, -3)
    for no, name in enumerate(("Pip", "Juno", "Otto")):
        animal = {"species": "02", "animal_name": name}
        await clinic.fill(p.TRAMADOL_50, 360, 30, -3 - no, pharmacy=no, prescriber=no + 1, patient=animal)
    report = await calm_report(clinic)
    assert (facts(report), len(report.fills)) == ({"animals_have_fills"}, 1)


@pytest.mark.parametrize(
    ("insulin_days", "strip_days"),
    [pytest.param((-190, -100, -10), (-190, -100, -10), id="every quarter"), pytest.param((), (-300,), id="months ago")],
)  # fmt: skip
async def test_diabetes_supplies_cause_no_caution(clinic, insulin_days, strip_days):
    await clinic.fill(p.HYDROCODONE_5_ACETAMINOPHEN, 12, 3, -1)
    for on in insulin_days:
        await clinic.fill(p.BASAGLAR_PEN, 15, 90, on, prescriber=1, dosage_units=ML)
    for on in strip_days:
        await clinic.fill(p.TEST_STRIPS, 300, 90, on, prescriber=1)
    report = await calm_report(clinic)
    assert [fill.ndc for fill in report.fills if fill.is_device] == [p.TEST_STRIPS] * len(strip_days)


async def test_a_cream_of_testosterone_powder_is_no_possible_opioid(clinic):
    await clinic.fill(p.HYDROCODONE_5_ACETAMINOPHEN, 12, 3, -1)
    await clinic.compound(30, GRAMS, 30, -20, (p.TESTOSTERONE_POWDER, 0.6, GRAMS))
    report = await calm_report(clinic)
    assert [fill.schedule for fill in report.fills if fill.is_compound] == ["III"]
    assert says(report, "testosterone")


async def test_300_days_of_oxycodone_are_doubted(clinic):
    await clinic.fill(p.OXYCODONE_15, 180, 300, -40)
    report = await clinic.report()
    assert (assessed(report, MME)[0], cautions(report)) == ("cannot_tell", {"days_supply_doubted"})


async def test_a_drug_that_only_a_state_schedules_raises_no_duty_without_a_correction(clinic):
    for on in range(-123, 0, 30):
        await clinic.fill(p.NOVAREL, 1, 30, on)
    assert {fill.schedule for fill in (await calm_report(clinic)).fills} == {""}
    assert await clinic.reviews_due() == set()

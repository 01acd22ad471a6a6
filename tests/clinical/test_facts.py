"""Rule 92: A report states what no indicator covers, and is silent about ordinary treatment."""

import pytest

from tests.clinical import products
from tests.clinical.clinic import day

pytestmark = pytest.mark.asyncio(loop_scope="module")


def stated(report):
    return {fact.code: fact.text for fact in report.facts}


@pytest.mark.parametrize(
    ("first", "second", "code", "text"),
    [
        ("ALPRAZOLAM_HALF", "ZOLPIDEM_10", "several_sedatives", "2 concurrent sedatives (alprazolam and zolpidem)"),
        ("SUBOXONE_8", "OXYCODONE_5", "treatment_with_opioid", "buprenorphine with another opioid (oxycodone)"),
        (
            "OXYCODONE_5",
            "GABAPENTIN_300",
            "opioid_with_gabapentinoid",
            "an opioid with a gabapentinoid (oxycodone with gabapentin)",
        ),
        (
            "TRAMADOL_50",
            "LYRICA_75",
            "opioid_with_gabapentinoid",
            "an opioid with a gabapentinoid (tramadol with pregabalin)",
        ),
    ],
)
@pytest.mark.parametrize(("filled", "when"), [(-5, "Today"), (-40, f"Most recently on {day(-11):%B %-d, %Y}")])
async def test_drugs_that_are_used_together(clinic, first, second, code, text, filled, when):
    await clinic.fill(getattr(products, first), 30, 30, filled)
    await clinic.fill(getattr(products, second), 30, 30, filled + 2, prescriber=1)
    report = await clinic.report()
    ((fact,), cautions) = report.facts, report.cautions
    assert (fact.code, fact.fills, cautions) == (code, (1, 2), ())
    assert fact.text == f"{when}: {text}."
    assert await clinic.alerts() == set()


@pytest.mark.parametrize(
    ("first", "second", "days_later"),
    [
        ("ALPRAZOLAM_HALF", "ZOLPIDEM_10", 30),
        ("ALPRAZOLAM_HALF", "ALPRAZOLAM_HALF", 28),
        ("SUBOXONE_8", "SUBOXONE_2", 0),
        ("OXYCODONE_5", "SUBOXONE_8", 30),
        ("GABAPENTIN_300", "ZOLPIDEM_10", 0),
    ],
)
async def test_ordinary_treatment_has_no_fact(clinic, first, second, days_later):
    await clinic.fill(getattr(products, first), 30, 30, -40)
    await clinic.fill(getattr(products, second), 30, 30, -40 + days_later)
    assert stated(await clinic.report()) == {}


@pytest.mark.parametrize(("tablets", "text"), [(49, None), (50, "Today: 50 MME/day."), (90, None)])
async def test_fifty_mme_is_stated_below_the_threshold(clinic, tablets, text):
    await clinic.fill(products.MORPHINE_30, tablets, 30, -5)  # 30 mg for 30 days: one MME a day for each tablet
    found = stated(await clinic.report()).get("fifty_mme")
    assert (found and found.partition(" At 50")[0]) == text


async def test_the_fills_of_the_patients_animals_are_counted(clinic):
    await clinic.fill(products.ZOLPIDEM_10, 30, 30, -5)
    assert stated(await clinic.report()) == {}
    for name, sex, on in (("Rex", "M", -3), ("Bella", "F", -4), ("Max", "M", -500)):
        await clinic.fill(
            products.TRAMADOL_50, 90, 30, on, patient={"species": "02", "animal_name": name, "gender": sex}
        )
    report = await clinic.report()
    assert "reported 2 fills in this period" in stated(report)["animals_have_fills"]
    assert len(report.fills) == 1


async def test_two_records_of_one_fill_name_each_other(clinic):
    number = await clinic.fill(products.OXYCODONE_5, 60, 30, -5)
    await clinic.fill(products.OXYCODONE_5, 90, 30, -5, prescription_number=number)
    report = await clinic.report()
    assert [(fill.no, fill.same_as) for fill in report.fills] == [(1, 2), (2, 1)]
    assert [(caution.code, caution.fills) for caution in report.cautions] == [("possible_duplicate", (1, 2))]

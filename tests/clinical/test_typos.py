"""The pharmacy's warning, the patient report and the alert agree on what is plausible (rules 29, 47, 93)."""

from dataclasses import replace

import pytest

from handlers.drugs.doses import daily_dose
from handlers.drugs.plausibility import is_wrong_unit
from store.dispensing.drugs import Composition
from tests.clinical import products as p
from tests.clinical.clinic import EACH, GRAMS, ML
from tests.clinical.reading import MME
from tests.helpers.pharmacy_files import TABLE

pytestmark = pytest.mark.asyncio(loop_scope="module")


def warned_fields(clinic):
    return [warning["field"] for warning in clinic.last_answer.get("warnings", ())]


@pytest.mark.parametrize(
    ("ndc", "quantity", "unit", "days", "fields", "is_alerted"),
    [
        pytest.param(p.OXYCODONE_5, 3000, EACH, 30, [], True, id="100 tablets a day"),
        pytest.param(p.OXYCODONE_5, 3001, EACH, 30, ["quantity"], True, id="more than 100 tablets a day"),
        pytest.param(p.OXYCODONE_5, 120, None, 1, ["quantity"], True, id="too short to be reportable"),
        pytest.param(p.OXYCODONE_5, 99_999_999_999, EACH, 30, ["quantity"], True, id="an NDC as the quantity"),
        pytest.param(p.MORPHINE_100_IN_5, 2500, ML, 10, [], True, id="250 * 20 = 5,000 MME"),
        pytest.param(p.MORPHINE_100_IN_5, 2501, ML, 10, ["quantity"], True, id="more than 5,000 MME"),
        pytest.param(p.OXYCODONE_5, 100, EACH, 100, [], False, id="100 days"),
        pytest.param(p.OXYCODONE_5, 100, EACH, 101, ["days_supply"], False, id="101 days"),
        pytest.param(p.OXYCODONE_5, 100, EACH, 366, ["days_supply"], False, id="one warning for 366 days"),
        pytest.param(p.LORAZEPAM_1, 186, EACH, 186, [], False, id="186 days of Schedule IV"),
        pytest.param(p.LORAZEPAM_1, 60_000, EACH, 187, ["quantity", "days_supply"], False, id="both values"),
        pytest.param(p.FENTANYL_25_MCG_H, 110, EACH, 30, ["quantity"], True, id="11 patches at once"),
        pytest.param(p.FENTANYL_25_MCG_H, 5, EACH, 30, [], False, id="patches for half of the days"),
        pytest.param(p.FENTANYL_100_MCG_H, 4, EACH, 30, ["quantity"], False, id="too few patches"),
        pytest.param(p.SUBOXONE_8, 600, EACH, 30, ["quantity"], False, id="160 mg of buprenorphine"),
        pytest.param(p.LORAZEPAM_1, 60, ML, 30, [], False, id="a wrong unit without an opioid"),
        pytest.param(p.MORPHINE_100_IN_5, 30, None, 30, [], False, id="no unit"),
        pytest.param(p.MORPHINE_INJECTION_50_IN_1, 10, EACH, 30, [], False, id="vials"),
        pytest.param(p.ANDROGEL, 30, EACH, 30, [], False, id="packets of a gel"),
        pytest.param(p.MORPHINE_INJECTION_50_IN_1, 900_000, ML, 180, [], False, id="an injection"),
        pytest.param(p.ANDROGEL, 6000, GRAMS, 30, [], False, id="a gel"),
        pytest.param(p.TESTOSTERONE_POWDER, 6000, GRAMS, 30, [], False, id="a powder"),
    ],
)
async def test_the_pharmacy_hears_of_what_the_report_doubts(clinic, ndc, quantity, unit, days, fields, is_alerted):
    await clinic.fill(ndc, quantity, days, 0, dosage_units=unit)
    assert (clinic.last_answer["verdict"], warned_fields(clinic)) == ("stored", fields)
    report = await clinic.report()
    assert {mark for mark in report.fills[0].marks if "doubted" in mark} == {f"{field}_doubted" for field in fields}
    if "quantity" in fields:
        (caution,) = (caution for caution in report.cautions if caution.code == "unknown_dose")
        assert "quantity is not plausible" in caution.text
    assert await clinic.alerts() == ({MME} if is_alerted else set())


@pytest.mark.parametrize(
    ("ndc", "quantity", "unit", "days", "checks", "mme"),
    [
        pytest.param(p.LORAZEPAM_1, 30, EACH, 1, ["R35"], None, id="30 tablets for a day"),
        pytest.param(p.LORAZEPAM_1, 20, EACH, 1, ["R28"], None, id="20 tablets for a day"),
        pytest.param(p.HYDROCODONE_5_ACETAMINOPHEN, 120, None, 3, ["R35"], 200, id="40 * 5 = 200 MME"),
        pytest.param(p.METHADONE_10, 96, EACH, 4, [], 1128, id="24 * 10 * 4.7 = 1,128 MME for four days"),
        pytest.param(p.CODEINE_GUAIFENESIN_10_IN_5, 180, ML, 3, [], 18, id="60 mL * 2 * 0.15 = 18 MME"),
        pytest.param(p.TEST_STRIPS, 100, EACH, 3, [], None, id="test strips"),
    ],
)
async def test_a_supply_that_may_be_too_short_is_named_but_counts(clinic, ndc, quantity, unit, days, checks, mme):
    await clinic.fill(ndc, quantity, days, 0, dosage_units=unit)
    assert [warning["check"] for warning in clinic.last_answer.get("warnings", ())] == checks
    report = await clinic.report()
    assert [caution.code for caution in report.cautions] == (["days_supply_short"] if "R35" in checks else [])
    assert (report.fills[0].mme_per_day, report.summary.mme_is_complete) == (mme, True)
    assert await clinic.alerts() == ({MME} if (mme or 0) >= 90 else set())


@pytest.mark.parametrize(
    ("ndc", "quantity", "unit", "is_alerted"),
    [
        pytest.param(p.OXYCODONE_5, 480, ML, True, id="16 * 5 * 1.5 = 120 MME"),
        pytest.param(p.OXYCODONE_5, 480, "04", True, id="an unknown code"),
        pytest.param(p.OXYCODONE_5, 60, GRAMS, False, id="2 * 5 * 1.5 = 15 MME"),
        pytest.param(p.MORPHINE_100_IN_5, 180, EACH, True, id="6 * 20 = 120 MME"),
        pytest.param(p.MORPHINE_100_IN_5, 2, EACH, False, id="two bottles"),
        pytest.param(p.FENTANYL_50_MCG_H, 10, ML, True, id="50 * 2.4 = 120 MME"),
        pytest.param(p.SUBOXONE_8, 90, ML, False, id="buprenorphine"),
    ],
)
async def test_a_wrong_unit_is_doubted_like_a_quantity(clinic, ndc, quantity, unit, is_alerted):
    await clinic.fill(ndc, quantity, 30, 0, dosage_units=unit)
    warning = clinic.last_answer["warnings"][-1]
    assert (clinic.last_answer["verdict"], warning["check"], warning["field"]) == ("stored", "R35", "dosage_units")
    report = await clinic.report()
    assert "quantity_doubted" in report.fills[0].marks
    assert not report.fills[0].mme_per_day
    (caution,) = (caution for caution in report.cautions if caution.code == "unknown_dose")
    assert "unit does not fit" in caution.text
    assert await clinic.alerts() == ({MME} if is_alerted else set())


@pytest.mark.parametrize(
    ("ingredient", "form", "is_wrong"), [("butorphanol", "nasal spray", False), ("morphine", "solution", True)]
)
async def test_only_a_spray_may_be_counted_in_bottles(ingredient, form, is_wrong):
    drug = replace(TABLE[0], composition=Composition(ingredient, "10 mg/mL", form))
    assert daily_dose(drug, "5", ML, 30).mme
    assert is_wrong_unit(drug, EACH) == is_wrong


@pytest.mark.parametrize(
    ("tablets", "unit", "is_doubted"), [(60, EACH, False), (6000, EACH, True), (480, ML, True), (6, GRAMS, False)]
)
async def test_the_tablets_in_a_compound_are_judged_too(clinic, tablets, unit, is_doubted):
    await clinic.compound(300, ML, 30, 0, (p.OXYCODONE_5, tablets, unit))
    is_marked = "quantity_doubted" in (await clinic.report()).fills[0].marks
    assert [bool(warned_fields(clinic)), is_marked, bool(await clinic.alerts())] == [is_doubted] * 3


@pytest.mark.parametrize(
    ("milliliters", "unit", "fields"),
    [(560, ML, []), (5600, ML, ["quantity"]), (560, EACH, ["dosage_units"])],
    ids=["200 mg", "2,000 mg", "a wrong unit"],
)
async def test_a_treatment_fill_raises_no_alert(clinic, milliliters, unit, fields):
    program = {"dea": "AB1234563", "details": {"type": "05"}}
    await clinic.fill(
        p.METHADONE_10_IN_1, milliliters, 28, 0, dosage_units=unit, dispenser=program, treatment_type="02"
    )
    assert (warned_fields(clinic), await clinic.alerts()) == (fields, set())

"""Diabetes supplies are recognized by their labeler, and a caution names an unknown product once (rules 44, 93)."""

import pytest

from frontends.patient_report.page import report_summary
from tests.clinical import products as p
from tests.clinical.reading import MME, as_fhir, assessed

pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest.mark.parametrize(
    "ndc",
    ["08508300021", "08470345001", "83017010903", "08489830910", "00169185189"],
    ids=["Omnipod", "Unifine", "Embecta", "pen needles", "NovoFine"],
)
async def test_pump_pods_and_pen_needles_cause_no_caution(clinic, ndc):
    await clinic.fill(ndc, 30, 90, -20)
    report = await clinic.report()
    assert [(fill.drug, fill.is_device) for fill in report.fills] == [("Diabetes supply", True)]
    assert (report.cautions, assessed(report, MME)) == ((), ("not_reached", 0))


async def test_an_unlisted_product_of_the_maker_of_novofine_may_be_insulin(clinic):
    await clinic.fill("00169999911", 10, 30, -20)
    assert [fill.is_unknown for fill in (await clinic.report()).fills] == [True]


async def test_a_caution_names_each_product_once(clinic):
    for month in range(2, 12):
        await clinic.fill(p.UNLISTED, 30, 30, -30 * month, pharmacy=month % 2)
    await clinic.fill(p.UNLISTED_POWDER, 30, 30, -355)
    report = await clinic.report()
    summary = " ".join(report_summary(report).split())
    assert (summary.count(p.UNLISTED), summary.count(p.UNLISTED_POWDER)) == (1, 1)
    assert "(fill 1, fill 2, fill 3, fill 4 and 6 more fills, Elm Street Pharmacy; Harbor Drug)" in summary
    assert as_fhir(report).count(f"{p.UNLISTED} (MedicationDispense-") == 1

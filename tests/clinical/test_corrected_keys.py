"""A fill counts once although a part of its key was corrected, and the parts of a fill are not early refills (rule 93)."""

import pytest

from tests.clinical import products as p
from tests.clinical.reading import MME

pytestmark = pytest.mark.asyncio(loop_scope="module")


async def test_the_fill_stays_when_one_copy_is_voided(clinic):
    number = await clinic.fill(p.OXYCONTIN_20, 60, 30, -10)
    for status in ("new", "void"):
        await clinic.fill(p.OXYCONTIN_20, 60, 30, -10, prescription_number=f"00{number}", status=status)
    assert [fill.prescription_number for fill in (await clinic.report()).fills] == [number]


async def test_a_copy_with_other_days_is_only_a_possible_duplicate(clinic):
    number = await clinic.fill(p.OXYCONTIN_20, 60, 30, -10)
    await clinic.fill(p.OXYCONTIN_20, 60, 20, -10, prescription_number=f"00{number}")
    assert ["possible_duplicate" in fill.marks for fill in (await clinic.report()).fills] == [True, True]


@pytest.mark.parametrize(
    ("first", "second", "is_one_fill"),
    [
        ({"partial_fill": 1}, {"partial_fill": 1}, True),
        ({}, {"partial_fill": 1}, True),
        ({}, {"fill_number": 1, "status": "revise"}, True),
        ({"partial_fill": 2}, {"partial_fill": 1, "status": "revise"}, True),
        ({}, {"fill_number": 1}, False),
        ({"partial_fill": 1}, {"partial_fill": 2}, False),
        ({"partial_fill": 1}, {"partial_fill": 1, "on": -4}, False),
        ({}, {"fill_number": 1, "status": "revise", "on": -4}, False),
    ],
)
async def test_a_corrected_part_or_fill_number_counts_once(clinic, first, second, is_one_fill):
    number = await clinic.fill(p.OXYCONTIN_20, 40, 20, -5, refills_authorized=1, **first)
    await clinic.fill(p.OXYCONTIN_20, 50, 20, prescription_number=number, refills_authorized=1, **{"on": -5} | second)
    report = await clinic.report()
    assert ["possible_duplicate" in fill.marks for fill in report.fills] == [is_one_fill] * 2
    assert report.summary.active_mme == (50 if is_one_fill else 90) / 20 * 20 * 1.5
    assert (MME in await clinic.alerts()) != is_one_fill


@pytest.mark.parametrize("later", [{"fill_number": 1, "status": "revise"}, {"zeros": "00"}], ids=["revision", "copy"])
async def test_a_corrected_fill_number_still_counts_once_after_either_record_is_resent(clinic, later):
    number = await clinic.fill(p.OXYCONTIN_20, 40, 20, -5, refills_authorized=1)

    async def send(zeros="", **fields):
        await clinic.fill(
            p.OXYCONTIN_20, 40, 20, -5, prescription_number=zeros + number, refills_authorized=1, **fields
        )

    await send(fill_number=1, status="revise")
    await send(**later)
    report = await clinic.report()
    assert ["possible_duplicate" in fill.marks for fill in report.fills] == [True, True]
    assert report.summary.active_mme == 2 * 20 * 1.5
    assert MME not in await clinic.alerts()


async def test_two_fills_of_one_day_are_in_doubt_once_one_is_revised(clinic):
    number = await clinic.fill(p.OXYCONTIN_20, 40, 20, -5, refills_authorized=1)
    refill = {"prescription_number": number, "fill_number": 1}
    await clinic.fill(p.OXYCONTIN_20, 40, 20, -5, refills_authorized=1, **refill)
    await clinic.fill(p.OXYCONTIN_20, 40, 20, -5, refills_authorized=2, status="revise", **refill)
    report = await clinic.report()
    assert [caution.code for caution in report.cautions] == ["possible_duplicate"]
    assert [one.result for one in report.assessments if one.rule == MME] == ["cannot_tell"]


async def test_the_rest_of_a_partial_fill_is_not_early(clinic):
    number = await clinic.fill(p.OXYCONTIN_20, 20, 30, -5, partial_fill=1)
    await clinic.fill(p.OXYCONTIN_20, 40, 30, -2, partial_fill=2, prescription_number=number)
    report = await clinic.report()
    assert [fill.days_early for fill in report.fills] == [None, None]
    assert report.summary.active_mme == 2 * 20 * 1.5

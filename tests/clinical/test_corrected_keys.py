"""A fill counts once although a part of its key was corrected, and the parts of a fill are not early refills (rule 93)."""

import pytest

from tests.clinical import products as p
from tests.clinical.clinic import day
from tests.clinical.reading import MME, assessed, cautions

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


@pytest.mark.parametrize("later", ["first revised", "first repeated", "first copied", "second revised"])
@pytest.mark.parametrize("is_correction", [True, False])
@pytest.mark.parametrize("number_field", ["fill_number", "partial_fill"])
async def test_a_later_version_neither_doubles_one_fill_nor_joins_two(clinic, number_field, is_correction, later):
    first, second = {number_field: 1}, {number_field: 2}
    number = await clinic.fill(p.OXYCONTIN_20, 40, 20, -5, refills_authorized=2, **first)

    async def send(zeros="", **fields):
        await clinic.fill(
            p.OXYCONTIN_20, 40, 20, -5, prescription_number=zeros + number, refills_authorized=2, **fields
        )

    await send(**second, status="revise" if is_correction else "new")
    later_versions = {
        "first revised": first | {"status": "revise"},
        "first repeated": first,
        "first copied": first | {"zeros": "00"},
        "second revised": second | {"status": "revise"},
    }
    await send(**later_versions[later])
    assert (MME in await clinic.alerts()) != is_correction
    report = await clinic.report()
    assert ["possible_duplicate" in fill.marks for fill in report.fills] == [is_correction] * 2
    assert report.summary.active_mme == (60 if is_correction else 120)


@pytest.mark.parametrize("is_correction", [True, False])
@pytest.mark.parametrize("number_field", ["fill_number", "partial_fill"])
async def test_a_revised_quantity_neither_doubles_one_fill_nor_joins_two(clinic, number_field, is_correction):
    fields = {"refills_authorized": 2, number_field: 1}
    number = await clinic.fill(p.OXYCONTIN_20, 40, 20, -5, **fields)
    fields |= {"prescription_number": number, number_field: 2}
    await clinic.fill(p.OXYCONTIN_20, 40, 20, -5, status="revise" if is_correction else "new", **fields)
    await clinic.fill(p.OXYCONTIN_20, 50, 20, -5, status="revise", **fields)
    assert (MME in await clinic.alerts()) != is_correction
    assert (await clinic.report()).summary.active_mme == (75 if is_correction else 135)


async def test_a_revision_of_the_quantity_strength_and_prescriber_counts_once(clinic):
    number = await clinic.fill(p.OXYCONTIN_20, 40, 20, -5)
    await clinic.fill(p.OXYCONTIN_30, 30, 20, -5, prescription_number=number, prescriber=1, status="revise")
    assert (await clinic.report()).summary.active_mme == 30 / 20 * 30 * 1.5


@pytest.mark.parametrize("second", [{"partial_fill": 1}, {"partial_fill": 1, "status": "revise"}, {"partial_fill": 2}])
async def test_equal_short_parts_follow_each_other_whatever_their_numbers(clinic, second):
    number = await clinic.fill(p.OXYCODONE_10, 40, 10, -5, partial_fill=1)
    await clinic.fill(p.OXYCODONE_10, 40, 10, -4, prescription_number=number, written_on=day(-5), **second)
    assert assessed(await clinic.report(), MME) == ("not_reached", 40 / 10 * 10 * 1.5)
    assert await clinic.alerts() == set()


@pytest.mark.parametrize(
    ("partial_fill", "days_later", "may_be_one_part"), [(1, 1, True), (1, 6, True), (1, 7, False), (2, 1, False)]
)
async def test_equal_long_parts_with_one_number_may_be_one_part(clinic, partial_fill, days_later, may_be_one_part):
    number = await clinic.fill(p.OXYCODONE_10, 120, 30, -10, partial_fill=1)
    await clinic.fill(p.OXYCODONE_10, 120, 30, days_later - 10, prescription_number=number, partial_fill=partial_fill)
    report = await clinic.report()
    dose = 120 / 30 * 10 * 1.5
    assert assessed(report, MME) == (("cannot_tell", dose) if may_be_one_part else ("reached", 2 * dose))
    assert ("possible_duplicate" in cautions(report)) == may_be_one_part


@pytest.mark.parametrize(("days_later", "highest"), [(1, 112), (6, 80)])
async def test_unequal_parts_that_state_the_same_short_supply_add_up(clinic, days_later, highest):
    number = await clinic.fill(p.OXYCODONE_5, 32, 7, -8, partial_fill=1)
    await clinic.fill(p.OXYCODONE_5, 80, 7, days_later - 8, prescription_number=number, partial_fill=2)
    assert assessed(await clinic.report(), MME)[1] == round(highest / 7 * 5 * 1.5, 1)


@pytest.mark.parametrize(("second", "result"), [(26, "not_reached"), (31, "not_reached"), (32, "reached")])
async def test_short_parts_that_differ_only_by_rounding_follow_each_other(clinic, second, result):
    number = await clinic.fill(p.OXYCODONE_10, 28, 7, -8, partial_fill=1)
    await clinic.fill(p.OXYCODONE_10, second, 7, -7, prescription_number=number, partial_fill=2)
    assert assessed(await clinic.report(), MME)[0] == result


async def test_the_rest_of_a_partial_fill_is_not_early(clinic):
    number = await clinic.fill(p.OXYCONTIN_20, 20, 30, -5, partial_fill=1)
    await clinic.fill(p.OXYCONTIN_20, 40, 30, -2, partial_fill=2, prescription_number=number)
    report = await clinic.report()
    assert [fill.days_early for fill in report.fills] == [None, None]
    assert report.summary.active_mme == 2 * 20 * 1.5


@pytest.mark.parametrize(
    ("parts", "highest", "active"),
    [
        pytest.param([(18, 28, -5), (150, 25, -2)], 90, 90, id="the first states all days"),
        pytest.param([(18, 28, 0), (150, 25, 0)], 90, 90, id="on one day"),
        pytest.param([(30, 28, -8), (12, 23, -3), (126, 21, -1)], 90, 90, id="after a part that waits"),
        pytest.param([(18, 28, -9), (30, 5, -6)], 90, 0, id="the higher dose is not stretched"),
        pytest.param([(10, 3, -1), (108, 27, 0)], 50, 50, id="rounded days"),
    ],
)
async def test_a_part_with_a_higher_dose_starts_at_once(clinic, parts, highest, active):
    """Six tablets of 10 mg a day are 90 MME, and ten tablets in three days are 50."""
    for number, part in enumerate(parts, start=1):
        await clinic.fill(p.OXYCODONE_10, *part, prescription_number=f"P{clinic.no}", partial_fill=number)
    report = await clinic.report()
    assert (assessed(report, MME)[1], report.summary.active_mme) == (highest, active)
    assert (cautions(report), {fill.days_early for fill in report.fills}) == (set(), {None})

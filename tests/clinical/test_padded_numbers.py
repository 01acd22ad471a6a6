"""Records whose prescription numbers differ only by leading zeros or commas count once (rule 93)."""

import pytest

from handlers.reviews import refills, threshold_crossings
from tests.clinical import products as p
from tests.clinical.reading import MME

pytestmark = pytest.mark.asyncio(loop_scope="module")

DOSE = 2 * 20 * 1.5


@pytest.mark.parametrize("partial_fill", [0, 1])
@pytest.mark.parametrize("spelling", ["000{}", "{:,}"])
async def test_a_padded_number_is_the_same_fill(clinic, partial_fill, spelling):
    number = await clinic.fill(p.OXYCONTIN_20, 60, 30, -10, partial_fill=partial_fill)
    await clinic.fill(
        p.OXYCONTIN_20, 60, 30, -10, partial_fill=partial_fill, prescription_number=spelling.format(int(number))
    )
    report = await clinic.report()
    assert ["possible_duplicate" in fill.marks for fill in report.fills] == [False]
    assert (report.summary.active_mme, report.summary.prescriptions) == (DOSE, 1)


async def test_a_padded_revision_supersedes_the_old_quantity(clinic):
    number = await clinic.fill(p.OXYCONTIN_20, 90, 30, -10)
    await clinic.fill(p.OXYCONTIN_20, 60, 30, -10, status="revise", prescription_number=f"0{number}")
    assert (await clinic.report()).summary.active_mme == DOSE


@pytest.mark.parametrize(("spelling", "fields"), [("{}0", {}), ("0{}", {"partial_fill": 2})])
async def test_other_numbers_and_partial_fills_stay_separate(clinic, spelling, fields):
    number = await clinic.fill(p.OXYCONTIN_20, 60, 30, -10)
    await clinic.fill(p.OXYCONTIN_20, 60, 30, -10, prescription_number=spelling.format(number), **fields)
    assert not any("possible_duplicate" in fill.marks for fill in (await clinic.report()).fills)


async def test_an_upgrade_removes_the_alert_that_a_padded_number_caused(clinic, monkeypatch):
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(threshold_crossings, "_ALERTS_EDITION", "6")
        earlier_release.setattr(refills, "flag_repeats", list)
        earlier_release.setattr(threshold_crossings, "find_older_copies", lambda _: set())
        number = await clinic.fill(p.OXYCONTIN_20, 60, 30, -10)
        await clinic.fill(p.OXYCONTIN_20, 60, 30, -10, prescription_number=f"000{number}")
        assert await clinic.alerts() == {MME}
    assert await clinic.alerts() == set()

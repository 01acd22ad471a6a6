"""An extract with a gap withdraws nothing until the operator confirms, even if it lacks under 2% of all fills."""

import pytest

from tests.helpers.fill_imports import COMPLETE, DEA, FIRST, LAST, OTHER, by_npi, row

pytestmark = pytest.mark.long


def month_of_fills(month, count, dispenser=DEA, day=15):
    fields = {"filled_on": f"2026-{month:02}-{day:02}", "dispenser.dea": dispenser}
    return [row(f"{month}-{day}-{number}", **fields) for number in range(count)]


def printed_lines(operator):
    return [line.strip() for line in operator.told["snapshot"]["notes"]]


@pytest.mark.parametrize(
    ("missing", "expected_line"),
    [
        (month_of_fills(2, 3), "2026-02: 3 of 3"),
        (month_of_fills(4, 3, OTHER), f"{OTHER} in 2026-04: 3 of 3"),
        (
            month_of_fills(5, 1, day=20),
            f"{DEA}: this extract ends on May 15, 2026, but an older extract has fills through May 20, 2026",
        ),
        (
            month_of_fills(5, 1, OTHER, day=16),
            f"{OTHER}: this extract ends on May 15, 2026, but an older extract has fills through May 16, 2026",
        ),
        (
            month_of_fills(1, 1, "AB1234563"),
            "AB1234563: this extract has none of its fills, but an older extract has fills through January 15, 2026",
        ),
    ],
    ids=["month", "month of one pharmacy", "newest day", "newest day of one pharmacy", "whole pharmacy"],
)
async def test_a_gap_is_shown_and_needs_confirmation(operator, missing, expected_line):
    present = [*month_of_fills(4, 150), *month_of_fills(5, 2), *month_of_fills(5, 2, OTHER)]
    count = len(missing)
    await operator.imports([*missing, *present], extracted_at=FIRST)

    assert await operator.imports(present, **COMPLETE) == (1, count, 0)
    assert expected_line in printed_lines(operator)
    assert f"--confirm-withdrawal {count}" in printed_lines(operator)[-1]
    assert await operator.imports(present, **COMPLETE, confirm_withdrawal=count + 1) == (1, count, 0)
    assert len(await operator.active()) == len(present) + count

    assert await operator.imports(present, **COMPLETE, confirm_withdrawal=count) == (0, count, count)
    assert len(await operator.active()) == len(present)


async def test_a_month_is_a_gap_even_if_no_single_pharmacy_lacks_three_fills(operator):
    present = [*month_of_fills(5, 200), *month_of_fills(5, 1, OTHER)]
    await operator.imports([*month_of_fills(2, 2), *month_of_fills(2, 1, OTHER), *present], extracted_at=FIRST)
    assert await operator.imports(present, **COMPLETE) == (1, 3, 0)


async def test_scattered_voids_are_shown_and_withdrawn_without_confirmation(operator):
    voided = [*month_of_fills(4, 3, day=20), *month_of_fills(3, 2, OTHER)]
    present = [*month_of_fills(4, 147), *month_of_fills(5, 100), *month_of_fills(5, 1, OTHER)]
    await operator.imports([*voided, *present], extracted_at=FIRST)
    assert await operator.imports(present, **COMPLETE) == (0, 5, 5)
    assert {"2026-03: 2 of 2", "2026-04: 3 of 150", f"{DEA}: 3 of 250", f"{OTHER}: 2 of 3"} <= set(
        printed_lines(operator)
    )


async def test_a_pharmacy_is_judged_under_all_of_its_numbers_together(operator):
    await operator.imports([by_npi("VOIDED")], extracted_at=FIRST)
    await operator.registers()
    await operator.imports(month_of_fills(5, 60)[:30], extracted_at=LAST)
    assert await operator.imports(month_of_fills(5, 60)[30:], **COMPLETE) == (0, 1, 1)

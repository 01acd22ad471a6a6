"""Administrators see once a week which pharmacies reported far fewer fills than usual (rule 42).

The calendar begins on Monday, June 1, 2026. The week under test is June 29 to July 5, whose Friday is a holiday.
"""

import pytest

from handlers.outcomes import DONE
from messages.approval import ApprovalFollowedUp
from messages.dispenser import DispenserClosed, DispenserExemptionDeclared
from tests.helpers.reporting_month import ADMINISTRATOR, CONTACT, DEA, ReportingMonth, fill, june

pytestmark = pytest.mark.long

TITLE = "Pharmacies with a sharp drop in volume"
USUAL = (6, 6, 6, 6, 6)


async def send_weeks(month, *weeks):
    """Report each week on its Sunday. A week has the number of fills from Monday on, or None for a day that is left out."""
    for number, week in enumerate(weeks):
        monday = 1 + 7 * number
        counts = {monday + weekday: count for weekday, count in enumerate(week) if count is not None}
        if records := [fill(day, number=f"{day}-{n}") for day, count in counts.items() for n in range(count)]:
            await month.send_file(monday + 6, *records)
        for day in (day for day, count in counts.items() if count == 0):
            await month.send_zero_report(monday + 6, day, day)


async def emailed(month, day):
    if not await month.sweep(june(day), "administrators_digest"):
        return []
    return [row for title, rows in month.digest.items() if title.startswith(TITLE) for row in rows]


async def on_dashboard(month, day):
    month.go_to(day)
    return [
        section for section in await month.read_list("today", administrator=ADMINISTRATOR) if section.title == TITLE
    ]


@pytest.mark.parametrize(
    ("earlier_weeks", "last_week", "is_listed"),
    [
        pytest.param([USUAL] * 4, (0, 0, 0, 0), True, id="only zero reports"),
        pytest.param([USUAL] * 4, (2, 2, 2, 1), True, id="under a third"),
        pytest.param([USUAL] * 4, (2, 2, 2, 2), False, id="a third, without the holiday"),
        pytest.param([USUAL] * 4, (1, 1, 1, 1, 6), False, id="a third, with the holiday"),
        pytest.param([(4, 4, 4, 4, 4)] * 4, (1, 1, 1, 1), True, id="usually 20"),
        pytest.param([(4, 4, 4, 4, 3)] * 4, (1, 1, 1, 1), False, id="usually 19"),
        pytest.param([(0,) * 5, *[(4,) * 5] * 3], (1, 1, 1, 1), True, id="one earlier week was quiet"),
        pytest.param([(30,) * 5, *[(4,) * 5] * 3], (2, 2, 2, 2), False, id="one earlier week was busy"),
        pytest.param([(1, 1, 1, 1, 26)] * 4, (1, 1, 1, 1), False, id="the busy day is a holiday"),
        pytest.param([USUAL] * 4, (6,), False, id="the other days have not arrived"),
        pytest.param([USUAL] * 4, (None, None, None, 6), False, id="the other days are a gap"),
        pytest.param([USUAL] * 4, (1, 1, 1), True, id="most days have arrived"),
        pytest.param([USUAL] * 4, (1, 1), False, id="too few days have arrived"),
    ],
)
async def test_a_week_is_listed_if_its_reported_days_have_under_a_third_of_the_median(
    store, earlier_weeks, last_week, is_listed
):
    month = await ReportingMonth.begin(store)
    await send_weeks(month, *earlier_weeks, last_week)
    assert bool(await emailed(month, 36)) is is_listed


@pytest.mark.parametrize("reason", ["temporary closing", "closed for good", "veterinarian"])
async def test_closings_and_veterinarians_are_not_listed(store, reason):
    month = await ReportingMonth.begin(store, dispenser_kind="veterinarian" if reason == "veterinarian" else "pharmacy")
    await send_weeks(month, *[USUAL] * 4, (0, 0, 0, 6))
    if reason == "temporary closing":
        days = {"from_on": june(29), "to_on": june(31)}
        await month.send(DispenserExemptionDeclared(dispenser=DEA, exemption="temporarily_closed", **days))
    elif reason == "closed for good":
        await month.send(DispenserClosed(dispenser=DEA, closed_on=june(35)))
    assert await emailed(month, 36) == []


async def test_a_fall_is_emailed_once_a_week_and_nobody_else_is_told(store):
    month = await ReportingMonth.begin(store)
    await send_weeks(month, *[USUAL] * 4, (1, 1, 1, 1))
    row = f"EXAMPLE PHARMACY ({DEA}), {CONTACT}: 4 prescriptions in the week of June 29, 2026, usually 24"
    assert await emailed(month, 36) == [row]
    assert await emailed(month, 37) == []
    month.go_to(37)
    assert (await month.remind_of_days(37), await month.remind(37), await month.cautions()) == ([], [], [])


@pytest.mark.parametrize("ending", ["marked as done", "the fills arrive"])
async def test_the_dashboard_shows_a_fall_until_it_is_dealt_with(store, ending):
    month = await ReportingMonth.begin(store)
    await send_weeks(month, *[USUAL] * 4, (1, 1, 1, 1))
    (section,) = await on_dashboard(month, 38)
    (row,) = section.rows
    assert row.reference == DEA
    if ending == "marked as done":
        done = {"administrator": ADMINISTRATOR, "section": section.follow_up, "tasks": (row.task.model_dump(),)}
        assert await month.send(ApprovalFollowedUp.model_validate(done)) == DONE
    else:
        await month.send_file(38, *(fill(30, number=f"LATE{n}") for n in range(20)))
    assert await on_dashboard(month, 38) == []

    await month.send_file(42, *map(fill, range(36, 41)))
    assert len(await emailed(month, 43)) == 1

"""Administrators see the dispensers with the most fills at risk first, and low-volume ones on a standing list (rule 42)."""

import pytest

from messages.import_ import ImportFills
from tests.helpers.pharmacy_files import file, register
from tests.helpers.reporting_month import ADMINISTRATOR, DEA, ReportingMonth, fill

TASKS, STANDING = "overdue-submissions", "overdue-submissions-from-low-volume-dispensers"
OTHER, SILENT = "BB5851197", "AX1234563"


@pytest.fixture
async def month(store):
    return await ReportingMonth.begin(store)


def fills(day, count):
    return [fill(day, number=f"{day}-{number}") for number in range(count)]


async def read_sections(month, day):
    month.go_to(day)
    sections = await month.read_list("today", administrator=ADMINISTRATOR)
    return {section.key: section for section in sections if section.key in (TASKS, STANDING)}


async def test_the_most_fills_at_risk_come_first_and_a_dispenser_that_never_reported_last(month):
    for dea in (OTHER, SILENT):
        await register(month, dea=dea, npi=None, ncpdp=None, name=f"PHARMACY {dea}")
    await month.send_file(3, *fills(2, 3), PHA01="", PHA02="", PHA03=OTHER)
    await month.send_file(5, *fills(2, 8), *fills(3, 8), *fills(4, 8))
    rows = (await read_sections(month, 18))[TASKS].rows
    assert [row.reference for row in rows] == [DEA, OTHER, SILENT]
    assert "June 5 to June 16, 2026 (about 64 prescriptions)" in rows[0].text
    assert "about" not in rows[2].text


async def import_fills(month, records):
    rows = []
    for record in records:
        segments = [segment.strip() for segment in file("OLD", record).decode().split("~")]
        rows.append("~".join(segment for segment in segments if segment[:3] in ("PHA", "PAT", "DSP", "PRE")))
    outcome = await month.send(ImportFills(version="4.2B", separator="*", terminator="~", rows=tuple(rows)))
    assert outcome.result["stored"] == len(records)


@pytest.mark.parametrize(("filled_on", "order"), [(-2, [DEA, "AA1234563"]), (-60, ["AA1234563", DEA])])
async def test_recent_imported_fills_show_the_volume_of_a_pharmacy_that_never_connects(month, filled_on, order):
    await register(month, dea="AA1234563", npi=None, ncpdp=None)
    days = [filled_on - 1] * 3 + [filled_on] * 5
    await import_fills(month, [fill(day, number=f"N{index}", DSP03="20260301") for index, day in enumerate(days)])
    rows = (await read_sections(month, 18))[TASKS].rows
    assert [row.reference for row in rows] == order
    assert ("June 2 to June 16, 2026 (about 44 prescriptions)" in rows[0].text) == (order[0] == DEA)


@pytest.mark.parametrize(("counts", "section"), [((2, 3), STANDING), ((3, 3), TASKS)])
async def test_very_few_fills_make_a_standing_row_that_still_gets_reminders(month, counts, section):
    await month.send_file(4, *fills(2, counts[0]), *fills(3, counts[1]))
    sections = await read_sections(month, 18)
    assert {key: one.needs_you for key, one in sections.items()} == {section: section == TASKS}
    assert await month.remind_of_days(18) == ["June 4 to June 16, 2026"]


async def test_neither_a_long_silence_nor_a_trickle_after_it_makes_a_busy_pharmacy_small(month):
    await month.send_file(4, *fills(2, 9), *fills(3, 9))
    assert list(await read_sections(month, 400)) == [TASKS]
    await month.send_file(401, fill(400, DSP03="20270701"))
    assert list(await read_sections(month, 410)) == [TASKS]


async def test_a_small_dispenser_that_has_grown_becomes_a_task_for_the_same_days(month):
    await month.send_file(12, *map(fill, (2, 4, 9, 11)))
    assert list(await read_sections(month, 72)) == [STANDING]
    gaps = (await month.missing_days())[:-1]
    await month.send_file(72, *fills(71, 5))
    assert list(await read_sections(month, 72)) == [TASKS]
    assert (await month.missing_days())[:-1] == gaps


async def test_a_dispenser_is_a_task_until_it_has_sent_even_a_zero_report(month):
    assert list(await read_sections(month, 18)) == [TASKS]
    await month.send_zero_report(18, 2, 2)
    assert list(await read_sections(month, 18)) == [STANDING]


@pytest.mark.parametrize("is_single_record", [False, True])
async def test_a_voided_fill_does_not_count_but_its_day_stays_reported(month, is_single_record):
    await month.send_file(4, *fills(2, 3), fill(3))
    for number, day in (("2-0", 2), ("RX3", 3), ("UNKNOWN", 4)):
        if is_single_record:
            await month.send_record(5, filled_on=day, number=number, status="void")
        else:
            await month.send_file(5, fill(day, number=number, status="02"))
    (row,) = (await read_sections(month, 18))[STANDING].rows
    assert "June 4 to June 16, 2026" in row.text

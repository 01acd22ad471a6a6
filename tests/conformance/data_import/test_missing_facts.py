"""An import guesses neither an extract's time, nor that it is complete, nor whose fill a row is (rules 98, 130)."""

from datetime import date
from pathlib import Path

import pytest

from frontends.command_support.errors import WrongUse
from handlers.data_import.exports import TABLES
from handlers.history.contents.cautions import check_cutover
from handlers.program.policy import Policy
from messages.dispenser import DispenserChanged, DispenserRegistered
from messages.history import Period
from messages.message import GROUPS
from store.dispensing.number_holders import find_treatment_numbers
from tests.helpers.fill_imports import COMPLETE, DEA, FIRST, LAST, NPI, OTHER, by_npi, many, row
from tests.helpers.vendor import rows_in, spreadsheet
from tests.portal.in_process import DirectPublisher, portal_in

GOOD, BAD = row("A"), row("A", quantity="thirty")


@pytest.mark.parametrize("cells", [{}, {"extracted_at": ""}])
async def test_a_table_without_a_time_is_refused_except_in_a_dry_run(operator, cells):
    with pytest.raises(WrongUse, match="--extracted-at"):
        await operator.imports([row("A", **cells)], extracted_at=None)
    assert await operator.active() == []
    assert (await operator.imports([row("A", **cells)], extracted_at=None, dry_run=True))[0] == 0


async def test_a_row_without_a_time_is_rejected(operator):
    assert (await operator.imports([row("A", extracted_at=FIRST), row("B", extracted_at="")], extracted_at=None))[
        0
    ] == 1
    assert await operator.active() == ["A"]
    (refused,) = operator.told["refused_files"]
    assert rows_in(refused)[0]["refused_reason"].startswith("extracted_at: is required")


@pytest.mark.parametrize("remedy", ["rejected rows", "corrected copy", "confirmation"])
async def test_nothing_is_voided_while_another_run_has_rejected_rows(operator, tmp_path, remedy):
    first, last = many(200)[:100], many(200)[100:]
    await operator.imports([*first, GOOD, row("VOIDED"), *last], extracted_at=FIRST)
    for _ in range(2):
        assert (await operator.imports([*first, BAD], extracted_at=LAST))[0] == 1
    (refused,) = map(Path, operator.told["refused_files"])
    assert await operator.imports(last, **COMPLETE) == (1, 2, 0)
    assert "not imported since: 1." in operator.notes

    if remedy == "confirmation":
        assert await operator.imports(last, **COMPLETE, confirm_withdrawal=2) == (0, 2, 2)
        return
    corrected = spreadsheet(tmp_path / "corrected.csv", [rows_in(refused)[0] | {"quantity": "30"}])
    await operator.imports(corrected if remedy == "rejected rows" else [*first, GOOD], extracted_at=LAST)
    assert await operator.imports(last, **COMPLETE) == (0, 1, 1)
    assert "A" in await operator.active()


async def test_reports_warn_until_an_extract_reaches_the_last_business_day(operator):
    async def is_warned(first=date(2026, 1, 1), last=date(2026, 6, 20)):
        period, policy = Period(from_on=first, to_on=last), Policy(begins_on=date(2026, 6, 8))  # a Monday
        return bool(await operator.portal.store.read(lambda tx: check_cutover(tx, period, policy, date(2026, 12, 1))))

    assert not await is_warned()
    await operator.imports([GOOD], extracted_at="2026-06-04T23:00")
    assert await is_warned()
    assert not await is_warned(last=date(2026, 6, 3))
    assert not await is_warned(date(2026, 10, 1), date(2026, 12, 1))
    await operator.imports([GOOD], extracted_at="2026-06-05T18:00")
    await operator.imports([GOOD], extracted_at=FIRST)
    assert not await is_warned()


@pytest.mark.parametrize(("facility", "new_fills"), [("treatment_programme", []), (None, [(OTHER, "NEW")])])
async def test_a_new_fill_of_a_sold_program_needs_its_dea_number(operator, facility, new_fills):
    entry = {"name": "Elm", "dispenser_kind": "pharmacy", "contact_email": "elm@example.org", "npi": NPI}
    await operator.sends(DispenserRegistered(dea=DEA, facility=facility, **entry))
    await operator.imports([row("KNOWN")], extracted_at=FIRST)
    await operator.sends(DispenserChanged(dispenser=DEA, dea=OTHER, facility="none", keeps_protection=False, **entry))
    table = [by_npi("KNOWN"), by_npi("NEW"), row("SELLER"), row("BUYER", **{"dispenser.dea": OTHER})]
    assert (await operator.imports(table, extracted_at=LAST))[0] == (0 if new_fills else 1)
    expected = [(DEA, "KNOWN"), (DEA, "SELLER"), (OTHER, "BUYER"), *new_fills]
    assert await operator.active("dispenser, prescription_number") == expected


async def export_dispensers(store):
    table = TABLES["dispensers"]

    async def export(tx):
        pages = [await query.rows(tx, None, (date.min, date.max)) for query in table.queries]
        return [line for page in pages for line in await table.lines_of(tx, page, Policy())]

    return [dict(zip(table.header, line, strict=True)) for line in await store.read(export)]


@pytest.mark.parametrize("program", ["possible", "sold", "unregistered"])
async def test_the_protection_of_a_program_outlasts_two_exports(operator, tmp_path_factory, program):
    entry = {"name": "Elm", "dispenser_kind": "pharmacy", "contact_email": "elm@example.org"}
    if program != "unregistered":
        facility = "treatment_programme" if program == "sold" else None
        await operator.sends(DispenserRegistered(dea=DEA, facility=facility, **entry))
    await operator.imports([row("A", **{"dispenser.details.type": "05"})])
    if program == "sold":
        await operator.sends(
            DispenserChanged(dispenser=DEA, dea=OTHER, facility="none", keeps_protection=False, **entry)
        )
    registered = await operator.rows("SELECT dea FROM dispensers")

    lines = await export_dispensers(operator.portal.store)
    rights = {"publishers": {"test": ("*", "import.*")}, "speaks_for": {"test": GROUPS}}
    for _ in range(2):
        async with portal_in(tmp_path_factory.mktemp("new"), None, **rights) as portal:
            operator.publisher = DirectPublisher("test", portal.processor, portal.counted)
            assert await operator.imports_table("dispensers", *lines) == ([], [])
            await operator.imports([row("A")])
            assert await portal.store.read(lambda tx: find_treatment_numbers(tx, [DEA, OTHER])) == {DEA}
            assert portal.counted.rows("SELECT dea FROM dispensers") == [(dea,) for (dea,) in registered]
            lines = await export_dispensers(portal.store)


@pytest.mark.parametrize("cells", [{}, {"dea": "wrong", "protected_numbers": DEA}])
async def test_a_row_that_is_meant_to_register_a_dispenser_needs_a_number(operator, cells):
    await operator.imports_table("dispensers", {"name": "Elm", "dispenser_kind": "pharmacy", "dea": ""} | cells)
    (reason,) = operator.reasons
    assert "requires at least one of dea, npi or ncpdp" in reason

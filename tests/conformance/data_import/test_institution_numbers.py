"""Neither an import nor a registration silently makes a hospital's DEA number one person's (rules 3, 6 and 130)."""

from datetime import UTC

import pytest

from frontends.data_import.batches import SheetReader
from handlers.context import Context
from handlers.registration.form import find_form_warnings
from messages.sheets.column_map import ColumnMap
from messages.sheets.tables import ACCOUNTS
from store.accounts import prescriber_numbers
from store.registration import registrations
from tests.helpers.histories import SearchOffice
from tests.helpers.vendor import account, spreadsheet
from tests.unit.handlers.bench import HandlerBench, example_programme

HOSPITAL = "AH4444446"
RESIDENT = "Medical Resident with Prescriptive Authority"


def resident(name, **cells):
    return account(name, RESIDENT, license_number=f"L.{name}", institution_dea_number=HOSPITAL, **cells)


async def import_accounts(office, folder, *table):
    (batch,) = SheetReader(ACCOUNTS, ColumnMap(), UTC).batches(spreadsheet(folder / "accounts.csv", table))
    return (await office.send(batch.message)).result


def list_warned_rows(result):
    return [warning["row"] for warning in result["warnings"] if warning["field"] == "dea_number"]


async def find_holders(store, *numbers):
    return await store.read(lambda tx: prescriber_numbers.find_dea_holders(tx, numbers))


async def test_imported_residents_share_their_hospitals_number(store, tmp_path):
    office = SearchOffice(store)
    table = [
        resident("A", dea_number=HOSPITAL),
        resident("B", dea_number=HOSPITAL, institution_dea_suffix="N/A"),
        resident("C", dea_number=HOSPITAL, institution_dea_suffix="R12"),
        resident("D", dea_number="AB1234563"),
    ]
    for _ in range(2):
        result = await import_accounts(office, tmp_path, *table)
        assert (result["refused"], list_warned_rows(result)) == ([], [])
    holders = await find_holders(store, HOSPITAL, f"{HOSPITAL}-R12", "AB1234563")
    assert holders == {f"{HOSPITAL}-R12": "C", "AB1234563": "D"}


async def test_the_operator_is_warned_of_a_physician_with_a_hospitals_number(store, tmp_path):
    table = [account("A", dea_number=HOSPITAL), account("B"), resident("C")]
    assert list_warned_rows(await import_accounts(SearchOffice(store), tmp_path, *table)) == [0]


async def test_a_resident_who_repeats_the_hospitals_number_does_not_get_it(store):
    bench = HandlerBench(store, example_programme())
    await bench.open_account(role=RESIDENT, dea_number=HOSPITAL.lower(), institution_dea_number=HOSPITAL)
    assert await find_holders(store, HOSPITAL) == {}


@pytest.mark.parametrize(("number", "is_warned"), [(HOSPITAL, True), (f"{HOSPITAL}-R12", False), ("AB1234563", False)])
async def test_the_approver_is_warned_of_a_hospitals_number(store, number, is_warned):
    bench = HandlerBench(store, example_programme())
    await bench.open_account(role=RESIDENT, institution_dea_number=HOSPITAL)
    await bench.register("REG-2", email="second@example.org", dea_number=number)

    async def list_warned_fields(tx):
        context = Context(tx=tx, programme=bench.programme, now=bench.now)
        return [warning.field async for warning in find_form_warnings(context, await registrations.get(tx, "REG-2"))]

    assert ("dea_number" in await store.read(list_warned_fields)) == is_warned

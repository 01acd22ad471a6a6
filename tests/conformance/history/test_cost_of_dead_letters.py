"""One sender's dead letters add nothing to the cost of another pharmacy's list, or of a patient report."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import timedelta

import pytest

from messages.dispensation import DispensationFileUploaded
from messages.dispenser import DispenserRegistered
from store.engines.sqlite import SqliteStore
from tests.helpers.databases import change
from tests.helpers.late_messages import LateMessageOffice, copy_last_message
from tests.helpers.lists import read
from tests.helpers.metered import Metered
from tests.helpers.pharmacy_files import dispensing, file

DEAD_LETTERS = 2000
MARIA = ("Maria", "Example", "1980-01-02")


async def list_missing_days(office):
    assert len((await read(office, "missing_days", reader="ADA")).items) == 1


async def request_report(office):
    assert len((await office.ask("ADA", *MARIA)).report.fills) == 12


async def measure(office, ask):
    await office.read_all()
    if not isinstance(office.store, SqliteStore):
        await change(office.store, "VACUUM ANALYZE inbox, dead_letters, projection_late")
    metered = Metered(office.store)
    for _ in range(7):  # PostgreSQL plans the first five runs of a statement separately, which reads pages too.
        await ask(replace(office, store=metered))
    metered.work = 0
    for _ in range(3):
        await ask(replace(office, store=metered))
    return metered.work


@pytest.mark.long
@pytest.mark.parametrize("ask", [list_missing_days, request_report])
async def test_an_unaffected_request_costs_the_same(office, ask):
    await office.fills(*MARIA, number=12)
    await copy_last_message(office.store, 5 * DEAD_LETTERS)  # A nearly empty inbox is cheaper than any real one.
    office.now += timedelta(days=7)
    with ThreadPoolExecutor(1) as threads:
        worker = LateMessageOffice(office.store, threads)
        for dea, contact in (("AB1234563", "ada@example.org"), ("BB5851197", "pat@example.org")):
            await worker.accept(
                DispenserRegistered(dea=dea, name="EXAMPLE", dispenser_kind="pharmacy", contact_email=contact)
            )
        usual_work = await measure(office, ask)
        content = file("T1", dispensing())
        await worker.fail(DispensationFileUploaded(contact="pat@example.org", content=content, file_name="a.dat"))
    await copy_last_message(office.store, DEAD_LETTERS - 1)

    assert await office.count("dead_letters") == DEAD_LETTERS
    assert await measure(office, ask) <= 1.2 * usual_work

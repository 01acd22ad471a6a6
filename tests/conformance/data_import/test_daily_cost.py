"""Routine work does not read an import's fills."""

from datetime import timedelta

import pytest

from handlers.context import Context
from handlers.lists.today import today
from handlers.sweeps import sweeps
from store.measures import reading
from tests.helpers import records
from tests.helpers.databases import change
from tests.helpers.fill_imports import FIRST, row
from tests.helpers.metered import Metered
from tests.helpers.production_path import run_sweep

UNKNOWN = "99911000901"
NEWS = "1 prescription with 1 unrecognized drug code"


async def measure(portal):
    """Return the work of tomorrow's Dashboard and email. Both must report the pharmacy's unknown drug, and no imported one."""
    now, programme = portal.clock() + timedelta(days=1), records.PROGRAMME
    await change(portal.store, "DELETE FROM outbox")
    dashboard, job = Metered(portal.store), Metered(portal.store)
    (email,) = await run_sweep(job, programme, sweeps()["administrators_digest"], as_of=now, now=now)
    sections = await dashboard.read(lambda tx: today(Context(tx=tx, programme=programme, now=now), ()))
    assert [NEWS] in [section["rows"] for section in email.facts["sections"]]
    assert NEWS in [section.rows[0].text for section in sections]
    return dashboard.work, job.work


@pytest.mark.parametrize("store_url", ["postgres"], indirect=True)  # SQLite's plans do not depend on the data.
async def test_an_import_ten_times_as_large_costs_no_more(operator, monkeypatch):
    monkeypatch.setattr("frontends.data_import.fills._BATCH_ROWS", 1000)
    clock = operator.portal.clock
    clock.later(hours=(15 - clock().hour) % 24)  # The day must not end during the test.
    await records.bring(operator.portal.store, records.record(product_id=UNKNOWN), now=clock())
    work = []
    for numbers in (range(400), range(400, 4000)):
        fills = [row(f"M{number}", product_id=UNKNOWN) for number in numbers]
        assert (await operator.imports(fills, extracted_at=FIRST))[0] == 0
        await change(operator.portal.store, "ANALYZE dispensations")
        # Planning reads pages too, and PostgreSQL plans a statement again for its first six runs.
        runs = [await measure(operator.portal) for _ in range(7)]
        work.append(runs[-1])
    assert len(await operator.rows("SELECT DISTINCT received_on FROM dispensations")) == 1
    assert all(large <= 1.5 * small for small, large in zip(*work, strict=True)), work


@pytest.mark.parametrize(("limit", "expected"), [(3, False), (2, True)])
async def test_statistics_wait_for_a_large_unread_import_instead_of_searching_it(store, monkeypatch, limit, expected):
    monkeypatch.setattr(reading, "_UNPROJECTED_RECORDS_MAX", limit)
    await records.bring(store, *map(records.record, "123"))
    later = records.NOW.date()
    assert (
        await store.read(lambda tx: reading.has_unprojected(tx, passed_seq=0, from_on=later, last_on=later)) is expected
    )

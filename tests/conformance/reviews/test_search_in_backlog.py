"""A backlog is read in several steps and written in several transactions. Other things happen in between."""

from dataclasses import replace
from datetime import timedelta

import pytest

from handlers.reviews.backlog import Backlog
from messages.errors import StoreAway
from store.contract import Store
from store.reviews import projection_progress
from store.reviews.spans import Position, Span
from tests.conformance.reviews.projecting import KIM, ROBIN, Sleeper, expected, project, projection, treatments_of
from tests.helpers.databases import Fault, FaultyStore, change, rows
from tests.helpers.records import NOW, bring, know_drugs, record
from workers.projection import _projected_messages


async def test_records_may_change_between_two_pages(store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    """One record was read before it changed, and one after."""
    monkeypatch.setattr(_projected_messages, "_PAGE_RECORDS", 1)
    await know_drugs(store)
    await bring(store, *(record(f"{no}") for no in range(5)))

    async def meanwhile() -> None:
        await bring(store, record("0", status="void"), record("4", status="revise", patient={"first_name": "KIM"}))

    await project(projection(Sleeper(store, meanwhile=meanwhile)))
    assert await treatments_of(store) == expected((KIM, "2026-06-01", 1), (ROBIN, "2026-06-01", 3))


async def test_slow_work_keeps_the_lease(store: Store) -> None:
    """Otherwise two processes could take a large backlog from each other for ever."""
    await bring(store, record("1"))
    times = [NOW]

    async def meanwhile() -> None:
        times.append(NOW + timedelta(seconds=10))

    slow = replace(projection(Sleeper(store, meanwhile=meanwhile)), clock=lambda: times[-1])
    assert await slow.run_once()
    await bring(store, record("2"))
    assert not await projection(store, "two", seconds=16).run_once()


@pytest.mark.long
@pytest.mark.parametrize("is_older_version", [False, True])
async def test_records_count_once_after_a_crash(store: Store, is_older_version: bool) -> None:
    """PostgreSQL would log a duplicate key, so the next attempt must cause none. An older version does not note what it began."""
    await know_drugs(store)
    await project(projection(store))
    await bring(store, *(record(f"{no}") for no in range(60)))  # enough for COPY
    with pytest.raises(StoreAway):
        await projection(FaultyStore(store, [None] * 4 + [Fault(StoreAway("away"), committed=False)])).run_once()
    assert await rows(store, "SELECT count(*) FROM patient_records") == [(60,)]
    if is_older_version:
        await change(store, "UPDATE projections SET passed_seq = 0 WHERE name = 'records_begun'")
        assert not await projection(store).run_once()
    assert await projection(store).run_once()
    assert await projection(store).is_done()
    assert await treatments_of(store) == expected((ROBIN, "2026-06-01", 60))


async def test_each_new_written_form_of_a_known_person_is_stored(store: Store) -> None:
    """A search needs them all, also if the patient key is the same. An animal may have its owner's name."""
    await bring(store, record("first"))
    await project(projection(store))
    others = [{"zip": "06511"}, {"last_name": "EXÄMPLE"}, {"first_name": "ROBIN T"}, {"species": "02"}]
    await bring(store, *(record(f"{no}", patient=one) for no, one in enumerate([{"first_name": "Robin"}, *others])))
    backlog = Backlog(0)
    backlog.add(await store.read(lambda tx: projection_progress.load_page(tx, Span(Position(1), Position(101)))))
    assert [len(some) for some in backlog.identities()] == [len(others)]
    await project(projection(store))
    assert await rows(store, "SELECT count(*), count(DISTINCT patient_key) FROM patient_identities") == [(5, 2)]

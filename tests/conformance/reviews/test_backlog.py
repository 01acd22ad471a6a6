"""A backlog is read in several steps and written in several transactions. Other things happen in between."""

from __future__ import annotations

from datetime import timedelta

import pytest

from store.contract import Store
from tests.conformance.reviews.test_treatments_projection import (
    KIM,
    ROBIN,
    Sleeper,
    expected,
    project,
    projection,
    treatments_of,
)
from tests.helpers.records import NOW, bring, know_drugs, record
from workers.scheduling import projection as module


async def test_records_may_change_between_two_pages(store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    """One record was read before it changed, and one after."""
    monkeypatch.setattr(module, "_PAGE_RECORDS", 1)
    await know_drugs(store)
    await bring(store, *(record(f"{no}") for no in range(5)))

    async def meanwhile() -> None:
        await bring(store, record("0", status="void"), record("4", status="revise", patient={"first_name": "KIM"}))

    await project(projection(Sleeper(store, meanwhile=meanwhile)))
    assert await treatments_of(store) == expected((KIM, "2026-06-01", 1), (ROBIN, "2026-06-01", 3))


async def test_slow_work_keeps_the_lease(store: Store) -> None:
    """Otherwise two processes could take a large backlog from each other for ever."""
    await bring(store, record("1"))

    async def meanwhile() -> None:
        slow.clock = lambda: NOW + timedelta(seconds=10)

    slow = projection(Sleeper(store, meanwhile=meanwhile))
    assert await slow.run_once()
    await bring(store, record("2"))
    assert not await projection(store, "two", seconds=16).run_once()

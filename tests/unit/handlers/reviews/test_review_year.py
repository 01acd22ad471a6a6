"""Many small years, each with another seed, beside the model that counts everything anew each day (rules 51–56)."""

import asyncio
import tempfile
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.helpers.databases import sqlite_with_tables
from tests.simulation.year.story import Story
from tests.simulation.year.year import Year

pytestmark = pytest.mark.concurrent


async def _live(story: Story, folder: Path) -> None:
    store = await sqlite_with_tables(folder / "pmp.db")
    try:
        year = Year(store, story)
        await year.live()
        before = await year.tables()
        assert await year.rebuild() == before
    finally:
        await store.close()


@pytest.mark.long
@settings(max_examples=2)
@given(st.integers(2, 12), st.integers(2, 4), st.integers(0, 10_000))
def test_rule_55_any_year_is_the_models(patients: int, prescribers: int, seed: int) -> None:
    """Whoever fills, revises, voids and reviews what when: the digests and the missed reviews are the model's."""
    with tempfile.TemporaryDirectory() as folder:
        asyncio.run(_live(Story(patients, prescribers, seed), Path(folder)))

"""Random histories: the tables equal a full recount, and an error planted on purpose is found.

A few histories are enough here. ``python -m tests.conformance.histories 5000`` runs many.
"""

import pytest

from handlers.reviews import projection
from store.contract import Store
from tests.conformance.histories import compare

pytestmark = pytest.mark.long


@pytest.mark.parametrize("seed", [1, 2])
async def test_a_random_history_equals_a_full_recount(store: Store, seed: int) -> None:
    """Late, revised and voided records, reviews, merges, splits and crashes are in it."""
    assert await compare(store, seed) > 5


async def test_a_planted_error_is_found(store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    """Here, patients are not counted again after a record was voided or revised."""
    monkeypatch.setattr(projection, "_first_days", lambda _records: {})
    with pytest.raises(AssertionError, match=r"treatments|missed_reviews"):
        await compare(store, 1)

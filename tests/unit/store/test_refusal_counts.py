"""The refusals of an account are counted for any iterable of error codes."""

from datetime import UTC, datetime
from unittest.mock import AsyncMock

import pytest

from store.reviews.reviews import count_refusals


@pytest.mark.parametrize("wrap", [tuple, iter])
async def test_every_listed_code_counts(wrap):
    tx = AsyncMock()
    tx.rows.return_value = [{"code": "a", "queries": 1}, {"code": "b", "queries": 2}, {"code": "c", "queries": 4}]
    assert await count_refusals(tx, "user", wrap(["a", "c"]), since=datetime(2026, 1, 1, tzinfo=UTC)) == 5

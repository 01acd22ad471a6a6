"""`pmp up` adds its made-up prescriber only to a new store."""

from pathlib import Path

import pytest

from frontends.local.sample_account import add_test_account
from tests.helpers.databases import rows, sqlite_store
from tests.helpers.records import NOW, bring, record


@pytest.mark.parametrize(("records", "accounts"), [(0, 1), (1, 0)])
async def test_a_store_with_patients_gets_no_test_account(tmp_path: Path, records: int, accounts: int) -> None:
    async with sqlite_store(tmp_path / "pmp.db") as store:
        await bring(store, *[record()] * records)
        await add_test_account(store, NOW)
        assert await rows(store, "SELECT count(*) FROM accounts") == [(accounts,)]

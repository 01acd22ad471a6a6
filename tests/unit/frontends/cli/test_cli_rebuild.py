"""``pmp rebuild treatments``: what follows the records is made anew, and says how much there is."""

import asyncio
import json
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path

import pytest
import structlog

from frontends.cli import main
from store.contract import Store
from tests.helpers.databases import sqlite_with_tables
from tests.helpers.records import bring, know_drugs, record


def in_store(path: Path, work: Callable[[Store], Awaitable[object]]) -> object:
    """Something is done in the store, which is closed again."""

    async def run() -> object:
        store = await sqlite_with_tables(path)
        try:
            return await work(store)
        finally:
            await store.close()

    return asyncio.run(run())


@pytest.fixture
def path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A store with two records of one patient."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PMP_STORE", str(tmp_path / "pmp.db"))
    monkeypatch.delenv("PMP_SETTINGS_FILE", raising=False)

    async def fill(store: Store) -> None:
        await know_drugs(store)
        await bring(store, record("1"), record("2"))

    in_store(tmp_path / "pmp.db", fill)
    yield tmp_path / "pmp.db"
    structlog.reset_defaults()


def test_treatments_are_made_anew(path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The counts are told, as text or as one JSON document; a second time they are the same."""
    for _ in range(2):
        assert main(["rebuild", "treatments", "--json"]) == 0
        found = json.loads(capsys.readouterr().out)
        assert found == {"records": 2, "treatments": 1, "missed reviews": 1, "clinical alerts": 0}
    assert main(["rebuild", "treatments"]) == 0
    assert "2 records, 1 treatments" in capsys.readouterr().out


def test_a_rebuild_goes_on_where_another_left_off(path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """A scheduler that died with the lease holds nothing up once the lease is over."""
    assert main(["rebuild", "treatments"]) == 0

    async def claimed(store: Store) -> None:
        await store.write(
            lambda tx: tx.run(
                "stream.lease", leased_by="dead", leased_until="2026-01-01T00:01:00.000000Z", now="9999-12-31"
            )
        )

    in_store(path, claimed)
    assert main(["rebuild", "treatments"]) == 0

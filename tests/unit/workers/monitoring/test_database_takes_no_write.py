"""No process can store that the database takes no writes. Monitoring names the cause all the same, and blames no worker."""

from datetime import timedelta

import pytest

from handlers.program.policy import Policy
from tests.helpers.clock import Clock
from tests.helpers.databases import rows, sqlite_store
from tests.helpers.running import runs_well
from tests.helpers.site import locked
from tests.helpers.web import Browser
from tests.unit.workers.processing import BEGIN
from workers.monitoring.health import health_app
from workers.monitoring.snapshot import SnapshotCache


@pytest.fixture
async def snapshots(tmp_path, monkeypatch):
    """The last heartbeat is three minutes old."""
    monkeypatch.setattr("workers.monitoring.snapshot.PROBE_SECONDS", 60)
    async with sqlite_store(tmp_path / "pmp.db") as store:
        clock = Clock(BEGIN)
        await store.write(lambda tx: runs_well(tx, clock() - timedelta(minutes=3)))
        yield SnapshotCache(store, Policy(), clock)


async def needs_of(snapshots):
    snapshots.forget()
    return {need.name: need.text for need in (await snapshots.latest()).alerts}


async def test_a_full_disk_is_named_until_it_has_space(snapshots, monkeypatch):
    monitor = Browser(health_app(snapshots.store, dict, snapshots))
    with monkeypatch.context() as disk:
        disk.setattr("tempfile.TemporaryFile", lambda **_: open("/dev/full", "wb"))  # noqa: PTH123, SIM115
        ready, metrics = await monitor.get("/ready"), (await monitor.get("/metrics")).text
        assert (ready.status, "disk for the database is full" in ready.text) == (503, True)
        assert 'pmp_need{need="disk_full",urgency="now"} 1.0' in metrics
        assert list(await needs_of(snapshots)) == ["disk_full"]
    assert (await monitor.get("/ready")).status == 200
    assert list(await needs_of(snapshots)) == ["nobody_consumes"]


async def test_a_forgotten_transaction_is_named(snapshots, monkeypatch):
    monkeypatch.setattr("store.engines.sqlite._BUSY_SECONDS", 0.01)
    with locked(snapshots.store.path):
        found = await needs_of(snapshots)
    assert list(found) == ["queue_stalled"]
    assert "locked" in found["queue_stalled"]
    assert list(await needs_of(snapshots)) == ["nobody_consumes"]
    assert await rows(snapshots.store, "SELECT part FROM troubles") == []

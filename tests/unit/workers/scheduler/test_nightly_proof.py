"""The proof runs once a night, and ends with the process that started it."""

import asyncio
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from handlers.program.policy import Policy
from store.messaging import inbox
from store.operations import integrity_checks
from store.operations.integrity_checks import IntegrityResult
from tests.conformance.examples import received_message
from tests.helpers.databases import sqlite_store
from workers.scheduler.nightly_integrity_check import NightlyIntegrityCheck

TONIGHT = datetime(2026, 11, 24, 7, 0, tzinfo=UTC)  # 2 a.m. at the programme


async def test_one_machine_proves_the_store_each_night(tmp_path: Path) -> None:
    """Not before its hour, not on the first day, and not twice."""
    now, runs = TONIGHT, tmp_path / "runs"
    command = ("sh", "-c", f"echo proved >> {runs}")
    async with sqlite_store(tmp_path / "pmp.db") as store:
        schedulers = [
            NightlyIntegrityCheck(store, Policy(), lambda: now, name, asyncio.Event(), command)
            for name in ("app1", "app2")
        ]

        async def proved(at: datetime) -> int:
            nonlocal now
            now = at
            for one in schedulers:
                await one.run_once()
            return len(runs.read_text().split()) if runs.exists() else 0

        assert await proved(TONIGHT) == 0
        await store.write(lambda tx: inbox.claim_all(tx, [received_message()], TONIGHT + timedelta(hours=1)))
        assert await proved(TONIGHT + timedelta(hours=2)) == 0
        assert await proved(TONIGHT + timedelta(hours=23)) == 0
        assert await proved(TONIGHT + timedelta(hours=24)) == 1
        await store.write(lambda tx: integrity_checks.record(tx, IntegrityResult(now, 0)))
        assert await proved(TONIGHT + timedelta(hours=25)) == 1
        assert await proved(TONIGHT + timedelta(hours=48)) == 2


@pytest.mark.parametrize("is_wrong", [True, False])
async def test_the_check_waits_while_the_clock_is_wrong(tmp_path, is_wrong):
    runs = tmp_path / "runs"
    async with sqlite_store(tmp_path / "pmp.db") as store:
        await store.write(lambda tx: inbox.claim_all(tx, [received_message()], TONIGHT - timedelta(days=3)))
        check = NightlyIntegrityCheck(store, Policy(), lambda: TONIGHT, "app1", asyncio.Event(), ("touch", str(runs)))
        check.is_clock_wrong = lambda: asyncio.sleep(0, is_wrong)
        await check.run_once()
    assert runs.exists() != is_wrong


@pytest.mark.parametrize("minutes_after_midnight", [-5, 5, 119, 121])
async def test_an_overdue_check_runs_at_any_hour(tmp_path, minutes_after_midnight):
    now = TONIGHT - timedelta(hours=2) + timedelta(minutes=minutes_after_midnight)
    runs = tmp_path / "runs"
    async with sqlite_store(tmp_path / "pmp.db") as store:
        await store.write(lambda tx: inbox.claim_all(tx, [received_message()], TONIGHT - timedelta(days=3)))
        await NightlyIntegrityCheck(
            store, Policy(), lambda: now, "app1", asyncio.Event(), ("touch", str(runs))
        ).run_once()
    assert runs.exists()


async def test_a_stopping_process_ends_its_proof(tmp_path: Path) -> None:
    """It would otherwise keep the process for minutes."""
    stopping = asyncio.Event()
    async with sqlite_store(tmp_path / "pmp.db") as store:
        await store.write(lambda tx: inbox.claim_all(tx, [received_message()], TONIGHT - timedelta(days=1)))
        command = (sys.executable, "-c", "import time; time.sleep(600)")
        proof = NightlyIntegrityCheck(store, Policy(), lambda: TONIGHT, "app1", stopping, command)
        stopping.set()
        assert await asyncio.wait_for(proof.run_once(), 20) == 0

"""The check that reads all accounts is not repeated for every snapshot."""

from dataclasses import replace
from datetime import timedelta

from handlers.operations import license_lists
from handlers.operations.alert_help import HELP
from handlers.operations.operator_alerts import OperatorAlert
from handlers.sweeps import sweeps
from tests.helpers.databases import sqlite_store
from tests.helpers.records import NOW, PROGRAMME
from workers.monitoring.snapshot import SnapshotCache
from workers.scheduler.scheduler import Scheduler

ALERT = OperatorAlert("licenses_missing", "today", "The lists lack many registrations", "Check them.", "pmp status")


async def test_the_console_repeats_it_every_five_minutes_and_the_on_call_job_skips_it(tmp_path, monkeypatch):
    checked_at, now = [], NOW

    async def find_absence_alert(_tx, _policy, _roles, at):
        checked_at.append(at - NOW)
        return ALERT

    monkeypatch.setattr(license_lists, "find_absence_alert", find_absence_alert)
    async with sqlite_store(tmp_path / "pmp.db") as store:
        programme = replace(PROGRAMME, operators_on_call=("operator@example.org",))
        await Scheduler(store, programme, lambda: now, "one").run_sweep(sweeps()["operators_on_call"], NOW.date())
        assert (checked_at, HELP[ALERT.name].urgency) == ([], "today"), "That job emails only urgent alerts."

        cache = SnapshotCache(store, PROGRAMME.policy, lambda: now)
        for minutes in (0, 1, 4, 6):
            now = NOW + timedelta(minutes=minutes)
            assert ALERT in (await cache.latest()).alerts
        cache.forget()
        await cache.latest()

    assert checked_at == [timedelta(minutes=minutes) for minutes in (0, 6, 6)]

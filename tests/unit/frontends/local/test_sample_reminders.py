"""A new local site queues its password reminder for now, at any hour, and the usual run sends no second one."""

from datetime import UTC, datetime

import pytest

from frontends.local.sample_reminders import send_reminders_now
from frontends.local.sample_site import add_sample_users
from handlers.sweeps import sweeps
from store.contract import format_db_timestamp
from store.messaging import outbox
from tests.helpers.databases import sqlite_store
from workers.factory import build_programme
from workers.scheduler.scheduler import Scheduler
from workers.settings import load_settings

pytestmark = pytest.mark.long


@pytest.mark.parametrize("hour", [4, 5, 11, 20], ids=["before midnight", "after midnight", "at six", "afternoon"])
async def test_the_reminder_is_due_at_once_and_only_once(tmp_path, hour):
    now = datetime(2027, 1, 6, hour, 10, tzinfo=UTC)
    programme = build_programme(load_settings(sealing_keys={"k1": "A" * 43 + "="}))
    today = programme.policy.local_date(now)
    async with sqlite_store(tmp_path / "pmp.db") as store:
        await add_sample_users(store, programme, now, tmp_path / "logins")
        assert await send_reminders_now(store, programme, "password_expiry", today, now)
        scheduler = Scheduler(store, programme, lambda: now, "test")
        assert await scheduler.run_sweep(sweeps()["password_expiry"], today) == 0
        (email,) = await store.read(lambda tx: outbox.next_due(tx, "mail", limit=10))
    assert (email["name"], email["due_at"]) == ("account.password_expiring", format_db_timestamp(now))

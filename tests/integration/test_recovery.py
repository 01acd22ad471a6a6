"""A database is lost. Last night's backup and the journal bring everything back, and nothing is sent twice."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

from tests.fault.load import each_once, publish, tickets
from tests.helpers.site import site_on
from workers import factory
from workers.broker.declare import changes, declare
from workers.broker.topology import plan
from workers.local.rabbitmq import Broker


async def test_a_lost_database_is_restored_and_recovered(rabbitmq: Broker, amqp_url: str, tmp_path: Path) -> None:
    """Load, backup, more load, loss, restore, recover: the proof finds nothing wrong."""
    site, load = site_on(rabbitmq, amqp_url, tmp_path), tickets(60)
    management = factory.management_of(site.settings())
    await declare(site.amqp_url, management, plan(), journal=True)
    assert await changes(management, plan()) == ()
    backup, database = tmp_path / "night.db", Path(site.store)
    try:
        everything = await site.start()
        await publish(site.amqp_url, load[:30])
        await each_once(site, load[:30])
        assert (await site.pmp("backup", str(backup)))[0] == 0
        assert backup.stat().st_mode & 0o777 == 0o600
        await publish(site.amqp_url, load[30:])
        await each_once(site, load)
        opened = site.counted.rows("SELECT number, opened_at FROM tickets ORDER BY number")
        assert await site.stop(everything) == 0
        for file in tmp_path.glob("pmp.db*"):
            file.unlink()

        shutil.copy(backup, database)
        code, told = await site.pmp("recover", "--json")
        found = json.loads(told)
        assert (code, found["read"], found["new"]) == (0, 60, 30)
        assert found["findings"] == []
        code, told = await site.pmp("prove", "--json")
        assert (code, json.loads(told)["faults"]) == (0, 0), told

        mails = len(list((tmp_path / "mail").iterdir()))
        await site.start()
        await publish(site.amqp_url, load[:1])
        await each_once(site, load)
        again = site.counted.rows("SELECT number, opened_at FROM tickets ORDER BY number")
        assert [number for number, _ in again] == [number for number, _ in opened]
        assert again[-1][1] <= opened[-1][1], "a ticket keeps the time when it was sent"
        assert len(list((tmp_path / "mail").iterdir())) == mails
    finally:
        await site.stop_all()

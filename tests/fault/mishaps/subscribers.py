"""A portal stops reading its events."""

import asyncio
import sqlite3
from contextlib import closing
from datetime import timedelta

from store.contract import format_db_timestamp
from tests.fault.mishaps.stage import Alert, Mishap, all_sent, running
from tests.helpers.site import example_ticket
from workers.broker.management import Management, parse_vhost
from workers.broker.subscribers import list_subscribers
from workers.client import Publisher


def _management(stage):
    return Management(stage.broker.management_url, parse_vhost(stage.site.amqp_url))


async def _with_the_api(stage):
    stage.site.more["PMP_MANAGEMENT_URL"] = stage.broker.management_url
    await running(stage)


async def _stop_reading(stage):
    async with Publisher(stage.site.amqp_url, app_id="portal") as portal:
        await portal.subscribe("portal.tickets", "ticket.*")
        await portal.ask(example_ticket("t1"))
    await all_sent(stage)
    async with asyncio.timeout(60):  # RabbitMQ's statistics lag.
        while not (await list_subscribers(_management(stage)))[0].depth:
            await asyncio.sleep(0.5)
    _, output, _ = await stage.pmp("status")
    assert "portal.tickets 1 0 ticket.*" in " ".join(output.split())
    # An hour's jump of the clock would make the workers' own queues look late, so the event is made older instead.
    published_at = format_db_timestamp(stage.now() - timedelta(minutes=61))
    with closing(sqlite3.connect(stage.site.store, timeout=30)) as database, database:
        database.execute("UPDATE outbox SET due_at = ? WHERE channel = 'event'", [published_at])


async def _delete_the_queue(stage):
    management = _management(stage)
    await management.ask("DELETE", f"queues/{management.vhost}/portal.tickets")


MISHAPS = (
    Mishap(
        "a subscriber stops reading",
        _stop_reading,
        Alert("events_unread", "portal.tickets"),
        repair=_delete_the_queue,
        before=_with_the_api,
    ),
)

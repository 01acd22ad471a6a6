"""A store whose file is damaged is nothing to wait for: the process ends and says so, and the messages stay with the broker."""

import asyncio
import sqlite3
from contextlib import closing
from pathlib import Path

import aio_pika
import pytest

from tests.fault.load import publish, tickets
from tests.helpers.site import SubprocessSite


def damaged(path: Path) -> None:
    """Overwrite everything except the first page. Empty the log first, because it could restore the pages."""
    with closing(sqlite3.connect(path, timeout=10)) as connection:
        connection.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    with path.open("r+b") as file:
        file.seek(4096)
        file.write(b"\xff" * (path.stat().st_size - 4096))


async def ready_in(site: SubprocessSite, queue: str) -> int:
    async with await aio_pika.connect(site.amqp_url) as connection, connection.channel() as channel:
        return (await channel.declare_queue(queue, passive=True)).declaration_result.message_count or 0


@pytest.mark.parametrize("roles", [("worker",), ("worker", "relay", "scheduler")], ids=" ".join)
async def test_a_damaged_store_ends_every_role(file_site: SubprocessSite, roles: tuple[str, ...]) -> None:
    """Whichever meets it first: nothing is acknowledged, dead or tried without end."""
    process = await file_site.start(*roles)
    damaged(Path(file_site.store))
    await publish(file_site.amqp_url, tickets(3))
    assert await file_site.ended(process) == 1
    assert "StoreUnusable: The database file is damaged (SQLITE_CORRUPT" in file_site.log()
    async with asyncio.timeout(30):
        while await ready_in(file_site, "pmp.ticket") < 3:
            await asyncio.sleep(0.05)


async def test_nothing_is_acknowledged_into_a_deleted_file(file_site):
    process = await file_site.start()
    for file in file_site.folder.glob("pmp.db*"):
        file.unlink()
    await publish(file_site.amqp_url, tickets(3))
    assert await file_site.ended(process) == 1
    assert "was deleted or replaced while in use" in file_site.log()
    async with asyncio.timeout(30):
        while await ready_in(file_site, "pmp.ticket") < 3:
            await asyncio.sleep(0.05)
    assert not list(file_site.folder.glob("mail/**/*.eml"))

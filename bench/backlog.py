"""Measure how long one pharmacy's small file waits behind another one's backlog."""

import asyncio
import time
from collections.abc import Sequence
from functools import partial

from bench.comparison import Reading, compare_on_each_store
from bench.figures import Row, Size
from bench.installation import CORNER_PHARMACY, Installation, Template
from bench.load import FILE_KIND, dea_number, file_body, fill, user
from bench.stage import Stage
from tests.helpers.broker_users import broker_user
from tests.helpers.databases import rows
from workers.factory import now

_SMALL_FILES = 3


async def backlog(stage: Stage, size: Size) -> list[Row]:
    """Return the longest wait of a one-record file behind large files, compared with storing one of them."""
    measure = partial(_measure, _files(size.backlog_files + 1, size.big_file_records))
    workload = f"{size.backlog_files} files of {size.big_file_records:,}"
    return await compare_on_each_store(stage.as_installed(), size, workload, measure)


async def _measure(bodies: Sequence[bytes], template: Template, _round: int) -> list[Reading]:
    """Store one file alone, and publish the rest. The first small file follows as soon as they are confirmed."""
    chain_url, management_url = template.stage.amqp_url, template.stage.management_url
    async with (
        broker_user(CORNER_PHARMACY, [FILE_KIND], chain_url, management_url) as corner_url,
        template.running() as site,
    ):
        await site.warm_up()
        alone = await _seconds(site, chain_url, bodies[0])
        await fill(chain_url, FILE_KIND, bodies[1:], in_flight=10)
        waits: list[float] = []
        for number in range(_SMALL_FILES):
            await asyncio.sleep(alone / 3 if waits else 0)
            waits.append(await _seconds(site, corner_url, file_body(1001 + number, 1, now())))
    return [
        Reading("a one-record file's longest wait ÷ storing one file", max(waits) / alone),
        Reading("a one-record file's longest wait, seconds", max(waits)),
        Reading("storing one file, seconds", alone),
    ]


async def _seconds(site: Installation, url: str, body: bytes) -> float:
    """Send one file, and return the time from the broker's confirm to its commit."""
    senders_messages = f"FROM inbox WHERE sender = '{user(url)}'"
    [(before,)] = await rows(site.store, f"SELECT count(*) {senders_messages}")
    await fill(url, FILE_KIND, [body])
    began = time.monotonic()
    await site.until(f"SELECT count(*) > {before} {senders_messages}")
    return time.monotonic() - began


def _files(number: int, records: int) -> list[bytes]:
    """Return files that differ in transaction, pharmacy and prescriptions. Writing each would take longer than storing it."""
    first = file_body(0, records, now())
    return [
        first.replace(b"BENCH-0", b"BENCH-%d" % no)
        .replace(b"RX0-", b"RX%d-" % no)
        .replace(dea_number(0).encode(), dea_number(no).encode())
        for no in range(number)
    ]

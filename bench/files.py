"""Measure how fast files of many senders are stored, what a second worker adds, and what the journal costs."""

import asyncio
import time
from collections.abc import Sequence
from contextlib import AsyncExitStack
from functools import partial

from bench.comparison import Reading, compare_on_each_store, in_turn
from bench.figures import Row, Size
from bench.installation import GATEWAYS, Template
from bench.load import FILE_KIND, file_bodies, fill
from bench.stage import Stage
from tests.helpers.broker_users import broker_user


async def files(stage: Stage, size: Size) -> list[Row]:
    """Return the records a second with one worker and with two, each with the journal and without it."""
    measure = partial(_measure, file_bodies(size.files, size.file_records), size.files * size.file_records)
    workload = f"{size.files} files of {size.file_records} from {len(GATEWAYS)} senders"
    return await compare_on_each_store(stage.as_installed(), size, workload, measure)


async def _measure(bodies: Sequence[bytes], records: int, template: Template, round_no: int) -> list[Reading]:
    stage, readings = template.stage, []
    async with AsyncExitStack() as stack:
        urls = [
            await stack.enter_async_context(broker_user(name, [FILE_KIND], stage.amqp_url, stage.management_url))
            for name in GATEWAYS
        ]
        for workers, label in ((1, "one worker"), (2, "two workers")):
            rates = {}
            for case in in_turn((template, template.without_journal()), round_no):
                rates[case.stage.has_journal] = records / await _time_files(case, workers, urls, bodies)
            readings += [
                Reading(f"records/s, {label}", rates[True]),
                Reading(f"records/s, {label}, without the journal", rates[False]),
                Reading(f"with ÷ without the journal, {label}", rates[True] / rates[False]),
            ]
    return readings


async def _time_files(template: Template, workers: int, sender_urls: Sequence[str], bodies: Sequence[bytes]) -> float:
    """Return the seconds until the files are stored. The senders share them equally."""
    async with template.running(*["worker"] * workers) as site:
        await site.warm_up()
        began = time.monotonic()
        async with site.processing(len(bodies)):
            await asyncio.gather(
                *(fill(url, FILE_KIND, bodies[no :: len(sender_urls)]) for no, url in enumerate(sender_urls))
            )
        return time.monotonic() - began

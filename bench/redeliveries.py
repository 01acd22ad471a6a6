"""Compare the CPU time of redelivered messages with that of new ones, on PostgreSQL: ``python -m bench.redeliveries``.

Change records are made but not published, so RabbitMQ's work, which is the same in both cases, is left out.
"""

import asyncio
import logging
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from statistics import median

import structlog

from bench import usage
from bench.comparison import in_turn
from bench.load import RECORD_KIND, record_body
from messages.codec import encode
from messages.envelope import JSON, Envelope
from messages.errors import Misconfigured
from messages.message import GROUPS
from tests.helpers.databases import rows
from tests.helpers.postgres import postgres_with_template
from tests.helpers.servers import fresh_database
from tests.helpers.site import example_ticket
from workers.consumer.quarantine import Delivery, Quarantine
from workers.factory import now, open_store, use_patient_secret
from workers.recovery.change_records import ChangeRecordWriter
from workers.settings import load_settings
from workers.startup.process import build_processor

_MESSAGES, _BATCH, _ROUNDS = 1000, 250, 3


def _iter_batches() -> Iterator[list[Envelope]]:
    """Yield equal numbers of tickets and dispensation records."""
    for start in range(0, _MESSAGES // 2, _BATCH):
        numbers = range(start, start + _BATCH)
        yield [Envelope(f"t{no}", "ticket.opened", "bench", *encode(example_ticket(f"t{no}"))) for no in numbers]
        yield [Envelope(f"r{no}", RECORD_KIND, "bench", record_body(no, now().date()), JSON) for no in numbers]


async def _confirm(_box: bytes) -> bool:
    return True


async def _measure(url: str, earlier_deliveries: int) -> float:
    settings = load_settings(store=url, publishers={"bench": ["*"]}, speaks_for={"bench": GROUPS})
    batches = [
        [Delivery(one, earlier_deliveries > 0, earlier_deliveries) for one in batch] for batch in _iter_batches()
    ]
    async with open_store(settings, connections=1) as store:
        await use_patient_secret(store)
        writer = ChangeRecordWriter(store, {"bench": bytes(32)}, now, _confirm)
        await writer.flush()
        [(session,)] = await rows(store, "SELECT pg_backend_pid()")
        with ThreadPoolExecutor(1) as threads:
            quarantine = Quarantine(replace(build_processor(settings, store, threads), journal=writer))
            before = time.process_time() + usage.cpu_seconds(session)
            for batch in batches:
                await quarantine.process(batch)
            seconds = time.process_time() + usage.cpu_seconds(session) - before
        if await rows(store, "SELECT count(*) FROM inbox WHERE state = 'done'") != [(_MESSAGES,)]:
            raise Misconfigured("Not all messages were accepted.")
    return seconds


def _main() -> None:
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.WARNING))
    ratios = []
    with postgres_with_template(print) as server:
        for round_no in range(_ROUNDS):
            seconds = {}
            for earlier_deliveries in in_turn((0, 1), round_no):
                with fresh_database(server) as url:
                    seconds[earlier_deliveries] = asyncio.run(_measure(url, earlier_deliveries))
            print(f"CPU seconds for {_MESSAGES:,} messages: new {seconds[0]:.2f}, redelivered {seconds[1]:.2f}")
            ratios.append(seconds[1] / seconds[0])
    print(f"Redelivered ÷ new: {median(ratios):.2f}")


if __name__ == "__main__":
    _main()

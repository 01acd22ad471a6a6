"""Compare the fixed costs of small work with another version's: ``python -m bench.fixed_costs ITS_CHECKOUT``.

Each measurement runs in a new process, on one version's code and a new database. Change records are made, but not published.
"""

import asyncio
import logging
import os
import subprocess
import sys
import tempfile
import time
from asyncio.selector_events import _SelectorSocketTransport
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, contextmanager
from dataclasses import replace
from functools import partial
from itertools import batched
from pathlib import Path
from statistics import median
from unittest.mock import patch

from bench.comparison import in_turn
from bench.load import FILE_KIND, RECORD_KIND, file_bodies, record_bodies
from bench.stage import Stage
from frontends.local.rabbitmq import private_rabbitmq
from messages.envelope import ASAP, JSON, Envelope
from messages.errors import Misconfigured
from messages.message import GROUPS
from tests.helpers.databases import rows
from tests.helpers.postgres import postgres_server
from tests.helpers.servers import fresh_database
from tests.helpers.site import example_ticket
from workers.consumer.quarantine import Delivery, Quarantine
from workers.factory import now, open_store, use_patient_secret
from workers.infrastructure import logs
from workers.infrastructure.process import tune_interpreter
from workers.recovery.change_records import ChangeRecordWriter
from workers.settings import load_settings
from workers.startup.process import build_processor

_ROOT = Path(__file__).resolve().parents[1]
_PAIRS = 7
_BATCHES, _BATCH_RECORDS = 12, 250
_FILES, _FILE_RECORDS = 10, 20
_LARGE_FILE_RECORDS = 10_000
_MESSAGES, _IN_FLIGHT = 5_000, 100
_CLIENT = """
import asyncio, sys, time
from messages.ticket import TicketOpened
from workers.client import Publisher, new_message_id

async def send(messages, in_flight):
    ticket = TicketOpened(ticket_id="T", category="high", requester_name="Kim Park", requester_email="kim@example.org",
                          subject="A file was rejected", description="Please call me.")
    async def send_in_turn():
        for _ in range(messages // in_flight):
            await publisher.publish(ticket, message_id=new_message_id())
    async with Publisher(sys.argv[1], app_id="bench") as publisher:
        began = time.monotonic()
        await asyncio.gather(*(send_in_turn() for _ in range(in_flight)))
        print(messages / (time.monotonic() - began))

asyncio.run(send(*map(int, sys.argv[2:])))
"""


async def _confirm(_box: bytes) -> bool:
    return True


@asynccontextmanager
async def _open_worker(url: str) -> AsyncIterator[Callable[[list[Envelope]], Awaitable[object]]]:
    """Provide a function that processes a batch. At the end, every message must have been accepted."""
    settings = load_settings(
        store=url, publishers={"bench": ["*"]}, speaks_for={"bench": GROUPS}, submitters={"bench": "bench@example.org"}
    )
    async with open_store(settings, connections=1) as store:
        await store.migrate()
        await use_patient_secret(store)
        writer = ChangeRecordWriter(store, {"bench": bytes(32)}, now, _confirm)
        await writer.flush()
        with ThreadPoolExecutor(1) as threads:
            quarantine = Quarantine(replace(build_processor(settings, store, threads), journal=writer))
            tune_interpreter()
            yield lambda batch: quarantine.process([Delivery(envelope, False, 0) for envelope in batch])
        if await rows(store, "SELECT DISTINCT state FROM inbox") != [("done",)]:
            raise Misconfigured("Not all messages were accepted.")


async def _time_records(url: str) -> float:
    """Return the CPU seconds for a batch of single records."""
    bodies = record_bodies(_BATCHES * _BATCH_RECORDS)
    records = [Envelope(f"r{no}", RECORD_KIND, "bench", body, JSON, reply_to="bench") for no, body in enumerate(bodies)]
    seconds = []
    async with _open_worker(url) as process:
        for batch in batched(records, _BATCH_RECORDS):
            began = time.process_time()
            await process(batch)
            seconds.append(time.process_time() - began)
    return median(seconds)


async def _count_round_trips(url: str) -> float:
    """Return the number of requests that the driver sends to PostgreSQL for a small file."""
    counts = []
    write = _SelectorSocketTransport.write
    with patch.object(_SelectorSocketTransport, "write", autospec=True, side_effect=write) as requests:
        async with _open_worker(url) as process:
            for no, body in enumerate(file_bodies(_FILES, _FILE_RECORDS)):
                requests.reset_mock()
                await process([Envelope(f"f{no}", FILE_KIND, "bench", body, ASAP)])
                counts.append(requests.call_count)
    return median(counts)


async def _time_file(url: str, body: bytes) -> float:
    """Return a worker's CPU seconds for a large file, including the preparation of its email."""
    async with _open_worker(url) as process:
        await process([Envelope("warm-up", FILE_KIND, "bench", file_bodies(2, _FILE_RECORDS)[1], ASAP)])
        began = time.process_time()
        await process([Envelope("large", FILE_KIND, "bench", body, ASAP)])
        return time.process_time() - began


def _run(checkout: Path, *arguments: str) -> str:
    from bench.checkouts import find_python  # noqa: PLC0415 - this file also runs on 0.17.0, which lacks it

    variables = os.environ | {"PYTHONPATH": str(checkout)}
    return subprocess.check_output([find_python(checkout), "-P", *arguments], cwd=checkout, env=variables, text=True)


@contextmanager
def _new_sqlite() -> Iterator[str]:
    with tempfile.TemporaryDirectory() as folder:
        yield str(Path(folder, "pmp.db"))


def _time_client(amqp_url: str, checkout: Path) -> float:
    began = time.monotonic()
    _run(checkout, "-c", _CLIENT, amqp_url, "1", "1")
    return time.monotonic() - began


def _measure_rate(amqp_url: str, checkout: Path) -> float:
    return float(_run(checkout, "-c", _CLIENT, amqp_url, str(_MESSAGES), str(_IN_FLIGHT)))


def _measure_sync_rate(amqp_url: str) -> float:
    from client.pmp_client import SyncPublisher  # noqa: PLC0415 - this file also runs on 0.17.0, which lacks it

    with SyncPublisher(amqp_url, app_id="bench") as publisher, ThreadPoolExecutor(_IN_FLIGHT) as threads:
        began = time.monotonic()
        list(threads.map(publisher.publish, [example_ticket("T")] * _MESSAGES))
        return _MESSAGES / (time.monotonic() - began)


def _compare(title: str, measure: Callable[[Path], float], other: Path) -> None:
    pairs = [{checkout: measure(checkout) for checkout in in_turn((_ROOT, other), no)} for no in range(_PAIRS)]
    ratios = [pair[_ROOT] / pair[other] for pair in pairs]
    own = median(pair[_ROOT] for pair in pairs)
    print(f"{title}: {own:.4g}, ratio {median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})", flush=True)


def _compare_all(other: Path) -> None:
    def time_records(checkout: Path) -> float:
        with _new_sqlite() as url:
            return float(_run(checkout, __file__, "--records", url))

    def count_round_trips(checkout: Path) -> float:
        with fresh_database(server, empty=True) as url:
            return float(_run(checkout, __file__, "--files", url))

    def time_file(body: bytes, checkout: Path) -> float:
        with _new_sqlite() as url:
            Path(f"{url}.dat").write_bytes(body)  # Each version would generate other names.
            return float(_run(checkout, __file__, "--file", url, f"{url}.dat"))

    (ordinary,) = file_bodies(1, _LARGE_FILE_RECORDS)
    with_warnings = ordinary.replace(b"*Birch*", b"*Unknown*")  # A prescriber's placeholder name gets R27.
    for name, body in (("ordinary records", ordinary), ("records with a warning each", with_warnings)):
        _compare(f"CPU seconds for a file of {_LARGE_FILE_RECORDS:,} {name}", partial(time_file, body), other)
    _compare(f"CPU seconds for {_BATCH_RECORDS} single records on SQLite", time_records, other)
    with postgres_server(print) as server:
        _compare(f"Round trips to PostgreSQL for a file of {_FILE_RECORDS} records", count_round_trips, other)
    with private_rabbitmq(print) as broker, tempfile.TemporaryDirectory() as folder:
        stage = Stage(broker.amqp_url, broker.management_url or "", Path(folder))
        asyncio.run(stage.declare_topology())
        _compare("Seconds until a new client has sent a message", partial(_time_client, broker.amqp_url), other)
        _compare(f"Messages a second, with {_IN_FLIGHT} in flight", partial(_measure_rate, broker.amqp_url), other)
        rate = median(_measure_sync_rate(broker.amqp_url) for _ in range(_PAIRS))
        print(f"Messages a second through SyncPublisher, from {_IN_FLIGHT} threads: {rate:.0f}")


if __name__ == "__main__":
    logs.configure(logging.CRITICAL)
    match sys.argv[1:]:
        case ["--records", store_url]:
            print(asyncio.run(_time_records(store_url)))
        case ["--files", store_url]:
            print(asyncio.run(_count_round_trips(store_url)))
        case ["--file", store_url, path]:
            print(asyncio.run(_time_file(store_url, Path(path).read_bytes())))
        case [checkout_path]:
            _compare_all(Path(checkout_path).resolve())
        case _:
            sys.exit(__doc__)

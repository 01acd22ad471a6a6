"""Measure the round trip from a waiting message to its reply in the sender's queue, beside other programs.

bench/README.md describes the method.
"""

import asyncio
import json
import signal
import tempfile
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from functools import partial
from pathlib import Path
from statistics import median
from typing import Final, NamedTuple

import aio_pika
from aio_pika.abc import AbstractIncomingMessage, AbstractQueue

from bench import peer, usage
from bench.figures import Row, Size
from bench.installation import Template
from bench.load import RECORD_KIND, RECORD_QUEUE, fill, record_bodies, reply_queue
from bench.stage import Process, Stage
from messages.errors import Misconfigured

_TRIAL_MESSAGES: Final = 1_000
_DEADLINE_SECONDS: Final = 600
_POLL_SECONDS: Final = 0.01  # This is less than 1% of the shortest round.
_ALL_SENT: Final = "SELECT count(*) = 0 FROM outbox WHERE channel = 'answer' AND state <> 'sent'"
_THIS_VERSION: Final = "pmp"
_OTHER_VERSION: Final = "pmp, the other version"
_WITHOUT_JOURNAL: Final = "pmp without the journal"

_Fill = Callable[[str, Sequence[bytes]], Awaitable[None]]
"""Puts messages with these bodies into a program's queue, on the broker with this address."""


class _Round(NamedTuple):
    """The result of one program in one round."""

    per_second: float
    relay_microseconds: float = 0
    """The relay's CPU time for each reply, or 0 if the program has no relay."""


async def round_trips(stage: Stage, size: Size) -> list[Row]:
    """Return the round trips per second of each program, and the relay's CPU time for each reply."""
    installed = stage.as_installed()
    template = await _prepare_empty_store(installed)
    programs = {
        _THIS_VERSION: partial(_measure_version, template),
        _WITHOUT_JOURNAL: partial(_measure_version, template.without_journal()),
    }
    if installed.other:
        programs[_OTHER_VERSION] = partial(_measure_version, await _prepare_empty_store(installed.other))
    programs["bare aio-pika loop"] = partial(_measure_program, stage, "bench.bare", _fill_record_queue)
    programs["Dramatiq"] = partial(_measure_program, stage, "bench.peer", peer.fill)
    workloads = {name: await _size_workload(measure, size.round_trip_seconds) for name, measure in programs.items()}
    results: dict[str, list[_Round]] = defaultdict(list)
    turns = list(programs.items())
    for _ in range(size.record_rounds):
        for name, measure in turns:
            results[name].append(await measure(workloads[name]))
        turns.reverse()  # A machine that slows down then favors no program.
    rates = {name: [result.per_second for result in rounds] for name, rounds in results.items()}
    relay_times = {
        name: [result.relay_microseconds for result in rounds]
        for name, rounds in results.items()
        if name in {_THIS_VERSION, _WITHOUT_JOURNAL, _OTHER_VERSION}
    }
    return [*_build_rows("round trips/s", rates), *_build_rows("relay's CPU time for each reply, µs", relay_times)]


async def _size_workload(measure: Callable[[Sequence[bytes]], Awaitable[_Round]], seconds: int) -> Sequence[bytes]:
    """Return the messages that keep a program busy for about so long, so that the machine's changing speed affects all alike."""
    trial = await measure(record_bodies(_TRIAL_MESSAGES))
    return record_bodies(round(trial.per_second * seconds))


async def _prepare_empty_store(stage: Stage) -> Template:
    """Let a version create its own tables."""
    path = Path(tempfile.mkdtemp(dir=stage.folder), "pmp.db")
    await stage.complete(path, "migrate", PMP_AMQP_URL="")
    return Template(stage, server=None, where=str(path))


async def _fill_record_queue(amqp_url: str, bodies: Sequence[bytes]) -> None:
    await fill(amqp_url, RECORD_KIND, bodies, asks=True)


async def _measure_version(template: Template, bodies: Sequence[bytes]) -> _Round:
    """Measure one worker and one relay."""
    await template.stage.purge(RECORD_QUEUE)
    async with template.running("worker", "relay") as site:
        _, relay = site.processes
        cpu_before = usage.cpu_seconds(relay.pid)
        async with _checked_replies(site.stage, len(bodies)) as replies:
            per_second = await _measure_rate(site.stage, site.processes, _fill_record_queue, bodies, replies)
            await site.until(_ALL_SENT)
            relay_seconds = usage.cpu_seconds(relay.pid) - cpu_before
    return _Round(per_second, relay_seconds / len(bodies) * 1e6)


async def _measure_program(stage: Stage, module: str, fill_queue: _Fill, bodies: Sequence[bytes]) -> _Round:
    """Measure one of the programs for comparison."""
    await stage.purge(RECORD_QUEUE)
    with stage.process(module, await stage.fresh_store()) as process:
        while "Ready" not in stage.said(process):
            _check_running([process])
            await asyncio.sleep(_POLL_SECONDS)
        async with _checked_replies(stage, len(bodies)) as replies:
            return _Round(await _measure_rate(stage, [process], fill_queue, bodies, replies))


async def _measure_rate(
    stage: Stage, processes: Sequence[Process], fill_queue: _Fill, bodies: Sequence[bytes], replies: AbstractQueue
) -> float:
    """Fill the queue while the ready processes are suspended. Return the replies per second from then on."""
    with _suspended(processes):
        await fill_queue(stage.amqp_url, bodies)
        began = time.monotonic()
    async with asyncio.timeout(_DEADLINE_SECONDS):
        while ((await replies.declare()).message_count or 0) < len(bodies):
            _check_running(processes)
            await asyncio.sleep(_POLL_SECONDS)
    return len(bodies) / (time.monotonic() - began)


@contextmanager
def _suspended(processes: Sequence[Process]) -> Iterator[None]:
    for process in processes:
        process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        for process in processes:
            process.send_signal(signal.SIGCONT)


def _check_running(processes: Sequence[Process]) -> None:
    if any(process.poll() is not None for process in processes):
        raise Misconfigured("A process has ended before all replies arrived.")


@asynccontextmanager
async def _checked_replies(stage: Stage, count: int) -> AsyncIterator[AbstractQueue]:
    """Provide the sender's empty, durable queue. Afterward, check that it has a persistent acceptance of each message."""
    async with await aio_pika.connect(stage.amqp_url) as connection:
        channel = await connection.channel()
        queue = await channel.declare_queue(reply_queue(stage.amqp_url), durable=True)
        await queue.purge()
        yield queue
        received: asyncio.Queue[AbstractIncomingMessage] = asyncio.Queue()
        consumer_tag = await queue.consume(received.put, no_ack=True)
        replies = [await received.get() for _ in range(count)]
        await queue.cancel(consumer_tag)
        await queue.delete(if_empty=False)
    accepted_ids = {
        reply.correlation_id
        for reply in replies
        if reply.delivery_mode == aio_pika.DeliveryMode.PERSISTENT and json.loads(reply.body)["status"] == "accepted"
    }
    if len(accepted_ids) != count:
        raise Misconfigured(f"Only {len(accepted_ids)} of {count} messages were accepted with a persistent reply.")


def _build_rows(measure: str, values_by_program: dict[str, list[float]]) -> Iterator[Row]:
    """Yield the median of each program, with the median and the range of the ratios within the rounds."""
    for name, values in values_by_program.items():
        ratios = [ours / theirs for ours, theirs in zip(values_by_program[_THIS_VERSION], values, strict=True)]
        comparison = f"pmp ÷ this {median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
        yield f"{measure}: {name}", f"{median(values):,.0f}", "" if name == _THIS_VERSION else comparison

"""Let 50 pharmacies send records over HTTP at once. Then compare their answers with the store."""

import asyncio
import base64
import http.client
import json
import socket
import sqlite3
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, field
from datetime import date
from itertools import count
from pathlib import Path
from typing import Final
from urllib.parse import quote

from bench.figures import Row, Size
from bench.load import RECORD_KIND, RECORD_QUEUE, record_body
from bench.stage import Stage
from messages.envelope import JSON
from workers import factory
from workers.broker.management import Management, parse_vhost

CLIENTS: Final = 50
_REPEATED: Final = 20
"""Of so many messages, a client sends one again with the same key, as after a lost answer."""
_RIGHTS: Final = {"configure": "", "write": ".*", "read": ".*"}


@dataclass(slots=True)
class _Sent:
    """What the clients sent, and what they were told."""

    keys: list[str] = field(default_factory=list)
    """The messages that the entrance has accepted."""
    milliseconds: list[float] = field(default_factory=list)
    statuses: Counter[int] = field(default_factory=Counter)


async def entrance(stage: Stage, size: Size) -> list[Row]:
    """Measure the time from each request to its answer. Count what was lost or stored twice."""
    users = [f"pharmacy-{no}" for no in range(CLIENTS)]
    await add_users(stage, users)
    store, port, sent = await stage.fresh_store(), free_port(), _Sent()
    settings = {
        "PMP_PUBLISHERS": json.dumps({user: [RECORD_KIND] for user in users}), "PMP_SPEAKS_FOR": "{}",
        "PMP_ENTRANCE_LISTEN": f"127.0.0.1:{port}", "PMP_CONSOLE_LISTEN": f"127.0.0.1:{free_port()}",
    }  # fmt: skip
    async with stage.running(store, "worker", "relay", "web", **settings):
        until, numbers, today = time.monotonic() + size.entrance_seconds, count(), factory.now().date()
        with ThreadPoolExecutor(CLIENTS) as threads:
            loop = asyncio.get_running_loop()
            clients = [loop.run_in_executor(threads, _send, port, user, numbers, today, until, sent) for user in users]
            await asyncio.gather(*clients)
        while await stage.depth(RECORD_QUEUE):
            await asyncio.sleep(0.1)
    lost, doubled = _compared(store, sent.keys)
    times = sorted(sent.milliseconds)
    statuses = ", ".join(f"{number:,} x {status}" for status, number in sorted(sent.statuses.items()))
    return [
        (
            f"HTTP entrance, {CLIENTS} clients, p50 / p99 / longest ms",
            f"{times[len(times) // 2]:.0f} / {times[int(len(times) * 0.99)]:.0f} / {times[-1]:.0f}",
            f"{len(times) / size.entrance_seconds:,.0f} requests/s: {statuses}",
        ),
        (f"of {len(set(sent.keys)):,} accepted messages, lost / stored twice", f"{lost} / {doubled}", "must be 0 / 0"),
    ]


async def add_users(stage: Stage, users: list[str]) -> None:
    """Add a broker user for each pharmacy. The password is its name."""
    management = Management(stage.management_url, parse_vhost(stage.amqp_url))
    for user in users:
        await management.ask("PUT", f"users/{user}", body={"password": user, "tags": ""})
        await management.ask("PUT", f"permissions/{quote(management.vhost, safe='')}/{user}", body=_RIGHTS)


def _send(port: int, user: str, numbers: Iterator[int], today: date, until: float, sent: _Sent) -> None:
    """Send one record after the other."""
    login = base64.b64encode(f"{user}:{user}".encode()).decode()
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=90)) as connection:
        while time.monotonic() < until:
            number = next(numbers)
            key, body = f"{user}-{number}", record_body(number, today)
            headers = {"Authorization": f"Basic {login}", "Content-Type": JSON, "Idempotency-Key": key}
            for _ in range(1 if number % _REPEATED else 2):
                began = time.monotonic()
                connection.request("POST", f"/messages/{RECORD_KIND}", body, headers)
                reply = connection.getresponse()
                reply.read()
                sent.milliseconds.append((time.monotonic() - began) * 1000)
                sent.statuses[reply.status] += 1
                if reply.status in (200, 202):
                    sent.keys.append(key)
                else:
                    time.sleep(int(reply.getheader("Retry-After", "1")))


def _compared(store: Path, keys: list[str]) -> tuple[int, int]:
    """Return how many messages are missing in the store, and how many records were stored more than once."""
    with closing(sqlite3.connect(store)) as reader:
        known = {key for (key,) in reader.execute("SELECT message_id FROM inbox WHERE state = 'done'")}
        stored, revisions = reader.execute("SELECT count(*), sum(revision) FROM dispensations").fetchone()
    return len(set(keys) - known), max(stored, revisions or 0) - len(known)


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as opened:
        return int(opened.getsockname()[1])


def is_open(port: int) -> bool:
    with socket.socket() as tried:
        return tried.connect_ex(("127.0.0.1", port)) == 0
